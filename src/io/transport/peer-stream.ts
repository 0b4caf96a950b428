/**
 * The sending side of a connection between nodes. It is a single client-streaming gRPC call that uses funknode's own
 * HTTP/2 implementation. This needs less CPU time per message than `@grpc/grpc-js`, especially on a node that sends few
 * messages.
 */
import type { Duplex } from 'node:stream';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { FrameReader, type FrameSink } from '../grpc/http2/frame-reader.ts';
import {
  DEFAULT_WINDOW,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  Http2Fault,
  PREFACE,
  SETTING,
  SETTING_BYTES,
  unpadded,
  WINDOW_MAX,
  writeFrameHeader,
} from '../grpc/http2/protocol.ts';
import { PEER_FRAME_BYTES_MAX } from '../../wire/peer/peer-message.ts';
import { MessageReader } from '../grpc/message-reader.ts';
import { type Outgoing, Sender } from '../grpc/sender.ts';
import { readDirectly, writeDirectly } from '../grpc/socket-shortcuts.ts';
import { type Unsent, writePrefix } from '../grpc/unsent.ts';

const STREAM = 1;
/** The size of gRPC's compression flag and message length. */
const MESSAGE_PREFIX_BYTES = 5;
/** `:method POST` and `:scheme http` from the HPACK static table (RFC 7541 appendix A). */
const POST_HTTP: Buffer = Buffer.from([0x83, 0x86]);
const PING_PAYLOAD: Uint8Array = new Uint8Array(8);

export interface PeerStreamEvents {
  /** Called when the peer has sent a response. `lastByte` is undefined if the frame does not hold a whole message. */
  responded(lastByte: number | undefined): void;
  /** If set, it is called with each response that is a peer frame, and not a one-byte echo. */
  readonly frame?: ((bytes: Uint8Array) => void) | undefined;
  /** Called when the peer has received the data before the next `count` marks. */
  marksReturned?(count: number): void;
  /**
   * Called once when nothing more can be sent, because the peer rejected or ended the stream, or the connection was
   * lost.
   */
  ended(): void;
}

export interface PeerStreamOptions {
  readonly path: string;
  /** The peer's address, as `host:port`. */
  readonly authority: string;
}

export class PeerStream implements FrameSink, Outgoing {
  readonly id: number = STREAM;
  sendWindow: number = DEFAULT_WINDOW;
  /** Always true, so that the sender does not write response headers. */
  hasHead = true;
  unsent: Unsent | undefined = undefined;
  readonly #socket: Duplex;
  readonly #events: PeerStreamEvents;
  readonly #sender: Sender = new Sender(() => undefined);
  readonly #frames: FrameReader = new FrameReader(this);
  readonly #responses: MessageReader = new MessageReader(PEER_FRAME_BYTES_MAX);
  /** The total number of bytes passed to the sender, and that number at each mark that has not been written yet. */
  #position = 0;
  readonly #marks: number[] = [];
  /** The number of marks that have returned in the current read. */
  #returned = 0;
  /** The size of the responses since the receive windows were last reopened. */
  #receivedBytes = 0;
  #isCombining = false;
  #isOver = false;

