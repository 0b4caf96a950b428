/** Sends a single call or watch request to a single etcd member, without retries. */
import { type Call, type Client, type ClientDuplexStream, Metadata } from '@grpc/grpc-js';
import { METHODS, type Messages, type Methods } from '../../gen/etcd-messages.ts';
import type { KvEvent } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import { readRangeResponse, readTxnResponse, readWatchResponse } from '../../wire/etcd/kv-responses.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../wire/etcd/message-codec.ts';
import { openStream } from '../grpc-stream.ts';
import { classifyError, type EtcdFailure, NO_LEADER } from './etcd-failures.ts';
import { toKvEvent, watchRequest } from './etcd-messages.ts';

export type EtcdPath = keyof Methods;
export type RequestFor<Path extends EtcdPath> = MessageInit<Messages[Methods[Path]['request']]>;
export type ResponseFor<Path extends EtcdPath> = Messages[Methods[Path]['response']];
export type CallResult<Path extends EtcdPath> =
  { readonly kind: 'response'; readonly response: ResponseFor<Path> } | EtcdFailure;

export const RPC = {
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  watch: '/etcdserverpb.Watch/Watch',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseKeepAlive: '/etcdserverpb.Lease/LeaseKeepAlive',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  leaseTimeToLive: '/etcdserverpb.Lease/LeaseTimeToLive',
  authenticate: '/etcdserverpb.Auth/Authenticate',
} as const;

const DECODERS: { readonly [Path in EtcdPath]?: (bytes: Buffer) => ResponseFor<Path> } = {
  [RPC.range]: (bytes) => readRangeResponse(bytes),
  [RPC.txn]: (bytes) => readTxnResponse(bytes),
  [RPC.watch]: readWatchResponse,
};

export interface CallOptions {
  /** The deadline, in milliseconds since the Unix epoch, or Infinity if the caller cancels the call itself. */
  readonly deadline: number;
  /** The authentication token, if the user has logged in. */
  readonly token?: string | undefined;
  /** If true, a member that has no leader fails the call. */
  readonly requiresLeader?: boolean;
}

/** Sends one request. `onEnd` is called exactly once, even if the returned call is canceled. */
export function callEtcd<Path extends EtcdPath>(
  client: Client,
  path: Path,
  request: RequestFor<Path>,
  { deadline, token, requiresLeader = false }: CallOptions,
  onEnd: (result: CallResult<Path>) => void,
): Call {
  const { encode, decode } = clientCodecFor(path);
  const metadata = createMetadata(token, requiresLeader);
  if (METHODS[path].streams === '')
    return client.makeUnaryRequest(path, encode, decode, request, metadata, { deadline }, (error, response) =>
      onEnd(error !== null || response === undefined ? classifyError(error) : { kind: 'response', response }),
    );
  // Each lease renewal gets its own stream, so that it never waits behind an earlier one.
  let isOver = false;
  const stream = openStream(
    (options) => client.makeBidiStreamRequest(path, encode, decode, metadata, { ...options, deadline }),
    () => isOver,
  );
  const end = (result: CallResult<Path>): void => {
    if (isOver) return;
    isOver = true;
    onEnd(result);
    stream.cancel();
  };
  stream.on('data', (response: ResponseFor<Path>) => end({ kind: 'response', response }));
  onStreamEnd(stream, end);
  stream.write(request);
  return stream;
}

export type WatchEnd =
  /** The history before `revision` has been compacted. */
  | { readonly kind: 'compacted'; readonly revision: number }
  /** etcd rejected or canceled the watch. The reason may be empty. */
  | { readonly kind: 'refused'; readonly reason: string }
  /** The member or the connection failed. A new watch can continue after the last reported revision. */
  | { readonly kind: 'interrupted'; readonly failure: EtcdFailure };

export interface WatchOptions {
  readonly token?: string | undefined;
  /**
   * If true, the member cancels the watch when it has no leader, for example because it is partitioned from the others.
   */
  readonly requiresLeader?: boolean;
  /** Called when the member confirms that it has created the watch. */
  readonly onAccepted?: () => void;
  /** Called with each batch of events. `revision` is the revision of the newest event. */
  readonly onEvents: (events: readonly KvEvent[], revision: number) => void;
  /** Called at most once, when the watch terminates. No events are delivered afterward. */
  readonly onEnd: (end: WatchEnd) => void;
}

/**
 * Starts a watch on a dedicated stream. Returns a function that cancels the watch, after which no callbacks are called.
 */
export function watchEtcd(
  client: Client,
  request: WatchRequest,
  { token, requiresLeader = false, onAccepted, onEvents, onEnd }: WatchOptions,
): () => void {
  const { encode, decode } = clientCodecFor(RPC.watch);
  const metadata = createMetadata(token, requiresLeader);
  let isOver = false;
  const stream = openStream(
    (options) => client.makeBidiStreamRequest(RPC.watch, encode, decode, metadata, options),
    () => isOver,
  );
  const cancel = (): void => {
    isOver = true;
    stream.cancel();
  };
  const end = (how: WatchEnd): void => {
    if (isOver) return;
    cancel();
    onEnd(how);
  };
  stream.on('data', ({ created, canceled, compactRevision, cancelReason, events }: ResponseFor<typeof RPC.watch>) => {
    if (isOver) return;
    if (canceled) return end(classifyCancellation(compactRevision, cancelReason));
    if (created) onAccepted?.();
    if (events.length > 0)
      onEvents(
        events.map(toKvEvent),
        events.reduce((newest, { kv }) => Math.max(newest, kv?.modRevision ?? 0), 0),
      );
  });
  onStreamEnd(stream, (failure) =>
    end(failure.isRefused ? { kind: 'refused', reason: failure.reason } : { kind: 'interrupted', failure }),
  );
  stream.write({ createRequest: watchRequest(request) });
  return cancel;
}

function classifyCancellation(compactRevision: number, reason: string): WatchEnd {
  if (compactRevision > 0) return { kind: 'compacted', revision: compactRevision };
  if (NO_LEADER.test(reason)) return { kind: 'interrupted', failure: { kind: 'failed', reason, isRefused: false } };
  return { kind: 'refused', reason };
}

/**
 * Calls the listener when the stream terminates. A failed stream emits one or more errors and then `end`, so the
 * listener must ignore all calls but the first.
 */
function onStreamEnd<Request, Response>(
  stream: ClientDuplexStream<Request, Response>,
  listener: (failure: EtcdFailure) => void,
): void {
  stream.on('error', (error) => listener(classifyError(error)));
  stream.on('end', () => listener(classifyError(null)));
}

export interface MethodCodec<Path extends EtcdPath> {
  readonly encode: (request: RequestFor<Path>) => Buffer;
  readonly decode: (bytes: Buffer) => ResponseFor<Path>;
}

export function codecFor<Path extends EtcdPath>(path: Path): MethodCodec<Path> {
  const { request, response } = METHODS[path];
  return {
    encode: (message) => {
      const bytes = encodeMessage(request, message as never);
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    },
    decode: (bytes) => decodeMessage(response, bytes) as ResponseFor<Path>,
  };
}

function clientCodecFor<Path extends EtcdPath>(path: Path): MethodCodec<Path> {
  const { encode, decode } = codecFor(path);
  return { encode, decode: DECODERS[path] ?? decode };
}

function createMetadata(token: string | undefined, requiresLeader: boolean): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('token', token);
  if (requiresLeader) metadata.set('hasleader', 'true');
  return metadata;
}
