/**
 * The interface that recipes use to access an etcd-compatible store. `NodeStore` and `EtcdStore` are the transports,
 * and tests use an in-memory one. `QueuedStore` and `LaneWriter` wrap a transport.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type {
  KeyValue,
  KvResult,
  LeaseId,
  Revision,
  StoreCompare,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../../model/kv/kv.ts';
import type { WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { StoreRefusedError } from '../errors.ts';

/**
 * Calls fail over to another endpoint when one does not respond. After `limitMs` without progress, or 10 seconds by
 * default, they reject with an `UnreachableError`. If the store rejects a request, the error is a `StoreRefusedError`.
 * A request that gets no response may be executed more than once.
 */
export interface Store {
  /** Reads keys. The result includes every write that was acknowledged earlier. */
  read(query: StoreQuery, limitMs?: number, caller?: Caller): Promise<ReadResult>;
  txn(transaction: StoreTransaction, limitMs?: number, options?: TxnOptions): Promise<TxnResult>;
  /** Resolves with the granted TTL in seconds. */
  grant(lease: LeaseId, ttlSeconds: number, limitMs: number): Promise<number>;
  /** Resolves with the lease's new TTL in seconds, or 0 if there is no such lease. */
  renew(lease: LeaseId, limitMs: number): Promise<number>;
  revoke(lease: LeaseId, limitMs: number): Promise<void>;
  /** Returns the keys that are attached to the lease. */
  keysOf(lease: LeaseId): Promise<readonly Uint8Array[]>;
  /**
   * Starts a watch and returns a function that cancels it. Any outcome other than `events` ends the watch. The listener
   * learns of an outage only once the store responds again.
   */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void, options?: WatchOptions): () => void;
  /** Reports for how long the store has not responded to any request, if it keeps track of that. */
  silence(): Silence | undefined;
  /** The store calls this when it moves to a restored or recreated cluster. */
  onReplaced?: () => void;
  close(): void;
}

export interface TxnOptions {
  /** Whether the transaction takes the same route as those around it, so that they arrive in order. */
  readonly isPipelined: boolean;
}

export interface WatchOptions {
  /** Called about every 10 seconds during an outage. */
  readonly onOutage?: ((error: unknown) => void) | undefined;
  /**
   * Makes a busy client watch at the leader, because a follower learns of changes later. Such a watch also ends with
   * `reconnected` when the client finds or leaves a leader.
   */
  readonly prefersLeader?: boolean;
  /** Sends the read that starts or resumes the watch when it is its turn. Default: it is sent at once. */
  readonly inTurn?: InTurn;
}

export type InTurn = <T>(send: (limitMs: number) => Promise<T>, caller?: Caller) => Promise<T>;

/** A caller that may stop waiting. Its requests are then dropped, unless they have already been sent. */
export interface Caller {
  isOver(): boolean;
  /** Returns the error with which a dropped request rejects. */
  giveUp(): unknown;
}

/** A store that has not responded for this long is unreachable. */
export const UNREACHABLE_AFTER_MS = 10_000;

/** Revoking uses a shorter timeout, so that it does not delay shutdown. */
export const REVOKE_MS = 2_000;

export const AT_ONCE: InTurn = (send) => send(UNREACHABLE_AFTER_MS);

export interface Silence {
  readonly ms: number;
  /** Why the latest attempt failed, if one has failed since the last response. */
  readonly reason: string | undefined;
}

/**
 * `reconnected` means that the connection was lost and the store is responding again. The store may have been restored
 * in the meantime, so earlier revisions cannot be trusted.
 */
export type StoreWatchOutcome = WatchOutcome | { readonly kind: 'reconnected' };

export interface ReadResult {
  /** The store's revision at the time of the read. */
  readonly revision: Revision;
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the range, regardless of the limit. */
  readonly count: number;
}

export interface TxnResult {
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly results: readonly KvResult[];
  /**
   * Whether the request was retried after an attempt that got no response. If so, the result may reflect changes made
   * by that attempt.
   */
  readonly isRepeated: boolean;
}

/**
 * Returns true if a read failed because the requested revision is unavailable: either it was compacted, or the store
 * was restored to an earlier revision.
 */
export function isMissingRevision(error: unknown): boolean {
  return error instanceof StoreRefusedError && /required revision (has been compacted|is a future)/.test(error.message);
}

