/** What clients of etcd ask of the key-value store, and what they are answered. `kv.ts` has the operations and results. */
import type { AuthChange, AuthView } from './auth.ts';
import type { KeyRange, KvConsistency, KvEvent, KvRefusal, KvResult, LeaseId, Revision, StoreOperation } from './kv.ts';

export type StoreRequest =
  /** What only reads is answered without an entry in the log. `stale` is for these alone: the present state of this node, at once. */
  | { readonly kind: 'store'; readonly operation: StoreOperation; readonly consistency: KvConsistency }
  | { readonly kind: 'compact'; readonly revision: Revision }
  /** The node chooses the ID for `NO_LEASE`. */
  | { readonly kind: 'grantLease'; readonly id: LeaseId; readonly ttlSeconds: number }
  | { readonly kind: 'revokeLease'; readonly id: LeaseId }
  /** The lease has its whole time again. */
  | { readonly kind: 'renewLease'; readonly id: LeaseId }
  | { readonly kind: 'readLease'; readonly id: LeaseId; readonly withKeys: boolean }
  | { readonly kind: 'listLeases' }
  /** A checksum of all keys up to a revision, 0 for the newest, as this node has them. */
  | { readonly kind: 'hash'; readonly revision: Revision }
  | { readonly kind: 'changeAuth'; readonly change: AuthChange }
  /** Includes every change that was answered before. */
  | { readonly kind: 'readAuth' };

export type StoreResult =
  | KvResult
  /** To `compact`, `revokeLease` and `changeAuth`. */
  | { readonly kind: 'done' }
  /** To the other requests for one lease. `ttlSeconds`: as granted, which may be more than was asked for. `remainingSeconds`: -1 if there is no such lease. */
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

export type StoreAnswer =
  /** `revision`: of the store after the write, or at the read. */
  | { readonly kind: 'done'; readonly revision: Revision; readonly result: StoreResult }
  /** Nothing has changed. For INVALID and NO_SPACE the reason is one of the texts in `wire/kv/store-errors.ts` or `auth-errors.ts`. */
  | { readonly kind: 'refused'; readonly code: StoreRefusal; readonly reason: string }
  /** It may have taken effect, or may still do so. With `isCommitted` it has taken effect, and only its result is unknown. */
  | { readonly kind: 'unknown'; readonly reason: string; readonly isCommitted?: true };

export type StoreRefusal =
  | KvRefusal
  | 'INVALID'
  | 'NO_SPACE'
  /** A member of the cluster runs a version that cannot read such requests in the log. The reason names it. */
  | 'OLD_MEMBER';

export interface WatchRequest extends KeyRange {
  /** The first revision of which it is told, which may lie in the future; 0: the next one. */
  readonly startRevision: Revision;
  readonly prevKv: boolean;
  /** Kinds of events that are left out. */
  readonly without?: readonly KvEvent['kind'][];
}

export type WatchOutcome =
  /** The watch has all events up to `revision` now. Those of one revision are never in two parts. */
  | { readonly kind: 'events'; readonly revision: Revision; readonly events: readonly KvEvent[] }
  /** The watch has ended: the next event that it needs may be compacted. It can begin again at `compacted`. */
  | { readonly kind: 'compacted'; readonly compacted: Revision }
  /** The watch has ended with the node, or because this node has left its cluster. */
  | { readonly kind: 'ended'; readonly reason: string };
