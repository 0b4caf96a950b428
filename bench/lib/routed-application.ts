/**
 * An application with an embedded node and an HTTP router, for bench/balance.ts. The path of a request is its key, and
 * the response is the ID of the node that served it. It prints its addresses as a line of JSON when it is ready.
 *
 * Argument: the node's options as JSON.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { HttpRouting, ShardRouter, shardOfString } from '../../src/routing.ts';

const node = new FunkNode(JSON.parse(process.argv[2] ?? '{}') as NodeOptions);
await node.start();
const routing = new HttpRouting(new ShardRouter(node, { service: 'tenants', waitMsMax: 20_000 }));
const handler = routing.handler(
  ({ url = '' }, shardCount) => shardOfString(url, shardCount),
  (_request, response) => response.end(node.id),
);
// The benchmark's connections stay open, so that no call is sent on a connection that is being closed.
const server = createServer({ keepAliveTimeout: 0 }, handler).listen(0, '127.0.0.1');
await once(server, 'listening');
const { port } = server.address() as AddressInfo;
await node.setEndpoint('tenants', { port });
await node.ready();
const { endpoints } = node.view();
const management = endpoints.get('ep.clusterfunk.management');
const gossip = endpoints.get('ep.serf');
process.stdout.write(`${JSON.stringify({ port, management, gossip })}\n`);
