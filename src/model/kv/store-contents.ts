/** The contents of a key-value store, in a form that is independent of how etcd or funknode stores them. */
import type { AuthRole, AuthUser } from '../security/auth.ts';
import type { KeyValue, Lease, Revision } from './kv.ts';

export type StoreChange =
  ({ readonly kind: 'put' } & KeyValue) | ({ readonly kind: 'delete' } & Pick<KeyValue, 'key' | 'modRevision'>);

export interface StoreContents {
  readonly revision: Revision;
  /** Reads below this revision are rejected. */
  readonly compacted: Revision;
  /** The current keys and their retained history, ordered by revision. It can be iterated only once. */
  readonly changes: Iterable<StoreChange>;
  readonly leases: readonly Lease[];
  readonly users: readonly Omit<AuthUser, 'since'>[];
  readonly roles: readonly AuthRole[];
  readonly isAuthEnabled: boolean;
}

/** What a store contains after it was converted from or to an etcd snapshot. */
export interface StoreSummary {
  /** The current revision. */
  readonly revision: Revision;
  /** The oldest revision that can be read. */
  readonly compacted: Revision;
  /** The number of keys. */
  readonly keys: number;
  /** The size of the keys and values in bytes, as counted toward the quota. */
  readonly bytes: number;
  /** The number of leases. */
  readonly leases: number;
  /** The number of users. */
  readonly users: number;
  /** The number of roles. */
  readonly roles: number;
  /** Whether clients must authenticate. */
  readonly isAuthEnabled: boolean;
}
