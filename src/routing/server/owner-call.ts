/**
 * A gRPC call that is forwarded to the owner of its shard. Messages are passed through as bytes in both directions,
 * with backpressure.
 */
import { type Metadata, Metadata as GrpcMetadata, status as Status, type StatusObject } from '@grpc/grpc-js';
import { type ClientHttp2Session, type ClientHttp2Stream, constants, type IncomingHttpHeaders } from 'node:http2';
import { errorMessage } from '../../model/text/error-text.ts';
import { FrameReader, encodeGrpcFrame } from './grpc-frames.ts';
import type { StreamActivity } from './owner-session.ts';

export interface OwnerCallEvents {
  metadata(metadata: Metadata): void;
  /** Receives a message. Call `taken` when the next message can be accepted. */
  message(bytes: Buffer, taken: () => void): void;
  /** Reports the outcome, which is the last event of the call. */
  ended(end: OwnerCallEnd): void;
  /** Called when the stream is closed. `how` is `reset` if this side has reset it. */
  closed?(how: 'closed' | 'reset'): void;
}

export interface OwnerCallEnd {
  readonly status: StatusObject;
  /**
   * How the call ended.
   *
   * - `responded`: the owner responded.
   * - `unsent`: HTTP/2 guarantees that the owner has not processed the call.
   * - `broken`: the outcome is unknown.
   */
  readonly how: 'responded' | 'unsent' | 'broken';
  /** Whether the status arrived without any preceding metadata. */
  readonly isBare: boolean;
}

export interface OwnerCallRequest {
  readonly path: string;
  readonly authority: string;
  readonly scheme: 'http' | 'https';
  readonly metadata: Metadata;
  /** The remaining time in milliseconds, or undefined if there is no deadline. */
  readonly timeoutMs: number | undefined;
  readonly messageBytesMax: number;
  /** Returns whether a GOAWAY has excluded a stream. */
  readonly isRefused?: (streamId: number) => boolean;
  readonly isResponseStream?: boolean;
  readonly onStream?: (stream: ClientHttp2Stream, activity: StreamActivity) => void;
}

/** The HTTP/2 and gRPC headers that are not forwarded as metadata. */
const TRANSPORT_HEADERS: readonly string[] = [
  'content-type',
  'grpc-encoding',
  'grpc-accept-encoding',
  'grpc-status',
  'grpc-message',
  'content-length',
];
/** The `grpc-timeout` header allows at most eight digits. */
const TIMEOUT_DIGITS_MAX = 99_999_999;

export class OwnerCall {
  readonly #stream: ClientHttp2Stream;
  readonly #events: OwnerCallEvents;
  readonly #activity: StreamActivity;
  readonly #frames: FrameReader;
  #hasMetadata = false;
  #hasBody = false;
  #isOver = false;
  #isReset = false;
  /** The number of messages that the caller has not accepted yet. */
  #pendingMessages = 0;
  #trailers: IncomingHttpHeaders | undefined;

