/**
 * Routes the requests to a Fastify application by user ID. Run one copy on each machine, or several on one machine
 * with different values of `PORT`, and send `POST /users/ID/visits` to any of them.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import Fastify from 'fastify';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';

/** Longer than a load balancer takes to remove this server, and than an idle connection stays open (5 to 6 s). */
const DRAIN_MS = 10_000;
const port = Number(process.env['PORT'] ?? 8080);
const node = new FunkNode({
  clusterName: 'fastify',
  shardHash: 'murmur3',
  zeroconf: true,
  interface: process.env['NIC'] ?? '127.0.0.1',
});
await node.start();

/** Requests without a user ID are served by the node that receives them. */
function shardOf({ url = '' }: Pick<IncomingMessage, 'url'>): number | undefined {
  const id = /^\/users\/([^/?]+)/.exec(url)?.[1];
  return id === undefined ? undefined : router.shardOf(decodeURIComponent(id));
}

// The router wraps Fastify's request handler, so hooks and body parsers run only on the owner.
const router = new ShardRouter(node, { service: 'users' });
const routing = new HttpRouting(router);
const app = Fastify({
  serverFactory: (handler) => createServer(routing.handler(shardOf, (request, response) => handler(request, response))),
});
app.post<{ Params: { id: string } }>('/users/:id/visits', (request) => ({
  user: request.params.id,
  visit: request.body,
  servedBy: node.id,
}));

async function shutDown(drainMs: number): Promise<void> {
  // 1. Keep serving, but ask the clients to reconnect, which takes them to other servers.
  app.server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'));
  await sleep(drainMs);
  // 2. Hand over the shards. The other nodes forward requests to this one until that is done.
  await node.stop();
  // 3. Finish the requests in progress. The process then exits.
  await app.close();
}

process.once('SIGTERM', () => void shutDown(DRAIN_MS));
process.once('SIGINT', () => void shutDown(0));
await app.listen({ host: node.config.interface.address, port });
await node.setEndpoint('users', { port });
console.log(`listening on port ${port}`);
