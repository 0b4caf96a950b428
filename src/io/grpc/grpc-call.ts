/** What a service sees of gRPC: its methods by path, and a call. */
import type { Peer } from '../../model/access.ts';
import type { Metadata } from './metadata.ts';
import type { GrpcStatus } from './status.ts';

/**
 * One call. Messages are bytes without their prefix. One that comes from a client may be a part of a larger piece of memory:
 * copy what you keep. One that is sent must not be changed afterwards.
 */
export interface GrpcCall {
  /** `/etcdserverpb.KV/Put` */
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  /** On the clock of `performance.now()`; Infinity when the client has set none. */
  readonly deadline: number;
  /** It was ended, cancelled, or its connection is gone. All that is sent afterwards is dropped, so nobody needs to ask first. */
  readonly isOver: boolean;

  /** The next message of the client. Not used for unary methods. */
  onMessage: ((message: Uint8Array) => void) | undefined;
  /** The client sends nothing more. Not used for unary methods. */
  onEnd: (() => void) | undefined;
  /** The call is over before `end` or `reply`: cancelled by the client, past its deadline, or its connection is gone. */
  onCancel: (() => void) | undefined;
  /** After `send` has answered false: all messages have left. */
  onWritable: (() => void) | undefined;

  /** Holds back `onMessage` and `onEnd`, and after 64 KiB the client. */
  pause(): void;
  resume(): void;

  /**
   * False when the client reads more slowly than this: wait for `onWritable`, or the messages pile up here. `front`: the first few bytes of the message,
   * where the rest is the same for many.
   */
  send(message: Uint8Array, front?: Uint8Array): boolean;
  /** Sends the only message and ends the call well. */
  reply(message: Uint8Array): void;
  /** Ends the call after all that was sent; without a status, well. */
  end(status?: GrpcStatus): void;
  /** Reports an unexpected error, ends the call with INTERNAL, and calls `onCancel`. Never throws. */
  fail(error: unknown): void;
}

/**
 * A unary method is called when its request is complete: exactly one message, and the end of the client's stream. It may send several messages.
 * A stream method is called with the first headers, and sets the handlers of the call before it returns.
 * An error that a method or a handler of its call throws fails that call only. The method passes errors of its own callbacks and promises to `fail`.
 */
export type GrpcMethod =
  | { readonly kind: 'unary'; readonly handle: (call: GrpcCall, request: Uint8Array) => void }
  | { readonly kind: 'stream'; readonly open: (call: GrpcCall) => void };

/** By path: `/package.Service/Method`. */
export type GrpcMethods = ReadonlyMap<string, GrpcMethod>;
