/** A single gRPC call on a connection. It implements the gRPC rules on top of a bidirectional HTTP/2 stream. */
import type { Peer } from '../../model/security/access.ts';
import { ListExpiredError } from '../../model/kv/item-list.ts';
import { ChunkPump, type ChunkSink } from '../chunk-pump.ts';
import { ERROR } from './http2/protocol.ts';
import type { GrpcCall, GrpcMethod } from './grpc-call.ts';
import type { MessagePart } from '../../wire/etcd/message-parts.ts';
import { frame, framedChunks, type LargeReply } from './large-reply.ts';
import type { GrpcLimits } from './limits.ts';
import { MessageReader, PREFIX_BYTES } from './message-reader.ts';
import type { Metadata } from './metadata.ts';
import type { Incoming, ReceiveWindows } from './receive-windows.ts';
import type { RequestHead } from './request-head.ts';
import type { Outgoing, Sender } from './sender.ts';
import { type GrpcStatus, INTERNAL_ERROR, OK, STATUS } from './status.ts';
import type { Unsent } from './unsent.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';

/**
 * Replies up to this size are sent even to a client that has fallen behind. The limit on concurrent calls bounds their
 * total size.
 */
const SMALL_REPLY_BYTES = 65_536;
const REPLY_DROPPED: GrpcStatus = {
  code: STATUS.resourceExhausted,
  message: 'the client is not reading its responses: the request was executed, but its response was dropped',
};

/** The interface that a call requires from its connection. */
export interface CallHost {
  readonly limits: GrpcLimits;
  readonly peer: Peer;
  readonly sender: Sender;
  readonly windows: ReceiveWindows;
  readonly inputWaitedMs: number;
  readonly reportFailure: ReportFailure;
  /** Removes a call when both directions are finished, or when the client must stop sending. */
  closeCall(call: Http2Call): void;
  /** Resets the stream with an HTTP/2 error code. */
  resetCall(call: Http2Call, errorCode: number): void;
}

export class Http2Call implements GrpcCall, Incoming, Outgoing {
  readonly id: number;
  readonly openedAt: number;
  readonly deadline: number;
  isOver = false;
  /** Whether the client has finished sending. */
  isInputClosed = false;

  onMessage: ((message: Uint8Array) => void) | undefined = undefined;
  onEnd: (() => void) | undefined = undefined;
  onCancel: (() => void) | undefined = undefined;
  onWritable: (() => void) | undefined = undefined;

  sendWindow: number;
  hasHead = false;
  unsent: Unsent | undefined = undefined;
  receiveWindow: number;
  largeGrant = 0;

  readonly #host: CallHost;
  readonly #head: RequestHead;
  readonly #method: GrpcMethod;
  #reader: MessageReader | undefined = undefined;
  /** The request for a unary method, which is held until the client closes its side of the stream. */
  #request: Uint8Array | undefined = undefined;
  #isStarted = false;
  #isPaused = false;
  #isEndReported = false;
  #isFull = false;
  #receivedAt: number;
  /** Sends the large reply that is in progress, if any. */
  #pump: ChunkPump<Uint8Array> | undefined = undefined;

  constructor(host: CallHost, head: RequestHead, method: GrpcMethod, stream: { id: number; window: number }) {
    this.id = stream.id;
    this.receiveWindow = stream.window;
    this.sendWindow = host.sender.callWindow;
    this.#host = host;
    this.#head = head;
    this.#method = method;
    this.openedAt = host.sender.now - host.inputWaitedMs;
    this.#receivedAt = host.sender.now;
    this.deadline = this.openedAt + head.timeoutMs;
    if (method.tally !== undefined) method.tally.started += 1;
  }

  get path(): string {
    return this.#head.path;
  }

  get metadata(): Metadata {
    return this.#head.metadata;
  }

  get peer(): Peer {
    return this.#host.peer;
  }

  /** Starts the call once its headers have arrived. `isEnd` is true if nothing follows them. */
  start(isEnd: boolean): void {
    const method = this.#method;
    this.isInputClosed = isEnd;
    if (method.kind === 'stream') {
      this.#isStarted = true;
      this.#run(() => method.open(this));
    }
    if (isEnd && !this.isOver) this.#deliver();
  }

