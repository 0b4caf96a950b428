/**
 * An HTTP/2 connection that carries gRPC calls, independent of its socket. It consumes bytes through `receive`, writes
 * frames to `sender.output`, and invokes the methods. A client that violates the protocol or exceeds a limit receives
 * GOAWAY with the reason.
 */
import { InFlightMap } from '../../base/in-flight-map.ts';
import type { Peer } from '../../model/security/access.ts';
import { Http2Call, type CallHost } from './call.ts';
import type { GrpcMethods } from './grpc-call.ts';
import { FrameReader, type FrameSink } from './http2/frame-reader.ts';
import {
  DEFAULT_WINDOW,
  ERROR,
  FLAG,
  FRAME,
  FRAME_HEADER_BYTES,
  Http2Fault,
  matchesPreface,
  PREFACE,
  protocolError,
  SETTING,
  STREAM_ID_MAX,
  unpadded,
  WINDOW_MAX,
  writeFrameHeader,
} from './http2/protocol.ts';
import { type GrpcLimits, RateLimit } from './limits.ts';
import { ReceiveWindows } from './receive-windows.ts';
import { OVERSIZED_HEAD, type RequestHead } from './request-head.ts';
import { RequestHeads } from './request-heads.ts';
import { Sender } from './sender.ts';
import { type GrpcStatus, STATUS } from './status.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';

export interface ConnectionOptions {
  readonly methods: GrpcMethods;
  readonly limits: GrpcLimits;
  readonly peer: Peer;
  /** Called when the output buffer becomes non-empty. */
  readonly onOutput: () => void;
  /** Called when the client violates the protocol or exceeds a limit. */
  readonly onFault?: (() => void) | undefined;
  readonly reportFailure: ReportFailure;
  readonly now: number;
}

/** An incomplete header block. Only CONTINUATION frames may follow. */
interface OpenBlock {
  readonly id: number;
  readonly isEnd: boolean;
  readonly since: number;
  readonly pieces: Buffer[];
  size: number;
}

/**
 * The time between the first and the final GOAWAY if the client does not acknowledge the ping that is sent between
 * them.
 */
const FINAL_GOAWAY_MS = 1_000;
const PING_BYTES = 8;
/**
 * A call that is canceled within this time, and before any response, counts as a rapid reset. Other cancellations are
 * not treated as a flood: clients time out, and Go's `KeepAliveOnce` cancels its stream after the first response.
 */
const RAPID_RESET_MS = 500;
/** Calls that have waited for longer than this are refused with a status that clients may retry. */
const WAITED_MS_MAX = 5_000;
const EXPIRED: GrpcStatus = { code: STATUS.deadlineExceeded, message: 'context deadline exceeded' };
const OVERLOADED: GrpcStatus = { code: STATUS.resourceExhausted, message: 'etcdserver: too many requests' };

export class Connection implements CallHost, FrameSink {
  readonly limits: GrpcLimits;
  readonly peer: Peer;
  readonly sender: Sender;
  readonly windows: ReceiveWindows;
  readonly reportFailure: ReportFailure;
  /**
   * Whether the connection has stopped reading and processing. The socket is closed once the output has been written.
   */
  isClosed = false;
  /** How long the bytes that are being received have waited for the time budget. */
  inputWaitedMs = 0;
  /** The deadline for the next call to {@link tick}. */
  nextTick: number;

  readonly #methods: GrpcMethods;
  readonly #onFault: (() => void) | undefined;
  readonly #frames: FrameReader;
  readonly #heads: RequestHeads;
  readonly #calls: InFlightMap<number, Http2Call> = new InFlightMap();
  readonly #longLived: Set<number> = new Set();
  /** The advertised limit on concurrent calls. It never falls, because the client may already have used it. */
  #callsMax: number;
  readonly #resets: RateLimit;
  readonly #emptyFrames: RateLimit;
  readonly #openedAt: number;
  #prefaceLeft: number = PREFACE.length;
  #hasSettings = false;
  #block: OpenBlock | undefined = undefined;
  /** The highest stream ID that the client has used. */
  #lastId = 0;
  /** The stream ID in the last GOAWAY frame, which a later one must not exceed (RFC 9113 6.8). */
  #goawayId: number = STREAM_ID_MAX;
  #idleSince: number;
  /** The number of recently closed calls. A client's cancellation can cross the end of each of them. */
  #closedCalls = 0;
  /** The time at which the first of the two GOAWAY frames was sent, or Infinity once the second has been sent. */
  #leavingSince: number | undefined = undefined;

