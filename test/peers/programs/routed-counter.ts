/**
 * A node whose application counts requests by name, and can be reached through any node in its cluster. Its argument is
 * the node's options as JSON. It prints the port of its HTTP server and then each event that affects ownership, as one
 * JSON object per line. It exits when standard input closes.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../../src/routing.ts';

const REPORTED_EVENTS = ['stateChanged', 'leaseLost', 'leaderChanged', 'shardsReleasing', 'waiting'];
const counts: Map<string, number> = new Map();

function printLine(line: Readonly<Record<string, unknown>>): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions;
const node = new FunkNode({ ...options, interface: '127.0.0.1', inMemory: true, thread: 'caller' });
node.subscribe((event) => {
  if (REPORTED_EVENTS.includes(event.kind)) printLine({ ...event, event: event.kind, node: options.nodeId });
});
await node.start();
const router = new ShardRouter(node, { service: 'counter' });
const routing = new HttpRouting(router);
const server = createServer(
  routing.handler(
    ({ url = '/' }) => router.shardOf(url),
    ({ url = '/' }, response) => {
      const count = (counts.get(url) ?? 0) + 1;
      counts.set(url, count);
      response.end(`${node.id} ${count}`);
    },
  ),
).listen(0, '127.0.0.1');
await once(server, 'listening');
const { port } = server.address() as AddressInfo;
await node.setEndpoint('counter', { host: '127.0.0.1', port });
printLine({ event: 'serving', port, node: options.nodeId });
process.stdin.on('end', () => process.exit(0)).resume();