  constructor(session: ClientHttp2Session, request: OwnerCallRequest, events: OwnerCallEvents) {
    this.#events = events;
    this.#frames = new FrameReader(request.messageBytesMax);
    this.#stream = session.request(buildHeaders(request), { endStream: false });
    this.#activity = { isResponseStream: request.isResponseStream === true, bytesSent: 0, bytesReceived: 0 };
    request.onStream?.(this.#stream, this.#activity);
    this.#stream.on('response', (headers) => this.#onHeaders(headers));
    this.#stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    this.#stream.on('trailers', (headers) => {
      this.#trailers = headers;
      this.#endIfComplete();
    });
    this.#stream.on('end', () => {
      this.#hasBody = true;
      this.#endIfComplete();
    });
    // A `close` event follows, and the reason is handled there.
    this.#stream.on('error', () => undefined);
    this.#stream.on('close', () => {
      // Also check the reset code, because Node.js resets a stream itself if a response exceeds its limits.
      events.closed?.(this.#isReset || this.#stream.rstCode !== constants.NGHTTP2_NO_ERROR ? 'reset' : 'closed');
      this.#onClose(session, request);
    });
  }

  /** Calls `sent` when the next message can be sent. */
  send(message: Uint8Array, sent?: () => void): void {
    if (this.#stream.destroyed || this.#stream.writableEnded) return;
    this.#activity.bytesSent += message.length;
    if (this.#stream.write(encodeGrpcFrame(message))) sent?.();
    else if (sent !== undefined) this.#stream.once('drain', sent);
  }

  halfClose(): void {
    if (!this.#stream.destroyed) this.#stream.end();
  }

  /** Cancels the call without emitting `ended`. */
  cancel(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#reset();
  }

  #reset(): void {
    this.#isReset ||= !this.#stream.closed;
    this.#stream.close(constants.NGHTTP2_CANCEL);
    // A stream with unread data would never be closed.
    this.#stream.resume();
  }

  #onHeaders(headers: IncomingHttpHeaders & { readonly ':status'?: number | undefined }): void {
    const httpStatus = headers[':status'] ?? 0;
    if (headers['grpc-status'] !== undefined) {
      this.#trailers = headers;
      return;
    }
    if (httpStatus !== 200) {
      this.#end({ status: statusOfHttp(httpStatus), how: 'responded', isBare: true });
      return;
    }
    this.#hasMetadata = true;
    if (!this.#isOver) this.#events.metadata(toMetadata(headers));
  }

  #onData(chunk: Buffer): void {
    this.#activity.bytesReceived += chunk.length;
    if (this.#isOver) return;
    let messages: Buffer[];
    try {
      messages = this.#frames.push(chunk);
    } catch (error) {
      const details = errorMessage(error);
      this.#end({
        status: createStatus(Status.RESOURCE_EXHAUSTED, details),
        how: 'responded',
        isBare: !this.#hasMetadata,
      });
      return;
    }
    this.#pendingMessages += messages.length;
    if (messages.length > 0) this.#stream.pause();
    for (const message of messages) {
      this.#events.message(message, () => {
        this.#pendingMessages -= 1;
        if (this.#pendingMessages === 0) this.#stream.resume();
      });
    }
  }

  /** Ends the call once both the body and the trailers are complete, which can happen in either order. */
  #endIfComplete(): void {
    const trailers = this.#trailers;
    if (trailers === undefined || !this.#hasBody || this.#isOver) return;
    if (this.#frames.hasPartialMessage) {
      const details = 'the response ended in the middle of a message';
      this.#end({ status: createStatus(Status.INTERNAL, details), how: 'responded', isBare: !this.#hasMetadata });
      return;
    }
    this.#end({ status: statusOfTrailers(trailers), how: 'responded', isBare: !this.#hasMetadata });
  }

  #onClose(session: ClientHttp2Session, { isRefused }: OwnerCallRequest): void {
    if (this.#isOver) return;
    // When the connection is lost, Node.js reports the stream as canceled.
    const code = session.destroyed ? constants.NGHTTP2_INTERNAL_ERROR : this.#stream.rstCode;
    // The call was either never sent or refused before processing (RFC 9113 8.7).
    const { id, rstCode } = this.#stream;
    const isUnsent = id === undefined || rstCode === constants.NGHTTP2_REFUSED_STREAM || isRefused?.(id) === true;
    const how = isUnsent ? 'unsent' : code === constants.NGHTTP2_CANCEL ? 'responded' : 'broken';
    this.#end({ status: statusOfReset(code ?? constants.NGHTTP2_INTERNAL_ERROR), how, isBare: !this.#hasMetadata });
  }

  #end(end: OwnerCallEnd): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#events.ended(end);
    // A stream that both sides have ended closes automatically. Avoid resetting it, because resets count against the
    // connection's reset budget.
    const isEnded = this.#hasBody && this.#stream.writableEnded;
    if (!isEnded && !this.#stream.destroyed) this.#reset();
  }
}

