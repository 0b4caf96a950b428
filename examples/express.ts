/**
 * Routes the requests to an Express application by user ID. Run one copy on each machine, or several on one machine
 * with different values of `PORT`, and send `POST /users/ID/visits` to any of them.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import express from 'express';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';

const port = Number(process.env['PORT'] ?? 8080);
const node = new FunkNode({
  clusterName: 'express',
  zeroconf: true,
  interface: process.env['NIC'] ?? '127.0.0.1',
  minVoters: process.env['NIC'] === undefined ? undefined : 3,
  waitForApp: true,
});
await node.start();

// Middleware and handlers run only on the owner.
const app = express().use(express.json());
app.post('/users/:id/visits', (request, response) => {
  response.json({ user: request.params.id, visit: request.body, servedBy: node.id });
});

/** Requests without a user ID are served by the node that receives them. */
function shardOf({ url = '' }: Pick<IncomingMessage, 'url'>): number | undefined {
  const id = /^\/users\/([^/?]+)/i.exec(url)?.[1];
  return id === undefined ? undefined : router.shardOf(decodeURIComponent(id));
}

const router = new ShardRouter(node, { service: 'users' });
const routing = new HttpRouting(router);
const server = createServer(routing.handler(shardOf, (request, response) => app(request, response)));

process.once('SIGTERM', () => void routing.shutDown(server));
process.once('SIGINT', () => void routing.shutDown(server, { drainMs: 0 }));
await once(server.listen(port, node.config.interface.address), 'listening');
await node.setEndpoint('users', { port });
console.log(`listening on port ${port}`);
