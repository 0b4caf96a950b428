/** Sends a connection's replies, subject to the client's flow-control windows and the space in the socket's buffer. */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { hasBacklog } from '../pacing/time-budget.ts';
import {
  ERROR,
  FLAG,
  FRAME,
  readSettings,
  SETTING,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  Http2Fault,
} from './http2/protocol.ts';
import { DEFAULT_WINDOW, WINDOW_MAX, writeFrameHeader } from './http2/protocol.ts';
import { OutputBuffer } from './http2/output-buffer.ts';
import { PREFIX_BYTES } from './message-reader.ts';
import { ReplyHeaders } from './reply-headers.ts';
import { type GrpcStatus, OK } from './status.ts';
import { COPIED_BYTES_MAX, Unsent, writePrefix } from './unsent.ts';

/** A busy server does not copy a message of this size if many calls receive it. */
const SHARED_BYTES_MIN = 256;
/** The sending side of a call. */
export interface Outgoing {
  readonly id: number;
  /**
   * The number of bytes that may still be sent on this call. It can be negative if the client has reduced its initial
   * window size.
   */
  sendWindow: number;
  hasHead: boolean;
  unsent: Unsent | undefined;
  /** Called when the last frame has been written. */
  onSent(): void;
  /** Called when all queued messages have been written, or when the congestion that the call waited for is over. */
  onDrained(): void;
}

/**
 * Messages are written to the socket only while its buffer holds fewer bytes than this, so that small replies do not
 * have to wait for an entire large reply.
 */
const SOCKET_BYTES_MAX = 262_144;
/**
 * The size below which a frame counts as tiny. Tiny frames that are sent while more data is pending indicate that the
 * client is opening its window only a few bytes at a time.
 */
const TINY_BYTES = 256;

export class Sender {
  readonly output: OutputBuffer;
  readonly headers: ReplyHeaders;
  /** The number of bytes written to the socket but not yet sent to the network. */
  socketBytes = 0;
  /** The total number of bytes in the queues of all calls. */
  unsentBytes = 0;
  /** The total of `heldBytes` over the large replies in progress. */
  heldBytes = 0;
  /** The number of tiny frames since the connection last checked. */
  tinyFrames = 0;
  /**
   * Whether any call data has been sent since the client's last ping. Clients may send a ping after each reply to
   * measure the network.
   */
  hasSent = false;
  /** The time of the last event, on the server's clock. */
  now = 0;
  #window = DEFAULT_WINDOW;
  /** The initial window for new calls. */
  #callWindow = DEFAULT_WINDOW;
  /** The calls that have data to send and space in their own window. */
  readonly #ready: Set<Outgoing> = new Set();

  /** The calls that are waiting for the congestion to end. */
  readonly #waiting: Set<Outgoing> = new Set();
  readonly #congestedBytes: number;
  /** The time at which the client last accepted queued data from any call. */
  #movedAt = 0;

  constructor(onFilled: () => void, congestedBytes: number = Number.POSITIVE_INFINITY) {
    this.#congestedBytes = congestedBytes;
    this.output = new OutputBuffer(onFilled);
    this.headers = new ReplyHeaders(this.output);
  }

  get callWindow(): number {
    return this.#callWindow;
  }

  get isCongested(): boolean {
    return this.unsentBytes > this.#congestedBytes;
  }

