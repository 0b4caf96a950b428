/** Sends the replies of one connection, as far as the client's windows and its socket have room. */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { ERROR, FRAME, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, Http2Fault } from './http2/protocol.ts';
import { DEFAULT_WINDOW, WINDOW_MAX, writeFrameHeader } from './http2/protocol.ts';
import { OutputBuffer } from './http2/output-buffer.ts';
import { PREFIX_BYTES } from './message-reader.ts';
import { ReplyHeaders } from './reply-headers.ts';
import { type GrpcStatus, OK } from './status.ts';
import { COPIED_BYTES_MAX, Unsent, writePrefix } from './unsent.ts';

/** The sending side of a call. */
export interface Outgoing {
  readonly id: number;
  /** Bytes that the client still takes for this call; below zero after it has lowered its setting. */
  sendWindow: number;
  hasHead: boolean;
  unsent: Unsent | undefined;
  /** The last frame is written. */
  onSent(): void;
  /** All messages so far are written. */
  onDrained(): void;
}

/** Messages go to the socket only while less than this waits there: small replies do not queue behind all of a large one. */
const SOCKET_BYTES_MAX = 262_144;
/** A frame that carries less, although more is there, shows a client that opens its window by a few bytes each time. */
const TINY_BYTES = 256;

export class Sender {
  readonly output: OutputBuffer;
  readonly headers: ReplyHeaders;
  /** Written to the socket and not yet taken by the network. */
  socketBytes = 0;
  /** Bytes in all queues of calls. */
  unsentBytes = 0;
  /** Tiny frames since the connection looked here last. */
  tinyFrames = 0;
  /** Something of a call was sent since the client's last ping. Clients measure the network by a ping for each reply. */
  hasSent = false;
  /** On the server's clock, as of the last event. */
  now = 0;
  #window = DEFAULT_WINDOW;
  /** Of new calls. */
  #callWindow = DEFAULT_WINDOW;
  /** Calls that have bytes, and room in their own window. */
  readonly #ready: Set<Outgoing> = new Set();

  constructor(onFilled: () => void) {
    this.output = new OutputBuffer(onFilled);
    this.headers = new ReplyHeaders(this.output);
  }

  get callWindow(): number {
    return this.#callWindow;
  }

  /** The only message and the status OK, in one piece if there is room. */
  reply(to: Outgoing, message: Uint8Array): void {
    const size = PREFIX_BYTES + message.length;
    if (to.hasHead || !this.headers.isShort || size > COPIED_BYTES_MAX || !this.#hasRoom(to, size)) {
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

  /** The message begins with `front`. */
  send(to: Outgoing, message: Uint8Array, front: Uint8Array = EMPTY_BYTES): void {
    if (!to.hasHead) this.headers.writeHead(to.id);
    to.hasHead = true;
    const size = PREFIX_BYTES + front.length + message.length;
    if (size <= COPIED_BYTES_MAX && this.#hasRoom(to, size)) {
      this.#writeData(this.output.reserve(FRAME_HEADER_BYTES + size), to.id, message, front);
      this.#window -= size;
      to.sendWindow -= size;
      return;
    }
    to.unsent ??= new Unsent(this.now);
    to.unsent.push(message, front);
    this.unsentBytes += size;
    this.#makeReady(to);
  }

  /** The status follows the last message. */
  end(to: Outgoing, status: GrpcStatus): void {
    if (to.unsent !== undefined) {
      to.unsent.status = status;
      return;
    }
    if (to.hasHead) this.headers.writeTrailers(to.id, status);
    else this.headers.writeTrailersOnly(to.id, status);
    to.onSent();
  }

  /** The call is gone: nothing more of it is sent. */
  forget(to: Outgoing): void {
    this.unsentBytes -= to.unsent?.size ?? 0;
    to.unsent = undefined;
    this.#ready.delete(to);
  }

  /** The client takes more bytes, of the whole connection. */
  openWindow(bytes: number): void {
    this.#window += bytes;
    if (this.#window > WINDOW_MAX)
      throw new Http2Fault(ERROR.flowControl, "the connection's flow-control window is too large");
    this.pump();
  }

  /** The client takes more bytes of one call. False when its window would be too large. */
  openCallWindow(to: Outgoing, bytes: number): boolean {
    to.sendWindow += bytes;
    if (to.sendWindow > WINDOW_MAX) return false;
    this.#makeReady(to);
    return true;
  }

  /** The setting counts for the calls that are open, too. */
  setCallWindow(bytes: number, open: Iterable<Outgoing>): void {
    const more = bytes - this.#callWindow;
    this.#callWindow = bytes;
    for (const to of open)
      if (!this.openCallWindow(to, more))
        throw new Http2Fault(ERROR.flowControl, "a stream's flow-control window is too large");
  }

  /** Sends a frame of each call in turn, until the room or the bytes are used up. */
  pump(): void {
    // A call that is added again while the set is walked comes once more, after the others.
    for (const to of this.#ready) {
      if (this.#window <= 0 || this.#isSocketFull) return;
      this.#ready.delete(to);
      this.#sendFrame(to, to.unsent as Unsent);
    }
  }

  get #isSocketFull(): boolean {
    return this.output.size + this.socketBytes >= SOCKET_BYTES_MAX;
  }

  #hasRoom(to: Outgoing, size: number): boolean {
    return to.unsent === undefined && size <= to.sendWindow && size <= this.#window && !this.#isSocketFull;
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
    this.hasSent = true;
    this.#window -= length;
    to.sendWindow -= length;
    this.unsentBytes -= length;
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
}
