import { FunkNode } from 'funknode';
import { Entity, entities } from 'funknode/entities';
import { WebSocketServer } from 'ws';

class Room extends Entity {
  state: { id: number; text: string }[] = []; // the last 100 messages, saved after each change
  say(text: string) {
    this.state = [...this.state.slice(-99), { id: (this.state.at(-1)?.id ?? 0) + 1, text }];
  }
  after(seen: number) {
    this.waitFor(this.state.some(({ id }) => id > seen));
    return this.state.filter(({ id }) => id > seen);
  }
}

const node = new FunkNode({ zeroconf: true });
const app = entities(node, { Room });
await node.start();
const server = new WebSocketServer({ port: Number(process.env['PORT'] ?? 8080), maxPayload: 1_000 });
server.on('connection', async (socket, { url = '/' }) => {
  const room = app.get(Room, url.slice(0, 100)); // the room can live in any process
  const fail = () => socket.close(1011);
  socket.on('error', fail).on('message', (text) => void room.say(String(text)).catch(fail));
  for (let seen = 0; socket.readyState === socket.OPEN; ) {
    const messages = (await room.after(seen).catch(fail)) ?? [];
    for (const { text } of messages) socket.send(text);
    seen = messages.at(-1)?.id ?? seen;
  }
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.stop().then(() => process.exit()));
