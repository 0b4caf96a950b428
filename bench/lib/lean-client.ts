/**
 * A load generator for unary gRPC calls that costs only a few microseconds per call. It implements HTTP/2 directly, and
 * reads only as much of a response as it needs to tell success from failure. It shows a server's maximum throughput. A
 * typical application client costs ten times as much.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectSecured, type ConnectionOptions } from 'node:tls';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
export const FRAME_HEADER_BYTES = 9;
export const DATA = 0;
export const HEADERS = 1;
const RST_STREAM = 3;
const SETTINGS = 4;
export const PING = 6;
const GOAWAY = 7;
const END_STREAM = 1;
const END_HEADERS = 4;
const MAX_WINDOW = 0x7fff_0000;

/**
 * Encodes the header fields of a call. Those other than `:method POST` and `:scheme http` appear in the order in which
 * they are added to the server's dynamic table.
 */
export const firstBlock = (path: string): Buffer =>
  Buffer.concat([
    ...[
      Buffer.from([0x83, 0x86]),
      indexedField(0x44, path),
      indexedField(0x41, 'localhost'),
      indexedField(0x5f, 'application/grpc'),
    ],
    ...[Buffer.from([0x40]), text('te'), text('trailers')],
  ]);
const LATER_BLOCK: Buffer = Buffer.from([0x83, 0x86, 0xc1, 0xc0, 0xbf, 0xbe]);

export class LeanClient {
  readonly #socket: Socket;
  readonly #first: Buffer;
  /** The callbacks to run when a response completes or fails, by stream ID. */
  readonly #waiting: Map<number, (isOk: boolean) => void> = new Map();
  /** The streams that have received a message. Error responses contain no message. */
  readonly #answered: Set<number> = new Set();
  #nextId = 1;
  #unread: Buffer = Buffer.alloc(0);
  #out: Buffer[] = [];
  /** Receives the payload of every DATA frame. */
  onData: ((piece: Buffer) => void) | undefined;

  /** All calls use the same path. `secured` enables TLS. */
  constructor(host: string, port: number, path: string, secured?: ConnectionOptions) {
    this.#first = firstBlock(path);
    this.#socket = secured ? connectSecured({ ...secured, host, port }) : connect({ host, port });
    this.#socket.setNoDelay();
    this.#socket.on('data', (bytes: Buffer) => this.#read(bytes));
    this.#socket.on('error', () => undefined);
    this.#socket.on('close', () => {
      for (const done of this.#waiting.values()) done(false);
    });
    this.#socket.write(OPENING);
  }

  /** Calls from the same event loop turn are sent in a single write. */
  call(message: Uint8Array, done: (isOk: boolean) => void): void {
    const id = this.#nextId;
    this.#nextId += 2;
    this.#waiting.set(id, done);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    if (this.#out.length === 0) setImmediate(() => this.#flush());
    this.#out.push(frame(HEADERS, END_HEADERS, id, id === 1 ? this.#first : LATER_BLOCK));
    this.#out.push(frame(DATA, END_STREAM, id, prefix, message));
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    this.#socket.write(this.#out.length === 1 ? (this.#out[0] as Buffer) : Buffer.concat(this.#out));
    this.#out = [];
  }

  #read(piece: Buffer): void {
    const bytes = this.#unread.length === 0 ? piece : Buffer.concat([this.#unread, piece]);
    let at = 0;
    while (bytes.length - at >= FRAME_HEADER_BYTES) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      this.#onFrame(bytes, at, end);
      at = end;
    }
    this.#unread = bytes.subarray(at);
  }

  #onFrame(bytes: Buffer, at: number, end: number): void {
    const type = bytes[at + 3] as number;
    const flags = bytes[at + 4] as number;
    if (type === GOAWAY) this.#socket.destroy();
    if (type === SETTINGS && flags === 0) this.#socket.write(frame(SETTINGS, 1, 0));
    if (type === PING && flags === 0)
      this.#socket.write(frame(PING, 1, 0, bytes.subarray(at + FRAME_HEADER_BYTES, end)));
    const isEnd = type === RST_STREAM || ((type === HEADERS || type === DATA) && (flags & END_STREAM) !== 0);
    const id = bytes.readUInt32BE(at + 5);
    if (type === DATA) {
      this.#answered.add(id);
      this.onData?.(bytes.subarray(at + FRAME_HEADER_BYTES, end));
    }
    if (!isEnd) return;
    const done = this.#waiting.get(id);
    this.#waiting.delete(id);
    const hasMessage = this.#answered.delete(id);
    done?.(hasMessage && type !== RST_STREAM);
  }
}

export function frame(type: number, flags: number, id: number, ...payload: readonly Uint8Array[]): Buffer {
  const size = payload.reduce((sum, { length }) => sum + length, 0);
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + size);
  bytes.writeUIntBE(size, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(id, 5);
  let at = FRAME_HEADER_BYTES;
  for (const piece of payload) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

/** Encodes a header field whose name is in the static table, and marks it for insertion into the dynamic table. */
function indexedField(name: number, value: string): Buffer {
  return Buffer.concat([Buffer.from([name]), text(value)]);
}

function text(value: string): Buffer {
  return Buffer.concat([Buffer.from([value.length]), Buffer.from(value)]);
}

/** The first bytes sent on a connection. They set the client's receive windows to the protocol maximum. */
export const OPENING: Buffer = opening();

function opening(): Buffer {
  const window = Buffer.alloc(6);
  window.writeUInt16BE(4, 0);
  window.writeUInt32BE(MAX_WINDOW, 2);
  const more = Buffer.alloc(4);
  more.writeUInt32BE(MAX_WINDOW, 0);
  return Buffer.concat([Buffer.from(PREFACE), frame(SETTINGS, 0, 0, window), frame(8, 0, 0, more)]);
}