  /** Handles a DATA frame of `size` bytes, whose payload without padding extends from `from` to `to`. */
  receive(bytes: Buffer, from: number, to: number, size: number, isEnd: boolean): void {
    this.receiveWindow -= size;
    if (this.isInputClosed) return this.#host.resetCall(this, ERROR.streamClosed);
    if (this.receiveWindow < 0) return this.#host.resetCall(this, ERROR.flowControl);
    this.isInputClosed = isEnd;
    if (this.isOver) return;
    if (isEnd && this.#reader === undefined && this.#isWhole(bytes, from, to)) {
      this.#start(bytes.subarray(from + PREFIX_BYTES, to));
      return;
    }
    this.#receivedAt = this.#host.sender.now;
    this.#reader ??= new MessageReader(this.#host.limits.requestBytes);
    this.#reader.append(bytes, from, to);
    this.#deliver();
  }

  /** Handles the end of the client's stream when its last frame is a HEADERS frame. */
  receiveEnd(): void {
    if (this.isInputClosed) return this.#host.resetCall(this, ERROR.streamClosed);
    this.isInputClosed = true;
    if (!this.isOver) this.#deliver();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (!this.isOver) this.#deliver();
  }

  send(message: Uint8Array, front?: Uint8Array): boolean {
    if (!this.#maySend()) return false;
    this.#host.sender.send(this, message, front);
    this.#isFull = this.unsent !== undefined;
    return !this.#isFull;
  }

  sendParts(parts: readonly MessagePart[]): boolean {
    if (!this.#maySend()) return false;
    // `onWritable` must not be called between the chunks.
    this.#isFull = false;
    for (const chunk of frame(parts)) this.#host.sender.sendChunk(this, chunk);
    this.#isFull = this.unsent !== undefined;
    return !this.#isFull;
  }

  #maySend(): boolean {
    if ((this.unsent?.size ?? 0) > this.#host.limits.unreadBytesMax)
      this.cancel({ code: STATUS.resourceExhausted, message: 'the client is not reading its responses' });
    return !this.isOver;
  }

  reply(message: Uint8Array): void {
    if (this.isOver) return;
    if (this.#mustDrop(message.length)) {
      this.end(REPLY_DROPPED);
      return;
    }
    this.#finish(STATUS.ok);
    this.#host.sender.reply(this, message);
  }

  replyLarge(reply: LargeReply): void {
    const { sender } = this.#host;
    if (this.isOver || this.#mustDrop(reply.heldBytes)) {
      reply.release();
      this.end(REPLY_DROPPED);
      return;
    }
    const sink: ChunkSink<Uint8Array> = {
      isReady: () => sender.acceptsChunk(this),
      write: (chunk) => sender.sendChunk(this, chunk),
      end: () => {
        this.#pump = undefined;
        this.end();
      },
      fail: (error) => {
        if (error instanceof ListExpiredError) this.cancel({ code: STATUS.aborted, message: error.message });
        else this.fail(error);
      },
    };
    sender.heldBytes += reply.heldBytes;
    this.#pump = new ChunkPump(framedChunks(reply.parts), sink, () => {
      sender.heldBytes -= reply.heldBytes;
      reply.release();
    });
  }

