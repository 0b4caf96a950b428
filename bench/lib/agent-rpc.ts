/**
 * A client for the Serf agent RPC protocol, which both programs serve. It keeps one connection per member, so that
 * commands and events need no additional processes. It implements only the parts of the protocol and of msgpack that
 * the benchmarks need.
 */
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

type Value = undefined | boolean | number | string | readonly Value[] | { readonly [name: string]: Value };
export type Fields = Readonly<Record<string, Value>>;

interface PendingCall {
  readonly hasBody: boolean;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

const RETRY_DELAY_MS = 100;

export class AgentRpc {
  readonly #socket: Socket;
  readonly #waiting: Map<number, PendingCall> = new Map();
  readonly #streams: Map<number, (record: Fields, at: number) => void> = new Map();
  #received: Buffer = Buffer.alloc(0);
  #header: Fields | undefined;
  #sequence = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (bytes: Buffer) => {
      this.#received = Buffer.concat([this.#received, bytes]);
      this.#drain(performance.now());
    });
    socket.on('close', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('the agent closed the connection'));
      this.#waiting.clear();
    });
    // The `close` event follows and reports the failure.
    socket.on('error', () => undefined);
  }

  /** A member that has just started may not be listening yet. */
  static async to(port: number, host: string, timeoutMs: number): Promise<AgentRpc> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const socket = connect({ host, port });
      const isOpen = await new Promise<boolean>((resolve) => {
        socket.once('connect', () => resolve(true));
        socket.once('error', () => resolve(false));
      });
      if (isOpen) {
        const rpc = new AgentRpc(socket);
        await rpc.call('handshake', { Version: 1 });
        return rpc;
      }
      if (performance.now() > deadline) throw new Error(`no agent RPC responds at ${host}:${port}`);
      await sleep(RETRY_DELAY_MS);
    }
  }

  /** Sends a command. `onRecord` receives the list that `members` returns, or the records that follow the response. */
  call(command: string, body: Fields | undefined, onRecord?: (record: Fields, at: number) => void): Promise<void> {
    const sequence = this.#sequence;
    this.#sequence += 1;
    if (onRecord !== undefined) this.#streams.set(sequence, onRecord);
    const header = encode({ Command: command, Seq: sequence });
    this.#socket.write(body === undefined ? header : Buffer.concat([header, encode(body)]));
    return new Promise((resolve, reject) =>
      this.#waiting.set(sequence, { hasBody: command === 'members', resolve, reject }),
    );
  }

  close(): void {
    this.#socket.destroy();
  }

  #drain(at: number): void {
    for (;;) {
      const decoder = new Decoder(this.#received);
      const value = decoder.read();
      if (decoder.isShort) return;
      this.#received = this.#received.subarray(decoder.at);
      this.#onValue(value as Fields, at);
    }
  }

  #onValue(value: Fields, at: number): void {
    if (this.#header !== undefined) {
      const sequence = this.#header['Seq'] as number;
      this.#header = undefined;
      this.#streams.get(sequence)?.(value, at);
      return;
    }
    const sequence = value['Seq'] as number;
    const waiting = this.#waiting.get(sequence);
    if (waiting === undefined) {
      this.#header = value;
      return;
    }
    this.#waiting.delete(sequence);
    if (waiting.hasBody) this.#header = value;
    if (value['Error'] === '') waiting.resolve();
    else waiting.reject(new Error(String(value['Error'])));
  }
}

function encode(value: Value): Buffer {
  if (typeof value === 'boolean') return Buffer.of(value ? 0xc3 : 0xc2);
  if (typeof value === 'number') return encodeNumber(value);
  if (typeof value === 'string') {
    const text = Buffer.from(value);
    const head = Buffer.of(0xda, text.length >> 8, text.length & 255);
    return Buffer.concat([head, text]);
  }
  if (value === undefined) return Buffer.of(0xc0);
  if (Array.isArray(value)) return Buffer.concat([Buffer.of(0x90 | value.length), ...value.map(encode)]);
  const entries = Object.entries(value).flatMap(([name, of]) => [encode(name), encode(of)]);
  return Buffer.concat([Buffer.of(0x80 | (entries.length / 2)), ...entries]);
}

function encodeNumber(value: number): Buffer {
  const bytes = Buffer.alloc(9);
  bytes[0] = 0xcf;
  bytes.writeBigUInt64BE(BigInt(value), 1);
  return value < 0x80 ? Buffer.of(value) : bytes;
}

/** Decodes byte strings as text, because the benchmarks never receive binary data. */
class Decoder {
  readonly #bytes: Buffer;
  at = 0;
  /** Whether the input ended before the value was complete. */
  isShort = false;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  read(): Value {
    const tag = this.#number(1);
    if (tag <= 0x7f) return tag;
    if (tag <= 0x8f) return this.#map(tag & 15);
    if (tag <= 0x9f) return this.#array(tag & 15);
    if (tag <= 0xbf) return this.#text(tag & 31);
    if (tag >= 0xe0) return tag - 256;
    const width = WIDTHS.get(tag);
    if (width !== undefined) return this.#number(width);
    const sized = SIZES.get(tag);
    if (sized === undefined) return tag === 0xc0 ? undefined : tag === 0xc3;
    const size = this.#number(sized.width);
    if (sized.kind === 'map') return this.#map(size);
    return sized.kind === 'array' ? this.#array(size) : this.#text(size);
  }

  #number(width: number): number {
    if (this.at + width > this.#bytes.length) this.isShort = true;
    if (this.isShort) return 0;
    let value = 0;
    for (let i = 0; i < width; i++) value = value * 256 + (this.#bytes[this.at + i] as number);
    this.at += width;
    return value;
  }

  #text(size: number): string {
    const text = this.#bytes.toString('latin1', this.at, this.at + size);
    this.at += size;
    if (this.at > this.#bytes.length) this.isShort = true;
    return text;
  }

  #array(count: number): Value[] {
    const values: Value[] = [];
    for (let i = 0; i < count && !this.isShort; i++) values.push(this.read());
    return values;
  }

  #map(count: number): Fields {
    const fields: Record<string, Value> = {};
    for (let i = 0; i < count && !this.isShort; i++) {
      const name = String(this.read());
      fields[name] = this.read();
    }
    return fields;
  }
}

const WIDTHS: ReadonlyMap<number, number> = new Map([
  [0xcc, 1],
  [0xcd, 2],
  [0xce, 4],
  [0xcf, 8],
  [0xd0, 1],
  [0xd1, 2],
  [0xd2, 4],
  [0xd3, 8],
  [0xcb, 8],
  [0xca, 4],
]);
const SIZES: ReadonlyMap<number, { readonly kind: 'text' | 'array' | 'map'; readonly width: number }> = new Map([
  [0xd9, { kind: 'text', width: 1 }],
  [0xda, { kind: 'text', width: 2 }],
  [0xdb, { kind: 'text', width: 4 }],
  [0xc4, { kind: 'text', width: 1 }],
  [0xc5, { kind: 'text', width: 2 }],
  [0xdc, { kind: 'array', width: 2 }],
  [0xde, { kind: 'map', width: 2 }],
]);