  constructor({ methods, limits, peer, onOutput, onFault, reportFailure, now }: ConnectionOptions) {
    this.reportFailure = reportFailure;
    this.limits = limits;
    this.#callsMax = limits.calls;
    this.peer = peer;
    this.#methods = methods;
    this.#onFault = onFault;
    this.sender = new Sender(onOutput, limits.unreadBytes);
    this.sender.now = now;
    this.windows = new ReceiveWindows(limits, (id, bytes) => this.#writeNumbers(FRAME.windowUpdate, id, bytes));
    this.#frames = new FrameReader(this);
    this.#heads = new RequestHeads(limits.headerBytes);
    this.#resets = new RateLimit(limits.resets);
    this.#emptyFrames = new RateLimit(limits.emptyFrames);
    this.#openedAt = now;
    this.#idleSince = now;
    this.nextTick = now + limits.tickMs;
    this.#writeSettings();
    this.windows.openConnection();
  }

  get callCount(): number {
    return this.#calls.size;
  }

  receive(bytes: Buffer, now: number): void {
    this.sender.now = now;
    this.#guard(() => {
      const rest = this.#prefaceLeft === 0 ? bytes : this.#readPreface(bytes);
      if (rest.length > 0) this.#frames.read(rest);
      if (this.sender.tinyFrames > 0) this.#countEmpty(this.sender.tinyFrames);
      this.sender.tinyFrames = 0;
    });
  }

  /** Enforces deadlines and timeouts. */
  tick(now: number): void {
    this.sender.now = now;
    this.nextTick = now + this.limits.tickMs;
    this.#guard(() => {
      const { headersMs, idleMs } = this.limits;
      const since = this.#hasSettings ? this.#block?.since : this.#openedAt;
      if (since !== undefined && now - since >= headersMs)
        throw new Http2Fault(ERROR.enhanceYourCalm, 'headers did not arrive in time');
      for (const call of this.#calls.values()) {
        call.tick(now);
        if (!call.isOver) this.nextTick = Math.min(this.nextTick, call.deadline);
      }
      if (this.#leavingSince !== undefined && now - this.#leavingSince >= FINAL_GOAWAY_MS) this.#finishLeaving();
      if (this.#calls.size === 0 && now - this.#idleSince >= idleMs) this.leave(now);
      this.sender.output.release();
    });
  }

  /** Resumes sending when the socket's buffer has more space. */
  onWritten(socketBytes: number): void {
    this.sender.socketBytes = socketBytes;
    this.sender.pump();
  }

  /**
   * Starts a graceful shutdown. The connection accepts the calls that the client sent before it received GOAWAY,
   * finishes all calls, and then closes.
   */
  leave(now: number): void {
    if (this.isClosed || this.#leavingSince !== undefined) return;
    this.#leavingSince = now;
    this.#writeGoaway(STREAM_ID_MAX, ERROR.none, 'leaving');
    this.#writePing(0, Buffer.alloc(PING_BYTES));
  }

  /** Cancels all calls. Omit the status if the connection is gone, in which case nothing is sent. */
  cancelCalls(status?: GrpcStatus): void {
    for (const call of this.#calls.values()) {
      if (status === undefined) this.sender.forget(call);
      call.cancel(status);
    }
    if (status !== undefined) return;
    this.#calls.clear();
    this.isClosed = true;
  }

  onFrame(type: number, flags: number, id: number, bytes: Buffer, from: number, to: number): void {
    if (this.isClosed) return;
    if (!this.#hasSettings && (type !== FRAME.settings || (flags & FLAG.ack) !== 0))
      throw protocolError('the first frame is not SETTINGS');
    if (this.#block !== undefined && (type !== FRAME.continuation || id !== this.#block.id))
      throw protocolError('expected a CONTINUATION frame for the open header block');
    switch (type) {
      case FRAME.data:
        return this.#onData(flags, id, bytes, from, to);
      case FRAME.headers:
        return this.#onHeaders(flags, id, bytes, from, to);
      case FRAME.continuation:
        return this.#onContinuation(flags, bytes.subarray(from, to));
      case FRAME.rstStream:
        return this.#onReset(id, to - from);
      case FRAME.windowUpdate:
        return this.#onWindowUpdate(id, bytes, from, to);
      case FRAME.settings:
        return this.#onSettings(flags, id, bytes, from, to);
      case FRAME.ping:
        return this.#onPing(flags, id, bytes.subarray(from, to));
      case FRAME.pushPromise:
        throw protocolError('a client must not send PUSH_PROMISE');
      case FRAME.goaway:
        if (id !== 0) throw protocolError('GOAWAY with a nonzero stream id');
        if (to - from < 8) throw new Http2Fault(ERROR.frameSize, 'invalid GOAWAY frame size');
        return;
      case FRAME.priority:
        if (id === 0) throw protocolError('PRIORITY with stream id 0');
        if (to - from !== 5) throw new Http2Fault(ERROR.frameSize, 'invalid PRIORITY frame size');
        return this.#countEmpty(1);
      default:
        return this.#countEmpty(1);
    }
  }

  closeCall(call: Http2Call): void {
    this.#forget(call);
    if (this.#closedCalls < this.#callsMax) this.#closedCalls += 1;
    if (!call.isInputClosed) this.#writeNumbers(FRAME.rstStream, call.id, ERROR.none);
  }

  resetCall(call: Http2Call, errorCode: number): void {
    this.#writeNumbers(FRAME.rstStream, call.id, errorCode);
    this.#forget(call);
    call.cancel();
  }

  #forget(call: Http2Call): void {
    this.#calls.delete(call.id);
    this.#longLived.delete(call.id);
    this.sender.forget(call);
    this.windows.release(call);
    if (this.#calls.size === 0) this.#idleSince = this.sender.now;
    if (this.#leavingSince === Number.POSITIVE_INFINITY) this.#finishLeaving();
  }

  #guard(act: () => void): void {
    if (this.isClosed) return;
    try {
      act();
    } catch (error) {
      if (!(error instanceof Http2Fault)) throw error;
      this.#writeGoaway(this.#lastId, error.errorCode, error.message);
      this.cancelCalls();
      this.#onFault?.();
    }
  }

  #readPreface(bytes: Buffer): Buffer {
    const size = Math.min(bytes.length, this.#prefaceLeft);
    if (!matchesPreface(bytes, PREFACE.length - this.#prefaceLeft)) throw protocolError('missing HTTP/2 preface');
    this.#prefaceLeft -= size;
    return bytes.subarray(size);
  }

  #onHeaders(flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (id % 2 === 0) throw protocolError('client stream ids must be odd');
    let [from, to] = unpadded(flags, bytes, start, end);
    if ((flags & FLAG.priority) !== 0) from += 5;
    if (from > to) throw protocolError('HEADERS frame is too short');
    const isEnd = (flags & FLAG.endStream) !== 0;
    if ((flags & FLAG.endHeaders) !== 0) this.#onBlock(id, isEnd, bytes, from, to);
    else
      this.#block = {
        id,
        isEnd,
        since: this.sender.now,
        pieces: [Buffer.from(bytes.subarray(from, to))],
        size: to - from,
      };
  }

  #onContinuation(flags: number, more: Buffer): void {
    const open = this.#block;
    if (open === undefined) throw protocolError('unexpected CONTINUATION frame');
    this.#countEmpty(1);
    if (more.length > 0) open.pieces.push(Buffer.from(more));
    open.size += more.length;
    if (open.size > this.limits.headerBlockBytes)
      throw new Http2Fault(ERROR.enhanceYourCalm, 'the header block is too large');
    if ((flags & FLAG.endHeaders) === 0) return;
    this.#block = undefined;
    this.#onBlock(open.id, open.isEnd, Buffer.concat(open.pieces), 0, open.size);
  }

  #onBlock(id: number, isEnd: boolean, bytes: Buffer, from: number, to: number): void {
    if (id > this.#lastId) {
      this.#lastId = id;
      this.#open(id, isEnd, this.#heads.read(bytes, from, to));
      return;
    }
    this.#heads.skip(bytes, from, to);
    const call = this.#calls.get(id);
    if (call === undefined) return;
    if (isEnd || call.isInputClosed) call.receiveEnd();
    else this.resetCall(call, ERROR.protocol);
  }

  #open(id: number, isEnd: boolean, head: RequestHead | undefined): void {
    if (head === undefined) return this.#refuse(id, ERROR.protocol);
    const isLeaving = this.#leavingSince === Number.POSITIVE_INFINITY;
    if (isLeaving || this.#calls.size >= this.#callsMax) return this.#refuse(id, ERROR.refusedStream);
    if (head === OVERSIZED_HEAD) this.#countReset();
    const method = this.#methods.get(head.path);
    const refusal = head.refusal ?? this.#refusalAfterWait(head, method?.isLongLived === true);
    if (head.httpStatus !== 200 || refusal !== undefined || method === undefined) {
      if (head.httpStatus !== 200) this.sender.headers.writeHttpStatus(id, head.httpStatus);
      else this.sender.headers.writeTrailersOnly(id, refusal ?? this.#unknownMethod(head.path));
      if (!isEnd) this.#writeNumbers(FRAME.rstStream, id, ERROR.none);
      return;
    }
    const call = new Http2Call(this, head, method, { id, window: DEFAULT_WINDOW });
    this.#calls.set(id, call);
    if (method.isLongLived === true) this.#addLongLived(id);
    if (call.deadline < this.nextTick) this.nextTick = call.deadline;
    call.start(isEnd);
  }

  #refusalAfterWait({ timeoutMs }: RequestHead, isLongLived: boolean): GrpcStatus | undefined {
    if (this.inputWaitedMs > timeoutMs) return EXPIRED;
    // etcd's Go client does not open a watch again after this status.
    return this.inputWaitedMs > WAITED_MS_MAX && !isLongLived ? OVERLOADED : undefined;
  }

  /** Raises the limit in steps, so that at least half of `limits.calls` remains for short calls. */
  #addLongLived(id: number): void {
    const { calls, longLivedCalls } = this.limits;
    const wanted = calls + Math.min(this.#longLived.add(id).size, longLivedCalls);
    if (wanted - this.#callsMax < calls / 2) return;
    this.#callsMax = wanted;
    this.#writeSettings();
  }

  /** Returns the status for an unknown method, with the same messages as etcd's gRPC library. */
  #unknownMethod(path: string): GrpcStatus {
    const [, service, name] = /^\/(.+)\/([^/]*)$/.exec(path) ?? [];
    const isKnown = [...this.#methods.keys()].some((known) => known.startsWith(`/${service}/`));
    let message = isKnown ? `unknown method ${name} for service ${service}` : `unknown service ${service}`;
    if (service === undefined) message = `malformed method name: "${path}"`;
    return { code: STATUS.unimplemented, message };
  }

  #refuse(id: number, errorCode: number): void {
    this.#countReset();
    this.#writeNumbers(FRAME.rstStream, id, errorCode);
  }

  /** Even IDs belong to the server, which opens no streams. */
  #isNeverOpened(id: number): boolean {
    return id > this.#lastId || id % 2 === 0;
  }

  #onData(flags: number, id: number, bytes: Buffer, start: number, end: number): void {
    if (this.#isNeverOpened(id)) throw protocolError('DATA for a stream that is not open');
    const size = end - start;
    this.windows.receive(size);
    const [from, to] = unpadded(flags, bytes, start, end);
    const isEnd = (flags & FLAG.endStream) !== 0;
    if (from === to && !isEnd) this.#countEmpty(1);
    this.#calls.get(id)?.receive(bytes, from, to, size, isEnd);
  }

  #onReset(id: number, size: number): void {
    if (size !== 4) throw new Http2Fault(ERROR.frameSize, 'invalid RST_STREAM frame size');
    if (this.#isNeverOpened(id)) throw protocolError('RST_STREAM for a stream that is not open');
    const call = this.#calls.get(id);
    if (call === undefined) {
      if (this.#closedCalls > 0) this.#closedCalls -= 1;
      else this.#countEmpty(1);
      return;
    }
    if (!call.hasHead && this.sender.now - call.openedAt < RAPID_RESET_MS) this.#countReset();
    this.#forget(call);
    call.cancel();
  }

  #onWindowUpdate(id: number, bytes: Buffer, from: number, to: number): void {
    if (to - from !== 4) throw new Http2Fault(ERROR.frameSize, 'invalid WINDOW_UPDATE frame size');
    if (id !== 0 && this.#isNeverOpened(id)) throw protocolError('WINDOW_UPDATE for a stream that is not open');
    const more = bytes.readUInt32BE(from) & WINDOW_MAX;
    const call = this.#calls.get(id);
    if (id === 0) {
      if (more === 0) throw protocolError('WINDOW_UPDATE with an increment of 0');
      this.sender.openWindow(more);
    } else if (call !== undefined) {
      if (more === 0) this.resetCall(call, ERROR.protocol);
      else if (!this.sender.openCallWindow(call, more)) this.resetCall(call, ERROR.flowControl);
    }
  }

  #onSettings(flags: number, id: number, bytes: Buffer, from: number, to: number): void {
    const isAck = (flags & FLAG.ack) !== 0;
    if (id !== 0) throw protocolError('SETTINGS with a nonzero stream id');
    if (isAck && to > from) throw new Http2Fault(ERROR.frameSize, 'invalid SETTINGS frame size');
    this.#hasSettings = true;
    if (isAck) return;
    this.#countEmpty(1);
    this.sender.acceptSettings(bytes.subarray(from, to), [...this.#calls.values()]);
  }

  #onPing(flags: number, id: number, payload: Buffer): void {
    if (id !== 0) throw protocolError('PING with a nonzero stream id');
    if (payload.length !== PING_BYTES) throw new Http2Fault(ERROR.frameSize, 'invalid PING frame size');
    if ((flags & FLAG.ack) === 0) {
      if (!this.sender.hasSent) this.#countEmpty(1);
      this.sender.hasSent = false;
      this.#writePing(FLAG.ack, payload);
    } else if (this.#leavingSince !== undefined) this.#finishLeaving();
  }

  /**
   * Sends the final GOAWAY, once the client knows that the connection is closing. The client can retry any later calls
   * elsewhere.
   */
  #finishLeaving(): void {
    if (this.#leavingSince !== Number.POSITIVE_INFINITY) this.#writeGoaway(this.#lastId, ERROR.none, 'leaving');
    this.#leavingSince = Number.POSITIVE_INFINITY;
    if (this.#calls.size === 0) this.isClosed = true;
  }

  #countEmpty(count: number): void {
    if (!this.#emptyFrames.take(count, this.sender.now))
      throw new Http2Fault(ERROR.enhanceYourCalm, 'too many empty frames');
  }

  #countReset(): void {
    if (!this.#resets.take(1, this.sender.now)) throw new Http2Fault(ERROR.enhanceYourCalm, 'too many cancelled calls');
  }

  #writeSettings(): void {
    const payload = Buffer.alloc(12);
    payload.writeUInt16BE(SETTING.maxConcurrentStreams, 0);
    payload.writeUInt32BE(this.#callsMax, 2);
    payload.writeUInt16BE(SETTING.maxHeaderListSize, 6);
    payload.writeUInt32BE(this.limits.headerBytes, 8);
    this.#write(FRAME.settings, 0, 0, payload);
  }

  #writeGoaway(lastId: number, errorCode: number, text: string): void {
    const numbers = Buffer.alloc(8);
    this.#goawayId = Math.min(this.#goawayId, lastId);
    numbers.writeUInt32BE(this.#goawayId, 0);
    numbers.writeUInt32BE(errorCode, 4);
    this.#write(FRAME.goaway, 0, 0, Buffer.concat([numbers, Buffer.from(text, 'latin1')]));
  }

  #writePing(flags: number, payload: Buffer): void {
    this.#write(FRAME.ping, flags, 0, payload);
  }

  /** Writes a frame whose payload is a single number, which is either WINDOW_UPDATE or RST_STREAM. */
  #writeNumbers(type: number, id: number, value: number): void {
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32BE(value, 0);
    this.#write(type, 0, id, payload);
  }

  #write(type: number, flags: number, id: number, payload: Buffer): void {
    const { output } = this.sender;
    const at = output.reserve(FRAME_HEADER_BYTES + payload.length);
    writeFrameHeader(output.bytes, at, { type, flags, id, length: payload.length });
    payload.copy(output.bytes, at + FRAME_HEADER_BYTES);
  }
}
