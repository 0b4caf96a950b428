/**
 * An HTTP service that embeds a node, for kubernetes-application.yaml. Any pod accepts `/users/ID`, and the pod that
 * owns the user serves the request. Node.js runs this file as it is.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';

const PORT = 8080;

// As PID 1 in its container, the process would ignore a signal that has no handler yet.
const stopRequested = once(process, 'SIGTERM');
const node = new FunkNode(
  {
    clusterName: 'shop',
    nodeId: process.env['POD_NAME'],
    deployment: process.env['REVISION'],
    join: 'shop-nodes:7946',
    bootstrapExpect: 3,
    voters: 3,
    dataDir: '/data',
    waitForApp: true,
  },
  { onRelease: async (shards) => await router.whenIdle(shards) },
);
await node.start();
const router: ShardRouter = new ShardRouter(node, { service: 'users' });

function shardOf({ url = '' }: Pick<IncomingMessage, 'url'>): number | undefined {
  const id = /^\/users\/([^/?]+)/.exec(url)?.[1];
  return id === undefined ? undefined : router.shardOf(decodeURIComponent(id));
}

const routing = new HttpRouting(router);
const server = createServer(
  routing.handler(shardOf, (request, response) => response.end(`${node.id} served ${request.url}\n`)),
);

await once(server.listen(PORT), 'listening');
await node.setEndpoint('users', { port: PORT });
await stopRequested;
await routing.shutDown(server);
