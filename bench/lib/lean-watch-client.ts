/**
 * A client for etcd's Watch service that uses one connection with one stream, and counts events without decoding them.
 * Like `lean-client.ts`, it implements HTTP/2 directly.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectSecured, type ConnectionOptions } from 'node:tls';
import { DATA, firstBlock, frame, FRAME_HEADER_BYTES, HEADERS, OPENING, PING } from './lean-client.ts';
import { ProtobufWriter } from './protobuf.ts';

const STREAM = 1;
const END_HEADERS = 4;
const PREFIX_BYTES = 5;
/** The tags of `header` and `events` in WatchResponse. */
const HEADER_TAG = 0x0a;
const EVENTS_TAG = 0x5a;

export class LeanWatchClient {
  readonly #socket: Socket;
  readonly #onEvents: (count: number) => void;
  #frames: Buffer = Buffer.alloc(0);
  #messages: Buffer = Buffer.alloc(0);
  /** The number of responses without events. Each watch receives one when it is created. */
  answered = 0;

  constructor(host: string, port: number, onEvents: (count: number) => void, secured?: ConnectionOptions) {
    this.#onEvents = onEvents;
    this.#socket = secured ? connectSecured({ ...secured, host, port }) : connect({ host, port });
    this.#socket.setNoDelay();
    this.#socket.on('data', (bytes: Buffer) => this.#read(bytes));
    this.#socket.on('error', () => undefined);
    this.#socket.write(
      Buffer.concat([OPENING, frame(HEADERS, END_HEADERS, STREAM, firstBlock('/etcdserverpb.Watch/Watch'))]),
    );
  }

  watch(key: Uint8Array): void {
    const request = new ProtobufWriter().bytes(1, new ProtobufWriter().bytes(1, key).finish()).finish();
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32BE(request.length, 1);
    this.#socket.write(frame(DATA, 0, STREAM, prefix, request));
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(piece: Buffer): void {
    const bytes = this.#frames.length === 0 ? piece : Buffer.concat([this.#frames, piece]);
    const parts: Buffer[] = this.#messages.length === 0 ? [] : [this.#messages];
    let at = 0;
    while (bytes.length - at >= FRAME_HEADER_BYTES) {
      const from = at + FRAME_HEADER_BYTES;
      const end = from + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      const type = bytes[at + 3] as number;
      if (type === DATA) parts.push(bytes.subarray(from, end));
      if (type === PING && bytes[at + 4] === 0) this.#socket.write(frame(PING, 1, 0, bytes.subarray(from, end)));
      at = end;
    }
    this.#frames = bytes.subarray(at);
    this.#count(parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts));
  }

  #count(bytes: Buffer): void {
    let at = 0;
    let events = 0;
    while (bytes.length - at >= PREFIX_BYTES) {
      const end = at + PREFIX_BYTES + bytes.readUInt32BE(at + 1);
      if (end > bytes.length) break;
      const count = eventsIn(bytes, at + PREFIX_BYTES, end);
      if (count === 0) this.answered += 1;
      events += count;
      at = end;
    }
    this.#messages = bytes.subarray(at);
    if (events > 0) this.#onEvents(events);
  }
}

function eventsIn(bytes: Buffer, from: number, end: number): number {
  let count = 0;
  let at = from;
  const varint = (): number => {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = bytes[at++] as number;
      value += (byte & 0x7f) * factor;
      if (byte < 128) return value;
    }
  };
  while (at < end) {
    const tag = varint();
    const value = varint();
    if (tag === EVENTS_TAG) count += 1;
    if (tag === EVENTS_TAG || tag === HEADER_TAG) at += value;
  }
  return count;
}
