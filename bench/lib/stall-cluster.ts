/** Reads the stalls that nodes report, and provides a client that discards large responses. */
import { type ClientHttp2Session, connect } from 'node:http2';
import type { Funknode } from './funknode.ts';

export const PROBE: string = new URL('./stall-probe.js', import.meta.url).href;
const PREFIX_BYTES = 5;
/** The number of bytes kept from the start of each response, which is enough for its header. */
const HEAD_BYTES = 256;

export interface Received {
  /** The start of the last message. */
  readonly head: Buffer;
  readonly messages: number;
  readonly bytes: number;
}

export function connectEtcd(endpoint: string): ClientHttp2Session {
  const settings = { initialWindowSize: 16 * 1024 * 1024 };
  const session = connect(`http://${endpoint}`, { settings, maxSessionMemory: 1_000 });
  session.on('error', () => undefined).on('connect', () => session.setLocalWindowSize(settings.initialWindowSize));
  return session;
}

/** Calls a method of the etcd API, and keeps only the start of each response. */
export function callEtcd(
  session: ClientHttp2Session,
  method: string,
  message: Uint8Array,
  isDone?: (so: Received) => boolean,
): Promise<Received> {
  return callGrpc(session, `/etcdserverpb.${method}`, message, isDone);
}

export function callGrpc(
  session: ClientHttp2Session,
  path: string,
  message: Uint8Array,
  isDone?: (so: Received) => boolean,
): Promise<Received> {
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
  const stream = session.request({ ...headers, te: 'trailers' });
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  stream.write(Buffer.concat([prefix, message]));
  if (isDone === undefined) stream.end();
  return new Promise((resolve, reject) => {
    const counter = new MessageCounter(() => {
      if (isDone?.(counter) !== true) return;
      resolve(counter);
      stream.close();
    });
    const onStatus = ({ 'grpc-status': status, 'grpc-message': text }: Record<string, unknown>): void => {
      if (status === '0') resolve(counter);
      else if (status !== undefined) reject(new Error(decodeURIComponent(String(text))));
    };
    stream.on('response', onStatus).on('trailers', onStatus).on('error', reject);
    stream.on('data', (piece: Buffer) => counter.add(piece));
    stream.on('close', () => reject(new Error('the stream was closed')));
  });
}

export function reportsOf(node: Funknode, from: number, field: 'longestMs' | 'longestGapMs' | 'cpuMs'): number[] {
  return node.lines
    .filter(({ event, at }) => event === 'stallProbe' && at >= from)
    .map((line) => Number(line.fields[field]));
}

/** Splits a stream into gRPC messages, and keeps only the start of each. */
export class MessageCounter implements Received {
  head: Buffer = Buffer.alloc(0);
  messages = 0;
  bytes = 0;
  #start: Buffer = Buffer.alloc(0);
  #read = 0;
  readonly #onMessage: () => void;

  constructor(onMessage: () => void) {
    this.#onMessage = onMessage;
  }

  add(piece: Buffer): void {
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + this.#size - this.#read);
      if (this.#read < HEAD_BYTES) this.#start = Buffer.concat([this.#start, part.subarray(0, HEAD_BYTES)]);
      this.#read += part.length;
      at += part.length;
      if (this.#read < this.#size) continue;
      this.head = this.#start.subarray(PREFIX_BYTES);
      this.messages += 1;
      this.bytes += this.#read;
      [this.#start, this.#read] = [Buffer.alloc(0), 0];
      this.#onMessage();
    }
  }

  /** The size of the current message with its prefix, as far as it is known. */
  get #size(): number {
    return PREFIX_BYTES + (this.#read < PREFIX_BYTES ? 0 : this.#start.readUInt32BE(1));
  }
}