  /**
   * Returns how long the client has not accepted any of a call's queued data. A call with an open window is only
   * waiting for its turn, so it is not stalled as long as any other call makes progress.
   */
  stalledMs({ unsent, sendWindow }: Outgoing): number {
    if (unsent === undefined) return 0;
    return this.now - (sendWindow > 0 ? Math.max(unsent.movedAt, this.#movedAt) : unsent.movedAt);
  }

  /** Returns whether a call may produce another chunk. If not, its `onDrained` is called once it should check again. */
  acceptsChunk(to: Outgoing): boolean {
    if (to.unsent !== undefined) return false;
    if (this.isCongested) this.#waiting.add(to);
    return !this.isCongested;
  }

  /** Sends part of a message. The caller is responsible for the length prefix. */
  sendChunk(to: Outgoing, chunk: Uint8Array): void {
    if (!to.hasHead) this.headers.writeHead(to.id);
    to.hasHead = true;
    to.unsent ??= new Unsent(this.now);
    to.unsent.pushChunk(chunk);
    this.unsentBytes += chunk.length;
    this.#makeReady(to);
  }

  /** Sends a single response message and the OK status, in one contiguous write if there is enough space. */
  reply(to: Outgoing, message: Uint8Array): void {
    const size = PREFIX_BYTES + message.length;
    const isShortReply = !to.hasHead && this.headers.isShort && size <= COPIED_BYTES_MAX;
    if (!isShortReply || !this.#hasSpace(to, size)) {
      this.send(to, message);
      this.end(to, OK);
      return;
    }
    const { output, headers } = this;
    const start = output.reserve(ReplyHeaders.shortBytes + FRAME_HEADER_BYTES + size);
    const at = headers.writeShortHead(output.bytes, start, to.id);
    headers.writeShortTrailers(output.bytes, this.#writeData(at, to.id, message), to.id);
    this.#window -= size;
    to.onSent();
  }

  /** Sends a message that consists of `ownFront` followed by `message`. */
  send(to: Outgoing, message: Uint8Array, ownFront?: Uint8Array): void {
    const front = ownFront ?? EMPTY_BYTES;
    if (!to.hasHead) this.headers.writeHead(to.id);
    to.hasHead = true;
    const size = PREFIX_BYTES + front.length + message.length;
    if (size <= COPIED_BYTES_MAX && this.#hasSpace(to, size)) {
      const isShared = ownFront !== undefined && message.length >= SHARED_BYTES_MIN && hasBacklog();
      if (isShared) this.#shareData(to.id, message, front);
      else this.#writeData(this.output.reserve(FRAME_HEADER_BYTES + size), to.id, message, front);
      this.#window -= size;
      to.sendWindow -= size;
      return;
    }
    to.unsent ??= new Unsent(this.now);
    to.unsent.push(message, front);
    this.unsentBytes += size;
    this.#makeReady(to);
  }

  /** Sends the status after the last message. */
  end(to: Outgoing, status: GrpcStatus): void {
    if (to.unsent !== undefined) {
      to.unsent.status = status;
      return;
    }
    if (to.hasHead) this.headers.writeTrailers(to.id, status);
    else this.headers.writeTrailersOnly(to.id, status);
    to.onSent();
  }

  /** Discards the unsent data of a call that no longer exists. */
  forget(to: Outgoing): void {
    this.unsentBytes -= to.unsent?.size ?? 0;
    to.unsent = undefined;
    this.#ready.delete(to);
    if (this.#waiting.size === 0) return;
    this.#waiting.delete(to);
    this.#wakeWaiting();
  }

  /** Increases the connection's window. */
  openWindow(bytes: number): void {
    this.#window += bytes;
    if (this.#window > WINDOW_MAX)
      throw new Http2Fault(ERROR.flowControl, "the connection's flow-control window is too large");
    this.pump();
  }

  /** Increases a call's window. Returns false if the window would become too large. */
  openCallWindow(to: Outgoing, bytes: number): boolean {
    to.sendWindow += bytes;
    if (to.sendWindow > WINDOW_MAX) return false;
    this.#makeReady(to);
    return true;
  }

  /**
   * Applies and acknowledges the payload of a SETTINGS frame. Sending resumes only after the acknowledgement, because
   * the peer enforces the old values until then (RFC 9113 6.5.3).
   */
  acceptSettings(payload: Buffer, open: readonly Outgoing[]): void {
    for (const [name, value] of readSettings(payload)) {
      if (name === SETTING.headerTableSize) this.headers.limitTable(value);
      if (name === SETTING.initialWindowSize) this.#setCallWindow(value, open);
    }
    const at = this.output.reserve(FRAME_HEADER_BYTES);
    writeFrameHeader(this.output.bytes, at, { type: FRAME.settings, flags: FLAG.ack, id: 0, length: 0 });
    this.pump();
  }

  /** Sends one frame per call in round-robin order, until there is no more space or no more data. */
  pump(): void {
    // A call that is added again during the iteration is visited again, after the others.
    for (const to of this.#ready) {
      if (this.#window <= 0 || this.#isSocketFull()) return;
      this.#ready.delete(to);
      this.#sendFrame(to, to.unsent as Unsent);
    }
  }

  /** Also changes the windows of the open calls, which can make them negative (RFC 9113 6.9.2). */
  #setCallWindow(bytes: number, open: readonly Outgoing[]): void {
    const more = bytes - this.#callWindow;
    this.#callWindow = bytes;
    if (more === 0) return;
    for (const to of open) {
      to.sendWindow += more;
      if (to.sendWindow > WINDOW_MAX)
        throw new Http2Fault(ERROR.flowControl, "a stream's flow-control window is too large");
      if (to.unsent !== undefined && to.sendWindow > 0) this.#ready.add(to);
      else this.#ready.delete(to);
    }
  }

  #wakeWaiting(): void {
    if (this.#waiting.size === 0 || this.isCongested) return;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const to of waiting) to.onDrained();
  }

  #isSocketFull(): boolean {
    return this.output.size + this.socketBytes >= SOCKET_BYTES_MAX;
  }

  #hasSpace(to: Outgoing, size: number): boolean {
    return to.unsent === undefined && size <= to.sendWindow && size <= this.#window && !this.#isSocketFull();
  }

  #makeReady(to: Outgoing): void {
    if (to.unsent === undefined || to.sendWindow <= 0) return;
    this.#ready.add(to);
    this.pump();
  }

  #sendFrame(to: Outgoing, unsent: Unsent): void {
    const length = Math.min(unsent.size, to.sendWindow, this.#window, FRAME_BYTES_MAX);
    const at = this.output.reserve(FRAME_HEADER_BYTES);
    writeFrameHeader(this.output.bytes, at, { type: FRAME.data, flags: 0, id: to.id, length });
    unsent.moveTo(this.output, length);
    unsent.movedAt = this.now;
    this.#movedAt = this.now;
    this.hasSent = true;
    this.#window -= length;
    to.sendWindow -= length;
    this.unsentBytes -= length;
    this.#wakeWaiting();
    if (unsent.size > 0) {
      if (length < TINY_BYTES) this.tinyFrames += 1;
      if (to.sendWindow > 0) this.#ready.add(to);
      return;
    }
    to.unsent = undefined;
    if (unsent.status === undefined) to.onDrained();
    else this.end(to, unsent.status);
  }

  #writeData(at: number, id: number, message: Uint8Array, front: Uint8Array = EMPTY_BYTES): number {
    const { bytes } = this.output;
    const length = PREFIX_BYTES + front.length + message.length;
    writeFrameHeader(bytes, at, { type: FRAME.data, flags: 0, id, length });
    bytes.set(message, writePrefix(bytes, at + FRAME_HEADER_BYTES, message.length, front));
    this.hasSent = true;
    return at + FRAME_HEADER_BYTES + length;
  }

  /** Copying is faster, but a copy for each of thousands of connections keeps the garbage collector running. */
  #shareData(id: number, message: Uint8Array, front: Uint8Array): void {
    const { output } = this;
    const at = output.reserve(FRAME_HEADER_BYTES + PREFIX_BYTES + front.length);
    const length = PREFIX_BYTES + front.length + message.length;
    writeFrameHeader(output.bytes, at, { type: FRAME.data, flags: 0, id, length });
    writePrefix(output.bytes, at + FRAME_HEADER_BYTES, message.length, front);
    output.share(message);
    this.hasSent = true;
  }
}