function buildHeaders(request: OwnerCallRequest): Record<string, string | number | string[]> {
  const timeout = request.timeoutMs === undefined ? {} : { 'grpc-timeout': timeoutText(request.timeoutMs) };
  const metadata = trimmed(request.metadata).toHttp2Headers() as Record<string, string[]>;
  // Drop `content-length`, because it changes when a message is decompressed, and `http2-settings`, because Node.js
  // refuses to send it.
  const { 'content-length': _length, 'http2-settings': _settings, ...forwarded } = metadata;
  // Copy this key separately, because `toHttp2Headers` drops it.
  const lost = request.metadata.get('__proto__').map((value) => String(value).trim());
  return {
    ...forwarded,
    ...(lost.length > 0 && { ['__proto__']: lost }),
    ...timeout,
    ':method': 'POST',
    ':scheme': request.scheme,
    ':authority': request.authority,
    ':path': request.path,
    te: 'trailers',
    'content-type': 'application/grpc',
    // Messages are forwarded unchanged, and the caller may not support compression.
    'grpc-accept-encoding': 'identity',
  };
}

function timeoutText(ms: number): string {
  const whole = Math.max(1, Math.ceil(ms));
  if (whole <= TIMEOUT_DIGITS_MAX) return `${whole}m`;
  return `${Math.min(TIMEOUT_DIGITS_MAX, Math.ceil(whole / 1_000))}S`;
}

function toMetadata(headers: IncomingHttpHeaders): Metadata {
  const metadata = GrpcMetadata.fromHttp2Headers(headers);
  for (const name of TRANSPORT_HEADERS) metadata.remove(name);
  return trimmed(metadata);
}

/**
 * Trims metadata values. Node.js joins repeated headers with `, `, so the value ends in a space if the last header is
 * empty, and HTTP/2 drops or rejects such a header.
 */
function trimmed(metadata: Metadata): Metadata {
  for (const [name, [value, ...others]] of Object.entries(metadata.toJSON()))
    if (typeof value === 'string' && others.length === 0 && value !== value.trim()) metadata.set(name, value.trim());
  return metadata;
}

function statusOfTrailers(trailers: IncomingHttpHeaders): StatusObject {
  const code = Number(trailers['grpc-status']);
  const text = String(trailers['grpc-message'] ?? '');
  return {
    code: Number.isInteger(code) ? code : Status.UNKNOWN,
    details: percentDecoded(text),
    metadata: toMetadata(trailers),
  };
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch (error) {
    // The sender did not percent-encode the text, so use it unchanged.
    if (error instanceof URIError) return text;
    throw error;
  }
}

/** Returns the status for a non-gRPC response (gRPC's "HTTP to gRPC status code mapping"). */
function statusOfHttp(code: number): StatusObject {
  const codes: Readonly<Record<number, Status>> = {
    400: Status.INTERNAL,
    401: Status.UNAUTHENTICATED,
    403: Status.PERMISSION_DENIED,
    404: Status.UNIMPLEMENTED,
    429: Status.UNAVAILABLE,
    502: Status.UNAVAILABLE,
    503: Status.UNAVAILABLE,
    504: Status.UNAVAILABLE,
  };
  return createStatus(codes[code] ?? Status.UNKNOWN, `the owner responded with HTTP status ${code}`);
}

/** Returns the status for a stream that was reset (gRPC over HTTP/2, "Errors"). A lost connection is UNAVAILABLE. */
function statusOfReset(code: number): StatusObject {
  switch (code) {
    case constants.NGHTTP2_CANCEL:
      return createStatus(Status.CANCELLED, 'the owner cancelled the call');
    case constants.NGHTTP2_ENHANCE_YOUR_CALM:
      return createStatus(Status.RESOURCE_EXHAUSTED, 'the owner is limiting the call rate');
    case constants.NGHTTP2_INADEQUATE_SECURITY:
      return createStatus(Status.PERMISSION_DENIED, 'the owner requires stronger transport security');
    default:
      return createStatus(Status.UNAVAILABLE, 'the connection to the owner was lost; the call may have taken effect');
  }
}

function createStatus(code: Status, details: string): StatusObject {
  return { code, details, metadata: new GrpcMetadata() };
}