  end(status: GrpcStatus = OK): void {
    if (this.isOver) return;
    this.#finish(status.code);
    this.#pump?.stop();
    // A status cannot follow a partial message.
    if (this.#pump !== undefined && this.hasHead) this.#host.resetCall(this, ERROR.cancel);
    else this.#host.sender.end(this, status);
  }

  fail(error: unknown): void {
    this.#host.reportFailure(error, this.path);
    this.#run(() => this.cancel(INTERNAL_ERROR));
  }

  /**
   * Cancels the call on behalf of the client or the connection, rather than the method. If no status is given, the
   * client is not notified.
   */
  cancel(status?: GrpcStatus): void {
    if (this.isOver) return;
    if (status === undefined) this.#finish(STATUS.cancelled);
    else this.end(status);
    this.#pump?.stop();
    if (this.#isStarted) this.#run(() => this.onCancel?.());
  }

  /** Enforces the deadline and the timeouts. */
  tick(now: number): void {
    const { limits, windows } = this.#host;
    // A client that is blocked by flow control cannot send, so do not let it time out.
    if (windows.isWaiting(this)) this.#receivedAt = now;
    if (this.#isStalled()) return this.#host.resetCall(this, ERROR.cancel);
    if (this.isOver) return;
    if (now >= this.deadline) {
      // Reset the stream if the client has unread messages, because a status cannot follow a partial message.
      if (this.unsent !== undefined) this.#host.resetCall(this, ERROR.cancel);
      else this.cancel({ code: STATUS.deadlineExceeded, message: 'context deadline exceeded' });
    } else if (this.#isAwaitingInput() && now - this.#receivedAt >= limits.bodyMs) {
      this.cancel({ code: STATUS.deadlineExceeded, message: 'the rest of the request did not arrive' });
    }
  }

  onSent(): void {
    this.#host.closeCall(this);
  }

  onDrained(): void {
    this.#pump?.resume();
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#run(() => this.onWritable?.());
  }

  #finish(code: number): void {
    this.isOver = true;
    this.#method.tally?.finish(code, this.openedAt);
  }

  /** Runs one of the method's handlers. An exception must not reach the connection, which other calls share. */
  #run(handler: () => void): void {
    try {
      handler();
    } catch (error) {
      this.fail(error);
    }
  }

  /**
   * Whether the client has stopped reading this call for too long. A stream may pause indefinitely, unless the
   * connection needs its memory.
   */
  #isStalled(): boolean {
    const { sender, limits } = this.#host;
    const stalledMs = sender.stalledMs(this);
    if (sender.isCongested && stalledMs >= limits.congestedMs) return true;
    return (this.isOver || this.#pump !== undefined) && stalledMs >= limits.unreadMs;
  }

  /** Returns whether the connection has no memory left for a reply that is already in memory. */
  #mustDrop(bytes: number): boolean {
    const { sender, limits } = this.#host;
    return bytes > SMALL_REPLY_BYTES && sender.unsentBytes + sender.heldBytes > limits.unreadBytesMax;
  }

  /** Whether a message is partially received, or a unary request has not arrived yet. */
  #isAwaitingInput(): boolean {
    if (this.isInputClosed || this.#isPaused) return false;
    return this.#method.kind === 'unary' || (this.#reader?.unread ?? 0) > 0;
  }

  /**
   * Returns whether the frame contains a complete unary request and nothing else, which is by far the most common case.
   */
  #isWhole(bytes: Buffer, from: number, to: number): boolean {
    const length = to - from - PREFIX_BYTES;
    if (this.#method.kind !== 'unary' || length < 0 || length > this.#host.limits.requestBytes) return false;
    return bytes[from] === 0 && bytes.readUInt32BE(from + 1) === length;
  }

  #start(request: Uint8Array): void {
    this.#isStarted = true;
    const method = this.#method;
    // `#run` would allocate a closure for every call.
    try {
      if (method.kind === 'unary') method.handle(this, request);
    } catch (error) {
      this.fail(error);
    }
  }

  #deliver(): void {
    const reader = this.#reader;
    while (reader !== undefined && !this.#isPaused && !this.isOver) {
      const message = reader.next();
      if (message === undefined) break;
      this.#host.windows.release(this);
      if (this.#method.kind === 'stream') this.#run(() => this.onMessage?.(message));
      else if (this.#request === undefined) this.#request = message;
      else return this.#refuse('received more than one message for a unary method');
    }
    if (this.isOver) return;
    if (reader?.problem !== undefined) return this.cancel(reader.problem);
    reader?.keep();
    if (this.#isPaused) return;
    if (!this.isInputClosed) this.#host.windows.refill(this, reader?.missing ?? 0);
    else if ((reader?.unread ?? 0) > 0) this.#refuse('the last message is truncated');
    else this.#finishInput();
  }

  #finishInput(): void {
    this.#host.windows.release(this);
    if (this.#isEndReported) return;
    this.#isEndReported = true;
    if (this.#method.kind === 'stream') this.#run(() => this.onEnd?.());
    else if (this.#request === undefined) this.#refuse('received no message for a unary method');
    else this.#start(this.#request);
  }

  #refuse(message: string): void {
    this.cancel({ code: STATUS.internal, message });
  }
}
