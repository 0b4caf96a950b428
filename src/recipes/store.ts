/** What the recipes ask of a store with etcd's API. Tests have one in memory. */
import { EMPTY_BYTES, utf8 } from '../base/bytes.ts';
import { rangeOf } from '../api/kv/kv-arguments.ts';
import type {
  KeyValue,
  KvResult,
  LeaseId,
  Revision,
  StoreCompare,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../model/kv.ts';
import type { WatchOutcome, WatchRequest } from '../model/store-request.ts';
import { StoreRefusedError } from './errors.ts';

/**
 * Calls go to another endpoint when one does not answer, for `limitMs` or 10 seconds; then they reject with an UnreachableError. A refusal is a StoreRefusedError.
 * An unanswered request may be executed more than once.
 */
export interface Store {
  /** Sees every write that was answered before. */
  read(query: StoreQuery, limitMs?: number): Promise<ReadAnswer>;
  txn(transaction: StoreTransaction, limitMs?: number): Promise<TxnAnswer>;
  /** Resolves with the seconds that were granted. A lease that exists already is renewed. */
  grant(lease: LeaseId, ttlSeconds: number): Promise<number>;
  /** Resolves with its seconds from now; 0: there is no such lease. */
  renew(lease: LeaseId, limitMs: number): Promise<number>;
  revoke(lease: LeaseId): Promise<void>;
  /** The keys that hang on the lease. */
  keysOf(lease: LeaseId): Promise<readonly Uint8Array[]>;
  /** Every outcome but `events` is the last one. An outage is silent until the store answers again. Returns the function that ends the watch. */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): () => void;
  close(): void;
}

/** `reconnected`: the connection was lost and the store answers again. It may have been restored meanwhile, so revisions from before prove nothing. */
export type StoreWatchOutcome = WatchOutcome | { readonly kind: 'reconnected' };

export interface ReadAnswer {
  /** Of the store at the read. */
  readonly revision: Revision;
  readonly kvs: readonly KeyValue[];
}

export interface TxnAnswer {
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly results: readonly KvResult[];
  /** There was an earlier attempt without an answer: what is seen may be its own effect. */
  readonly isRepeated: boolean;
}

/** The revision of a read is not in the store: it was compacted, or the store was restored to an earlier one. */
export function isMissingRevision(error: unknown): boolean {
  return error instanceof StoreRefusedError && /required revision (has been compacted|is a future)/.test(error.message);
}

// Parts of requests.

/** One key, or all that begin with a prefix. */
export function reading(keys: string | { readonly prefix: string }, more: Partial<StoreQuery> = {}): StoreQuery {
  return { ...rangeOf(keys), limit: 0, keysOnly: false, countOnly: false, ...more };
}

export function putting(key: string, value: Uint8Array, lease?: LeaseId): StoreOperation {
  return { kind: 'put', key: utf8(key), value, prevKv: false, ...(lease !== undefined && { lease }) };
}

export function deleting(key: string): StoreOperation {
  return { kind: 'delete', key: utf8(key), rangeEnd: EMPTY_BYTES, prevKv: false };
}

/** The key was last written at this revision; 0: it does not exist. */
export function unchanged(key: string, modRevision: Revision): StoreCompare {
  return { key: utf8(key), relation: 'equal', target: 'modRevision', operand: modRevision };
}

/** The key was created at this revision and not deleted since; 0: it does not exist. */
export function created(key: string, createRevision: Revision): StoreCompare {
  return { key: utf8(key), relation: 'equal', target: 'createRevision', operand: createRevision };
}
