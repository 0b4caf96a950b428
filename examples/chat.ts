import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode } from 'funknode';
import { type CallOptions, Entity, entities } from 'funknode/entities';
import { type WebSocket, WebSocketServer } from 'ws';

const PAGE_SIZE = 100;
const MESSAGE_BYTES_MAX = 1_000;
const ROOM_LENGTH_MAX = 100;
const SAVE_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS = 500;
const INTERNAL_ERROR = 1011;

/** A part of a room's history. Its state is saved after each change, and it can live in any process. */
class Page extends Entity {
  state: string[] = [];

  /** Appends as many of the messages as fit, and returns their number. */
  append(messages: string[]): number {
    const accepted = messages.slice(0, PAGE_SIZE - this.state.length);
    this.state.push(...accepted);
    return accepted.length;
  }

  /** Waits for the message at `offset`, and returns it with all later ones. The result is empty after a timeout. */
  readFrom(offset: number): string[] {
    this.waitFor(this.state.length > offset, { continueOnTimeout: true });
    return this.state.slice(offset);
  }
}

interface Client {
  readonly socket: WebSocket;
  readonly room: string;
  /** The messages from this client that have not been saved yet. */
  readonly unsaved: string[];
  /** The number of the room's messages that this client has been sent. */
  position: number;
}

const node = new FunkNode({
  clusterName: 'chat',
  zeroconf: true,
  interface: process.env['NIC'] ?? '127.0.0.1',
  minVoters: process.env['NIC'] === undefined ? undefined : 3,
});
// Each client has one call waiting in a page's mailbox. With JSON escapes, a page can exceed the default state limit.
const app = entities(node, { Page }, { mailboxMax: 100_000, stateBytesMax: 1024 * 1024 });

/** Returns the page that holds a room's message at `position`. */
function pageAt(room: string, position: number, options: CallOptions) {
  return app.get(Page, `${room}/${Math.floor(position / PAGE_SIZE)}`, options);
}

/** Saves a client's messages in order. Those that arrive during one call are saved together by the next. */
async function saveMessages({ socket, room, unsaved, position }: Client): Promise<void> {
  socket.pause(); // The client cannot send faster than the cluster saves.
  try {
    while (unsaved.length > 0) {
      const page = pageAt(room, position, { timeoutMs: SAVE_TIMEOUT_MS });
      const accepted = await page.append(unsaved.slice(0, PAGE_SIZE));
      unsaved.splice(0, accepted);
      if (accepted === 0) position += PAGE_SIZE;
    }
  } catch (error) {
    // The call may have taken effect, so sending the messages again could duplicate them.
    console.error(`cannot save to ${room}:`, error);
    socket.close(INTERNAL_ERROR);
  } finally {
    socket.resume();
  }
}

/** Resolves when the message has been written or the socket has closed, so a slow client is sent one page at a time. */
function send(socket: WebSocket, message: string): Promise<unknown> {
  return new Promise((resolve) => socket.send(message, resolve));
}

/** Sends a client the room's history, and then each new message, until `signal` is aborted. */
async function deliverMessages(client: Client, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      const messages = await pageAt(client.room, client.position, { signal }).readFrom(client.position % PAGE_SIZE);
      client.position += messages.length;
      await Promise.all(messages.map((message) => send(client.socket, message)));
    } catch (error) {
      if (signal.aborted) return;
      console.error(`cannot read ${client.room}:`, error);
      await sleep(RETRY_DELAY_MS);
    }
  }
}

function serveClient(socket: WebSocket, path: string): void {
  const client: Client = { socket, room: path.slice(0, ROOM_LENGTH_MAX), unsaved: [], position: 0 };
  const disconnected = new AbortController();
  socket.on('error', console.error);
  socket.on('close', () => disconnected.abort());
  socket.on('message', (data) => {
    const isSaving = client.unsaved.length > 0;
    client.unsaved.push(String(data));
    if (!isSaving) void saveMessages(client);
  });
  void deliverMessages(client, disconnected.signal);
}

/** Moves this process's pages to the other processes before it exits. */
async function shutDown(): Promise<void> {
  await node.stop();
  process.exit();
}

await node.start();
const server = new WebSocketServer({
  host: node.config.interface.address,
  port: Number(process.env['PORT'] ?? 8080),
  maxPayload: MESSAGE_BYTES_MAX,
});
server.on('connection', (socket, request) => serveClient(socket, request.url ?? '/'));
process.once('SIGINT', shutDown);
process.once('SIGTERM', shutDown);
