/**
 * Routes the requests to a Fastify application by user ID. Run one copy on each machine, or several on one machine
 * with different values of `PORT`, and send `POST /users/ID/visits` to any of them.
 */
import { createServer, type IncomingMessage } from 'node:http';
import Fastify from 'fastify';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter, shardOfString } from 'funknode/routing';

const port = Number(process.env['PORT'] ?? 8080);
const node = new FunkNode({ clusterName: 'fastify', zeroconf: true, interface: process.env['NIC'] ?? '127.0.0.1' });
await node.start();

/** Requests without a user ID are served by the node that receives them. */
function shardOf({ url = '' }: Pick<IncomingMessage, 'url'>, shardCount: number): number | undefined {
  const id = /^\/users\/([^/?]+)/.exec(url)?.[1];
  return id === undefined ? undefined : shardOfString(decodeURIComponent(id), shardCount);
}

// The router wraps Fastify's request handler, so hooks and body parsers run only on the owner.
const routing = new HttpRouting(new ShardRouter(node, { service: 'users' }));
const app = Fastify({
  serverFactory: (handler) => createServer(routing.handler(shardOf, (request, response) => handler(request, response))),
});
app.post<{ Params: { id: string } }>('/users/:id/visits', (request) => ({
  user: request.params.id,
  visit: request.body,
  servedBy: node.id,
}));

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.stop().then(() => app.close()));
await app.listen({ host: node.config.interface.address, port });
await node.setEndpoint('users', { port });
console.log(`listening on port ${port}`);