export function isNoSpace(error: unknown): boolean {
  return error instanceof StoreRefusedError && /database space exceeded/.test(error.message);
}

export function isLeaseNotFound(error: unknown): boolean {
  return error instanceof StoreRefusedError && /requested lease not found/.test(error.message);
}

/** Returns the size of the operations' keys and values. */
export function requestBytes(operations: readonly StoreOperation[]): number {
  let bytes = 0;
  for (const one of operations)
    if (one.kind === 'txn') bytes += requestBytes(one.success) + requestBytes(one.failure);
    else bytes += one.key.length + (one.kind === 'put' ? one.value.length : 0);
  return bytes;
}

/** Returns the size of the keys and values that were read. */
export function responseBytes(results: readonly KvResult[]): number {
  let bytes = 0;
  for (const one of results)
    if (one.kind === 'txn') bytes += responseBytes(one.results);
    else if (one.kind === 'range') bytes += entryBytes(one.kvs);
  return bytes;
}

export function entryBytes(kvs: readonly KeyValue[]): number {
  return kvs.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0);
}

/** Returns the key of the first operation, or an empty string if there is none. */
export function firstKey([first]: readonly StoreOperation[]): string {
  if (first === undefined) return '';
  return first.kind === 'txn' ? firstKey(first.success) : decodeText(first.key);
}

// Helpers for building requests.

type Key = string | Uint8Array;

/** Encodes text into the shared buffer pool, which is several times faster than allocating memory for each key. */
export function encodeText(text: string): Uint8Array {
  return Buffer.from(text);
}

export function decodeText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

function encodeKey(key: Key): Uint8Array {
  return typeof key === 'string' ? encodeText(key) : key;
}

/** Builds a query for one key, or for all keys that start with a prefix. */
export function reading(keys: string | { readonly prefix: string }, more: Partial<StoreQuery> = {}): StoreQuery {
  const key = encodeText(typeof keys === 'string' ? keys : keys.prefix);
  const rangeEnd = typeof keys === 'string' ? EMPTY_BYTES : endOfPrefix(keys.prefix);
  return { key, rangeEnd, limit: 0, keysOnly: false, countOnly: false, ...more };
}

/** A prefix starts with the namespace, so it is never empty, and UTF-8 has no byte that would overflow. */
function endOfPrefix(prefix: string): Uint8Array {
  const end = encodeText(prefix);
  end[end.length - 1] = (end[end.length - 1] as number) + 1;
  return end;
}

export function getting(key: Key): StoreOperation {
  return { kind: 'range', key: encodeKey(key), rangeEnd: EMPTY_BYTES, limit: 0, keysOnly: false, countOnly: false };
}

export function counting(prefix: string): StoreOperation {
  const key = encodeText(prefix);
  return { kind: 'range', key, rangeEnd: endOfPrefix(prefix), limit: 0, keysOnly: false, countOnly: true };
}

/** Returns the first key that a read in a transaction has found. */
export function firstIn(result: KvResult | undefined): KeyValue | undefined {
  return result?.kind === 'range' ? result.kvs[0] : undefined;
}

export function putting(key: Key, value: Uint8Array, lease?: LeaseId): StoreOperation {
  if (lease === undefined) return { kind: 'put', key: encodeKey(key), value, prevKv: false };
  return { kind: 'put', key: encodeKey(key), value, prevKv: false, lease };
}

export function deleting(key: Key): StoreOperation {
  return { kind: 'delete', key: encodeKey(key), rangeEnd: EMPTY_BYTES, prevKv: false };
}

export function deletingAll(prefix: string): StoreOperation {
  return { kind: 'delete', key: encodeText(prefix), rangeEnd: endOfPrefix(prefix), prevKv: false };
}

/**
 * Builds a comparison that succeeds if the key was last modified at this revision. 0 means that the key must not exist.
 */
export function unchanged(key: Key, modRevision: Revision): StoreCompare {
  return { key: encodeKey(key), relation: 'equal', target: 'modRevision', operand: modRevision };
}

/**
 * Builds a comparison that succeeds if the key was created at this revision and has not been deleted since. 0 means
 * that the key must not exist.
 */
export function created(key: Key, createRevision: Revision): StoreCompare {
  return { key: encodeKey(key), relation: 'equal', target: 'createRevision', operand: createRevision };
}
