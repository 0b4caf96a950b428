/**
 * Routes the requests to a Fastify application by user ID. Run one copy on each machine, or several on one machine
 * with different values of `PORT`, and send `POST /users/ID/visits` to any of them.
 */
import { createServer, type IncomingMessage } from 'node:http';
import Fastify from 'fastify';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter, type ShutDownOptions } from 'funknode/routing';

const port = Number(process.env['PORT'] ?? 8080);
const node = new FunkNode({
  clusterName: 'fastify',
  zeroconf: true,
  interface: process.env['NIC'] ?? '127.0.0.1',
  minVoters: process.env['NIC'] === undefined ? undefined : 3,
  waitForApp: true,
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

async function shutDown(options?: ShutDownOptions): Promise<void> {
  await routing.shutDown(app.server, options);
  await app.close();
}

process.once('SIGTERM', () => void shutDown());
process.once('SIGINT', () => void shutDown({ drainMs: 0 }));
await app.listen({ host: node.config.interface.address, port });
await node.setEndpoint('users', { port });
console.log(`listening on port ${port}`);