  /** Starts writing immediately. `socket` may still be connecting. */
  constructor(socket: Duplex, options: PeerStreamOptions, events: PeerStreamEvents) {
    this.#socket = socket;
    this.#events = events;
    // Errors can be ignored, because every error is followed by a 'close' event.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#end());
    readDirectly(socket, (bytes) => this.#receive(bytes));
    socket.write(encodeCallStart(options));
  }

  /** The number of bytes that have not been handed to the network yet. */
  get waitingBytes(): number {
    return this.#sender.unsentBytes + this.#socket.writableLength;
  }

  /** Sends a message, or its next part. */
  send(message: Uint8Array, from = 0, to: number = message.length): void {
    if (this.#isOver) return;
    this.#position += from === 0 ? MESSAGE_PREFIX_BYTES + to : to - from;
    if (to - from === message.length) this.#sender.send(this, message);
    else {
      if (from === 0) this.#sender.sendChunk(this, encodePrefix(message));
      this.#sender.sendChunk(this, message.subarray(from, to));
    }
    this.#flush();
  }

  /** Sends a mark after the data so far. It is an HTTP/2 PING, which every version acknowledges. */
  mark(): void {
    if (this.#isOver) return;
    this.#marks.push(this.#position);
    this.#flush();
  }

  /** Combines everything that `send` writes, which saves system calls and wakes the peer only once. */
  inOneWrite(send: () => void): void {
    this.#isCombining = true;
    send();
    this.#isCombining = false;
    this.#flush();
  }

  close(): void {
    this.#isOver = true;
    this.#socket.destroy();
  }

  onFrame(type: number, flags: number, id: number, bytes: Buffer, from: number, to: number): void {
    const isEnd = (flags & FLAG.endStream) !== 0;
    switch (type) {
      case FRAME.data:
        this.#onData(flags, bytes, from, to);
        if (isEnd) this.#end();
        return;
      case FRAME.headers:
        if (isEnd) this.#end();
        return;
      case FRAME.rstStream:
      case FRAME.goaway:
        this.#end();
        return;
      case FRAME.settings:
        if ((flags & FLAG.ack) === 0) this.#sender.acceptSettings(bytes.subarray(from, to), [this]);
        return;
      case FRAME.ping:
        if ((flags & FLAG.ack) === 0) this.#write(FRAME.ping, FLAG.ack, bytes.subarray(from, to));
        else this.#returned += 1;
        return;
      case FRAME.windowUpdate:
        if (to - from === 4) this.#onWindowUpdate(id, bytes.readUInt32BE(from) & WINDOW_MAX);
        return;
      default:
    }
  }

  onSent(): void {
    // The stream has no final message.
  }

  onDrained(): void {
    // Callers check `waitingBytes` instead.
  }

  #receive(bytes: Buffer): void {
    if (this.#isOver) return;
    this.#returned = 0;
    try {
      this.#frames.read(bytes);
    } catch (error) {
      if (!(error instanceof Http2Fault)) throw error;
      this.#end();
    }
    if (this.#returned > 0) this.#events.marksReturned?.(this.#returned);
    this.#flush();
  }

  #onData(flags: number, bytes: Buffer, start: number, end: number): void {
    this.#receivedBytes += end - start;
    if (this.#receivedBytes > WINDOW_MAX / 2) {
      for (const id of [0, STREAM]) this.#write(FRAME.windowUpdate, 0, encodeNumber(this.#receivedBytes), id);
      this.#receivedBytes = 0;
    }
    const [from, to] = unpadded(flags, bytes, start, end);
    this.#events.responded(to - from > MESSAGE_PREFIX_BYTES ? bytes[to - 1] : undefined);
    const { frame: onFrame } = this.#events;
    if (onFrame === undefined) return;
    const responses = this.#responses;
    responses.append(bytes, from, to);
    for (let message = responses.next(); message !== undefined; message = responses.next())
      if (message.length > 1) onFrame(message);
    responses.keep();
    if (responses.problem !== undefined) this.#end();
  }

  #onWindowUpdate(id: number, more: number): void {
    if (id === 0) this.#sender.openWindow(more);
    else if (!this.#sender.openCallWindow(this, more)) this.#end();
  }

  #write(type: number, flags: number, payload: Uint8Array, id = 0): void {
    const { output } = this.#sender;
    const at = output.reserve(FRAME_HEADER_BYTES + payload.length);
    writeFrameHeader(output.bytes, at, {
      type,
      flags,
      id,
      length: payload.length,
    });
    output.bytes.set(payload, at + FRAME_HEADER_BYTES);
  }

  #flush(): void {
    while (this.#marks.length > 0 && (this.#marks[0] as number) <= this.#position - this.#sender.unsentBytes) {
      this.#marks.shift();
      this.#write(FRAME.ping, 0, PING_PAYLOAD);
    }
    if (this.#isCombining) return;
    let pieces: readonly Uint8Array[] = this.#sender.output.take();
    if (pieces.length === 0 || !this.#socket.writable) return;
    if (this.unsent === undefined) pieces = writeDirectly(this.#socket, pieces);
    if (pieces.length > 1) this.#socket.cork();
    for (const piece of pieces) this.#socket.write(piece, this.#onWritten);
    if (pieces.length > 1) this.#socket.uncork();
    this.#sender.socketBytes = this.#socket.writableLength;
  }

  readonly #onWritten = (): void => {
    this.#sender.socketBytes = this.#socket.writableLength;
    if (this.unsent === undefined) return;
    this.#sender.pump();
    this.#flush();
  };

  #end(): void {
    if (this.#isOver) return;
    this.close();
    this.#events.ended();
  }
}

/**
 * Encodes everything that precedes the call's first message. It grants the peer the largest window that the protocol
 * allows, so the window rarely needs to be updated.
 */
function encodeCallStart({ path, authority }: PeerStreamOptions): Buffer {
  const setting = Buffer.alloc(2 * SETTING_BYTES);
  setting.writeUInt16BE(SETTING.enablePush, 0);
  setting.writeUInt16BE(SETTING.initialWindowSize, SETTING_BYTES);
  setting.writeUInt32BE(WINDOW_MAX, SETTING_BYTES + 2);
  const block = Buffer.concat([
    POST_HTTP,
    field(':path', path),
    field(':authority', authority),
    field('content-type', 'application/grpc'),
    field('te', 'trailers'),
  ]);
  return Buffer.concat([
    PREFACE,
    frame(FRAME.settings, 0, 0, setting),
    frame(FRAME.windowUpdate, 0, 0, encodeNumber(WINDOW_MAX - DEFAULT_WINDOW)),
    frame(FRAME.headers, FLAG.endHeaders, STREAM, block),
  ]);
}

function encodeNumber(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value, 0);
  return bytes;
}

function encodePrefix(message: Uint8Array): Buffer {
  const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
  writePrefix(prefix, 0, message.length, EMPTY_BYTES);
  return prefix;
}

/** Encodes a header field as a literal, so that neither side needs a dynamic table. */
function field(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.from([0]), text(name), text(value)]);
}

/** Encodes a string. A length of up to 126 takes one byte, and longer lengths start with 127 (RFC 7541 5.1). */
function text(value: string): Buffer {
  const bytes = Buffer.from(value, 'latin1');
  const length: number[] = bytes.length < 127 ? [bytes.length] : [127];
  for (let rest = bytes.length - 127; rest >= 0; rest = rest >= 128 ? Math.floor(rest / 128) : -1)
    length.push(rest >= 128 ? (rest % 128) | 128 : rest);
  return Buffer.concat([Buffer.from(length), bytes]);
}

function frame(type: number, flags: number, id: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(FRAME_HEADER_BYTES);
  writeFrameHeader(head, 0, { type, flags, id, length: payload.length });
  return Buffer.concat([head, payload]);
}
