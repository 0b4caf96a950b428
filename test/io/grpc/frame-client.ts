/**
 * A byte-level HTTP/2 client that drives a connection without a socket. Tests send individual frames and inspect every
 * frame that is returned.
 */
import { Connection } from '../../../src/io/grpc/connection.ts';
import type { GrpcCall, GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { FrameReader } from '../../../src/io/grpc/http2/frame-reader.ts';
import { HpackDecoder } from '../../../src/io/grpc/http2/hpack-decoder.ts';
import { ERROR, FLAG, FRAME, PREFACE } from '../../../src/io/grpc/http2/protocol.ts';
import { DEFAULT_LIMITS, type GrpcLimits } from '../../../src/io/grpc/limits.ts';
import { failTest } from '../../fake-failures.ts';

export const SAY = '/test.Test/Say';
export const HOLD = '/test.Test/Hold';
export const CHAT = '/test.Test/Chat';

export interface Frame {
  readonly type: string;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

/** The outcome of a call, as seen by the client. */
export interface Reply {
  readonly messages: readonly string[];
  /** The `grpc-status`, the `:status` if it is not 200, or the RST_STREAM error code. */
  readonly end: string | undefined;
  readonly text: string;
}

const NAMES: ReadonlyMap<number, string> = new Map(Object.entries(FRAME).map(([name, type]) => [type, name]));

export function frame(
  type: keyof typeof FRAME,
  flags: number,
  id: number,
  payload: Uint8Array = Buffer.alloc(0),
): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = FRAME[type];
  head[4] = flags;
  head.writeUInt32BE(id, 5);
  return Buffer.concat([head, payload]);
}

/** `padding` includes the byte that holds its length. */
export function paddedFrame(
  type: 'data' | 'headers',
  { flags, id, payload }: Omit<Frame, 'type'>,
  padding: number,
): Buffer {
  if (padding === 0) return frame(type, flags, id, payload);
  return frame(
    type,
    flags | FLAG.padded,
    id,
    Buffer.concat([Buffer.from([padding - 1]), payload, Buffer.alloc(padding - 1)]),
  );
}

export function numbers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(values.length * 4);
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value, at * 4);
  return bytes;
}

export function setting(name: number, value: number): Buffer {
  const bytes = Buffer.alloc(6);
  bytes.writeUInt16BE(name, 0);
  bytes.writeUInt32BE(value, 2);
  return frame('settings', 0, 0, bytes);
}

/** Encodes a header block as uncompressed literal fields. Each name and value must be shorter than 127 bytes. */
export function block(fields: Readonly<Record<string, string>>): Buffer {
  const text = (value: string): Buffer => Buffer.concat([Buffer.from([value.length]), Buffer.from(value, 'latin1')]);
  return Buffer.concat(Object.entries(fields).flatMap(([name, value]) => [Buffer.from([0]), text(name), text(value)]));
}

export function head(path: string, more: Readonly<Record<string, string>> = {}): Buffer {
  const fields = { ':method': 'POST', ':scheme': 'http', ':path': path, 'content-type': 'application/grpc' };
  return block({ ...fields, ...more });
}

export function headers(id: number, path: string, more: Readonly<Record<string, string>> = {}): Buffer {
  return frame('headers', FLAG.endHeaders, id, head(path, more));
}

export function message(text: string | Uint8Array, flag = 0): Buffer {
  const body = Buffer.from(text);
  return Buffer.concat([Buffer.from([flag]), numbers(body.length), body]);
}

/** Encodes a complete unary call. */
export function call(id: number, path: string, text: string): Buffer {
  return Buffer.concat([headers(id, path), frame('data', FLAG.endStream, id, message(text))]);
}

export class FrameClient {
  readonly connection: Connection;
  /**
   * The calls to {@link HOLD} and {@link CHAT}. The requests to `HOLD` and the outcome of each call are appended to
   * `log`.
   */
  readonly held: GrpcCall[] = [];
  readonly log: string[] = [];
  readonly frames: Frame[] = [];
  now = 1_000;
  readonly #decoder: HpackDecoder = new HpackDecoder(65_536);
  readonly #reader: FrameReader = new FrameReader(this);

