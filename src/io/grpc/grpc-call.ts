/** The gRPC interfaces that services use. They describe a call and the map from paths to methods. */
import type { Peer } from '../../model/security/access.ts';
import type { MessagePart } from '../../wire/etcd/message-parts.ts';
import type { LargeReply } from './large-reply.ts';
import type { CallTally } from './call-tally.ts';
import type { Metadata } from './metadata.ts';
import type { GrpcStatus } from './status.ts';

/**
 * A single gRPC call. Messages are byte arrays without the length prefix. A message from the client may be a view into
 * a larger buffer, so copy any data that you keep. Do not modify a message after sending it.
 */
export interface GrpcCall {
  /** The method's path, such as `/etcdserverpb.KV/Put`. */
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  /** The deadline on the `performance.now()` clock, or Infinity if the client has not set one. */
  readonly deadline: number;
  /**
   * Whether the call has ended, been canceled, or lost its connection. Anything sent afterward is dropped, so there is
   * no need to check before sending.
   */
  readonly isOver: boolean;

  /** Called with each message from the client. It is not used for unary methods. */
  onMessage: ((message: Uint8Array) => void) | undefined;
  /** Called when the client has finished sending. It is not used for unary methods. */
  onEnd: (() => void) | undefined;
  /**
   * Called if the call terminates before `end` or `reply`, because the client canceled it, its deadline passed, or its
   * connection was lost.
   */
  onCancel: (() => void) | undefined;
  /** Called after `send` has returned false, once all queued messages have been sent. */
  onWritable: (() => void) | undefined;

  /** Suspends `onMessage` and `onEnd`. After 64 KiB, flow control also blocks the client. */
  pause(): void;
  resume(): void;

  /**
   * Sends a message. Returns false if the client is not keeping up. In that case, wait for `onWritable`, or messages
   * will accumulate in memory. `front` holds the first few bytes of the message when the rest is shared by many calls.
   */
  send(message: Uint8Array, front?: Uint8Array): boolean;
  /** Like `send`, for a large message that has already been encoded in chunks. */
  sendParts(parts: readonly MessagePart[]): boolean;
  /** Sends a single response message and ends the call successfully. */
  reply(message: Uint8Array): void;
  /** Like `reply`, but encodes the message in slices, and only as fast as the client reads it. */
  replyLarge(reply: LargeReply): void;
  /** Ends the call once all queued messages have been sent. The default status is OK. */
  end(status?: GrpcStatus): void;
  /** Reports an unexpected error, ends the call with INTERNAL, and calls `onCancel`. Never throws. */
  fail(error: unknown): void;
}

/**
 * A unary method is called once its request is complete, which means exactly one message followed by the end of the
 * client's stream. It may send several messages.
 *
 * A streaming method is called when the headers arrive, and sets the call's handlers before it returns.
 *
 * If a method or one of its call's handlers throws, only that call fails. A method must pass errors from its own
 * callbacks and promises to `fail`.
 */
export type GrpcMethod = (
  | { readonly kind: 'unary'; readonly handle: (call: GrpcCall, request: Uint8Array) => void }
  | { readonly kind: 'stream'; readonly open: (call: GrpcCall) => void }
) & {
  /** Counts the method's calls, if they are exported as metrics. */
  readonly tally?: CallTally;
  /** Whether calls can stay open indefinitely. They are limited separately, so that they do not block other calls. */
  readonly isLongLived?: boolean;
};

/** The methods, keyed by paths of the form `/package.Service/Method`. */
export type GrpcMethods = ReadonlyMap<string, GrpcMethod>;
