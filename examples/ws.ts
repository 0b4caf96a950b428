/**
 * Routes WebSocket connections by room, so that all members of a room are connected to the same process. Run one copy
 * on each machine, or several on one machine with different values of `PORT`, and connect to `/ROOM` on any of them.
 * Nothing is stored; chat.ts shows rooms that survive their process.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { FunkNode } from 'funknode';
import { HttpRouting, ShardRouter } from 'funknode/routing';
import { type WebSocket, WebSocketServer } from 'ws';

const SERVICE_RESTART = 1012;
const port = Number(process.env['PORT'] ?? 8080);
const node = new FunkNode({
  clusterName: 'ws',
  zeroconf: true,
  interface: process.env['NIC'] ?? '127.0.0.1',
  minVoters: process.env['NIC'] === undefined ? undefined : 3,
  waitForApp: true,
});
await node.start();

const roomOf = ({ url = '' }: Pick<IncomingMessage, 'url'>): string => decodeURIComponent(url.split('?')[0] ?? '');
const sockets = new WebSocketServer({ noServer: true });
const rooms = new Map<string, Set<WebSocket>>();

function join(room: string, socket: WebSocket, ownershipEnded: AbortSignal | undefined): void {
  const members = rooms.get(room) ?? new Set();
  rooms.set(room, members.add(socket));
  // When the room moves to another process, its clients must reconnect.
  const disconnect = (): void => socket.close(SERVICE_RESTART);
  ownershipEnded?.addEventListener('abort', disconnect);
  socket.on('error', disconnect).on('message', (text) => {
    for (const member of members) member.send(String(text));
  });
  socket.on('close', () => {
    ownershipEnded?.removeEventListener('abort', disconnect);
    if (members.delete(socket) && members.size === 0) rooms.delete(room);
  });
}

const router = new ShardRouter(node, { service: 'rooms' });
const routing = new HttpRouting(router);
const server = createServer((_request, response) => response.writeHead(426).end());
server.on(
  'upgrade',
  routing.upgrade(
    (request) => router.shardOf(roomOf(request)),
    (request, socket, head, ownership) =>
      sockets.handleUpgrade(request, socket, head, (client) => join(roomOf(request), client, ownership?.signal)),
  ),
);

process.once('SIGTERM', () => void routing.shutDown(server));
process.once('SIGINT', () => void routing.shutDown(server, { drainMs: 0 }));
await once(server.listen(port, node.config.interface.address), 'listening');
await node.setEndpoint('rooms', { port });
console.log(`listening on port ${port}`);