  constructor(limits: Partial<GrpcLimits> = {}, methods: readonly (readonly [string, GrpcMethod])[] = []) {
    const own: readonly (readonly [string, GrpcMethod])[] = [
      [SAY, { kind: 'unary', handle: (one, text) => one.reply(text) }],
      [HOLD, { kind: 'unary', handle: (one, text) => this.#hold(one, text) }],
      [CHAT, { kind: 'stream', open: (one) => this.#chat(one) }],
    ];
    this.connection = new Connection({
      methods: new Map([...own, ...methods]),
      limits: { ...DEFAULT_LIMITS, ...limits },
      peer: { address: '127.0.0.1:1', identity: undefined },
      onOutput: () => undefined,
      reportFailure: failTest,
      now: this.now,
    });
  }

  /** Creates a client that has sent the preface and empty settings, and has discarded the server's initial frames. */
  static open(limits: Partial<GrpcLimits> = {}, methods: readonly (readonly [string, GrpcMethod])[] = []): FrameClient {
    const client = new FrameClient(limits, methods);
    client.send(PREFACE, frame('settings', 0, 0));
    client.frames.length = 0;
    return client;
  }

  /** Passes each buffer to the connection separately, and returns the frames sent in response. */
  send(...pieces: readonly Buffer[]): Frame[] {
    for (const piece of pieces) this.connection.receive(piece, this.now);
    return this.read();
  }

  /** Advances time and ticks the connection as the server's timer would. */
  wait(ms: number): Frame[] {
    const end = this.now + ms;
    while (this.now < end) {
      this.now = Math.min(end, Math.max(this.now, this.connection.nextTick));
      this.connection.tick(this.now);
    }
    return this.read();
  }

  read(): Frame[] {
    const before = this.frames.length;
    for (const piece of this.connection.sender.output.take()) this.#reader.read(Buffer.from(piece));
    return this.frames.slice(before);
  }

  onFrame(type: number, flags: number, id: number, bytes: Buffer, from: number, to: number): void {
    this.frames.push({
      type: NAMES.get(type) ?? String(type),
      flags,
      id,
      payload: Buffer.from(bytes.subarray(from, to)),
    });
  }

  /**
   * Consumes all frames received so far and returns the replies. Each header block can be decoded only once, and in
   * order.
   */
  replies(): Map<number, Reply> {
    const replies = new Map<number, { body: Buffer[]; end: string | undefined; text: string }>();
    for (const { type, flags, id, payload } of this.frames.splice(0)) {
      if (id === 0) continue;
      const reply = replies.get(id) ?? { body: [], end: undefined, text: '' };
      replies.set(id, reply);
      if (type === 'data') reply.body.push(payload);
      if (type === 'rstStream' && reply.end === undefined) reply.end = `reset ${payload.readUInt32BE(0)}`;
      if (type !== 'headers') continue;
      const fields = new Map(this.#decoder.decode(payload, 0, payload.length).map(({ name, value }) => [name, value]));
      if ((flags & FLAG.endStream) === 0) continue;
      reply.end = fields.get('grpc-status') ?? `http ${fields.get(':status')}`;
      reply.text = fields.get('grpc-message') ?? '';
    }
    return new Map(
      [...replies].map(([id, { body, end, text }]) => [
        id,
        { messages: splitMessages(Buffer.concat(body)), end, text },
      ]),
    );
  }

  /** Returns the `grpc-status` and message of a call, or its HTTP status or reset code. */
  endOf(id: number): string {
    const reply = this.replies().get(id);
    return reply?.text ? `${reply.end} ${reply.text}` : String(reply?.end);
  }

  /** The reason why the server closed the connection, or undefined while it is open. */
  get fault(): string | undefined {
    const goaway = this.frames.findLast(({ type }) => type === 'goaway');
    if (goaway === undefined || !this.connection.isClosed) return undefined;
    const code = goaway.payload.readUInt32BE(4);
    const name = Object.entries(ERROR).find(([, value]) => value === code)?.[0];
    return `${name}: ${goaway.payload.toString('latin1', 8)}`;
  }

  #hold(one: GrpcCall, text: Uint8Array): void {
    this.log.push(`hold ${Buffer.from(text).toString()}`);
    one.onCancel = () => this.log.push('cancelled');
    this.held.push(one);
  }

  #chat(one: GrpcCall): void {
    this.held.push(one);
    one.onMessage = (text) => void one.send(text);
    one.onEnd = () => one.end();
    one.onCancel = () => this.log.push('cancelled');
  }
}

/** Splits the payload of DATA frames into messages. */
export function splitMessages(body: Buffer): string[] {
  const found: string[] = [];
  for (let at = 0; at + 5 <= body.length;) {
    const end = at + 5 + body.readUInt32BE(at + 1);
    found.push(body.toString('latin1', at + 5, end));
    at = end;
  }
  return found;
}
