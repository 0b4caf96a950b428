/**
 * An HTTP service that embeds a node, for kubernetes-application.yaml. Any pod accepts `/users/ID`, and the pod that
 * owns the user serves the request. Node.js 22.18 and later run this file as it is.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';

const PORT = 8080;
/** Longer than Kubernetes takes to remove a pod from its Service, and than an idle connection stays open (5 to 6 s). */
const DRAIN_MS = 10_000;

// As PID 1 in its container, the process would ignore a signal that has no handler yet.
const stopRequested = once(process, 'SIGTERM');
const node = new FunkNode(
  {
    clusterName: 'shop',
    shardHash: 'murmur3',
    nodeId: process.env['POD_NAME'],
    deployment: process.env['REVISION'],
    join: 'shop-nodes:7946',
    bootstrapExpect: 3,
    raiseTokens: true,
    voters: 3,
    minVoters: 3,
    dataDir: '/data',
  },
  { onRelease: async (shards) => await router.whenIdle(shards) },
);
await node.start();
const router: ShardRouter = new ShardRouter(node, { service: 'users' });

function shardOf({ url = '' }: Pick<IncomingMessage, 'url'>): number | undefined {
  const id = /^\/users\/([^/?]+)/.exec(url)?.[1];
  return id === undefined ? undefined : router.shardOf(decodeURIComponent(id));
}

const server = createServer(
  new HttpRouting(router).handler(shardOf, (request, response) => response.end(`${node.id} served ${request.url}\n`)),
);

async function shutDown(): Promise<void> {
  // 1. Keep serving, but ask the clients to reconnect, which takes them to other pods.
  server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'));
  await sleep(DRAIN_MS);
  // 2. Hand over the shards. The other nodes forward requests to this one until that is done.
  await node.stop();
  // 3. Finish the requests in progress. The process then exits.
  server.close();
}

server.listen(PORT);
await node.setEndpoint('users', { port: PORT });
await stopRequested;
await shutDown();
