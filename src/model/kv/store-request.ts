/** The requests to the key-value store, and the responses. `kv.ts` defines the operations and results. */
import type { AlarmChange } from './alarm.ts';
import type { AuthChange, AuthView } from '../security/auth.ts';
import type {
  KeyRange,
  KvConsistency,
  KvEvent,
  KvRefusal,
  KvReply,
  KvRequest,
  KvResult,
  KvStateRefusal,
  LeaseId,
  PinnedLists,
  Revision,
  StoreOperation,
} from './kv.ts';

export type StoreRequest =
  | KvRequest
  /**
   * A store operation. Read-only operations are served without a log entry. Only read-only operations can be `stale`,
   * in which case this node's own state is returned. With `mayRegress`, which is meant for diagnostics, that state may
   * be older than one that the node has already returned.
   */
  | {
      readonly kind: 'store';
      readonly operation: StoreOperation;
      readonly consistency: KvConsistency;
      readonly mayRegress?: true;
    }
  | { readonly kind: 'compact'; readonly revision: Revision }
  /** Grants a lease. If `id` is `NO_LEASE`, the node chooses the ID. */
  | { readonly kind: 'grantLease'; readonly id: LeaseId; readonly ttlSeconds: number }
  | { readonly kind: 'revokeLease'; readonly id: LeaseId }
  /** Resets the lease to its full TTL. */
  | { readonly kind: 'renewLease'; readonly id: LeaseId }
  | { readonly kind: 'readLease'; readonly id: LeaseId; readonly withKeys: boolean }
  | { readonly kind: 'listLeases' }
  /** Computes a checksum of this node's keys up to a revision. 0 means the latest revision. */
  | { readonly kind: 'hash'; readonly revision: Revision }
  | { readonly kind: 'changeAlarm'; readonly change: AlarmChange }
  | { readonly kind: 'changeAuth'; readonly change: AuthChange }
  /** Reads the authentication state, including every change that was acknowledged earlier. */
  | { readonly kind: 'readAuth' };

export type StoreResult =
  | KvResult
  /** The result of `compact`, `revokeLease`, `changeAlarm` and `changeAuth`. */
  | { readonly kind: 'done' }
  /**
   * The result of granting, renewing or reading a lease. `ttlSeconds` is the granted TTL, which may be longer than
   * requested. `remainingSeconds` is -1 if there is no such lease.
   */
  | {
      readonly kind: 'lease';
      readonly id: LeaseId;
      readonly ttlSeconds: number;
      readonly remainingSeconds: number;
      readonly keys: readonly Uint8Array[];
    }
  | { readonly kind: 'leases'; readonly ids: readonly LeaseId[] }
  | { readonly kind: 'hash'; readonly hash: number; readonly compacted: Revision }
  | { readonly kind: 'auth'; readonly auth: AuthView };

export type StoreResponse =
  /** `revision` is the store's revision after the write, or at the time of the read. */
  | { readonly kind: 'done'; readonly revision: Revision; readonly result: StoreResult; readonly lists?: PinnedLists }
  /**
   * Nothing has changed. For `INVALID` and `NO_SPACE`, the reason is one of the messages in `wire/kv/store-errors.ts`
   * or `auth-errors.ts`.
   */
  | { readonly kind: 'refused'; readonly code: StoreRefusal; readonly reason: string }
  /**
   * The request may have taken effect, or may still do so. If `isCommitted` is set, it has taken effect, and only its
   * result is unknown.
   */
  | { readonly kind: 'unknown'; readonly reason: string; readonly isCommitted?: true };

export type StoreRefusal = KvRefusal | Exclude<KvStateRefusal, 'REPLY_GONE'>;

/** Converts the state machine's reply, whose form is fixed because sessions cache it in the replicated state. */
export function responseFrom(reply: KvReply): StoreResponse {
  if (reply.kind === 'refused' && reply.code === 'REPLY_GONE')
    return { kind: 'unknown', reason: reply.reason, isCommitted: true };
  return reply as StoreResponse;
}

export function isKvResult(result: StoreResult): result is KvResult {
  const { kind } = result;
  return kind === 'put' || kind === 'txn' || kind === 'range' || kind === 'delete' || kind === 'session';
}

export interface WatchRequest extends KeyRange {
  /** The first revision to report, which may be in the future. 0 means the next revision. */
  readonly startRevision: Revision;
  readonly prevKv: boolean;
  /** The kinds of events to omit. */
  readonly without?: readonly KvEvent['kind'][];
}

export type WatchOutcome =
  /**
   * A batch of events that brings the watch up to date as of `revision`. Events with the same revision are never split
   * across batches.
   */
  | { readonly kind: 'events'; readonly revision: Revision; readonly events: readonly KvEvent[] }
  /**
   * The watch was canceled because the next event that it needs may have been compacted. It can be restarted from
   * `compacted`.
   */
  | { readonly kind: 'compacted'; readonly compacted: Revision }
  /** The watch was canceled because the node stopped or left its cluster. */
  | { readonly kind: 'ended'; readonly reason: string };
