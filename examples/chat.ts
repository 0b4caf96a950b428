import { setTimeout } from 'node:timers/promises';
import { FunkNode } from 'funknode';
import { Entity, entities } from 'funknode/entities';
import { WebSocketServer } from 'ws';

class Page extends Entity {
  state: string[] = []; // 100 of a room's messages, saved after each change
  add(texts: string[]) {
    const before = this.state.length;
    return this.state.push(...texts.slice(0, 100 - before)) - before; // the number that fit
  }
  after(seen: number) {
    this.waitFor(this.state.length > seen % 100);
    return this.state.slice(seen % 100);
  }
}

const node = new FunkNode({ clusterName: 'chat', zeroconf: true, interface: process.env['NIC'] ?? '127.0.0.1' });
const app = entities(node, { Page }, { mailboxMax: 100_000, stateBytesMax: 2 ** 20 });
await node.start();
const [port, host] = [Number(process.env['PORT'] ?? 8080), node.config.interface.address];
new WebSocketServer({ port, host, maxPayload: 1_000 }).on('connection', async (socket, { url = '/' }) => {
  const page = (at: number, options: object) => app.get(Page, `${url.slice(0, 100)}/${Math.floor(at / 100)}`, options);
  const [unsent, closed, retry] = [[] as string[], new AbortController(), () => setTimeout(100, [])];
  let seen = 0;
  const send = async (at: number): Promise<void> => {
    const sent = unsent.splice(0, await page(at, { timeoutMs: 60_000 }).add(unsent.slice(0, 100)));
    if (unsent.length > 0) await send(sent.length > 0 ? at : at + 100);
  };
  socket.on('message', (text) => void (unsent.push(String(text)) === 1 && send(seen).catch(() => socket.close(1011))));
  socket.on('error', console.error).on('close', () => closed.abort());
  while (socket.readyState === socket.OPEN) {
    const texts = await page(seen, { signal: closed.signal }).after(seen).catch(retry); // a page can be in any process
    for (const text of texts) socket.send(text);
    seen += texts.length;
  }
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.stop().then(() => process.exit()));
