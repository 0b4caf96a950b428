/** Types that describe a node's callers and the permissions that their requests require. */
import type { Identity } from './identity.ts';
import type { KeyPermission } from './auth.ts';
import type { NodeId } from './ids.ts';
import type { KeyRange } from './kv.ts';
import type { Removal } from './removal.ts';

/** The remote end of a connection. */
export interface Peer {
  /** The peer's address, as `host:port`. */
  readonly address: string;
  /** The identity in the peer's certificate, or undefined if it has none. */
  readonly identity: Identity | undefined;
  /** Set if the certificate belongs to a removed node, in which case it is not accepted. */
  readonly removed?: Removal;
  /** Set if the certificate is this node's own. */
  readonly isOwn?: true;
  /**
   * Set if the certificate was a node's when the peer was identified. It returns the reason if that is no longer the
   * case, so that a removal applies to open connections and streams at once.
   */
  readonly lostAccess?: () => string | undefined;
}

/** A peer, together with the credentials that it sent with a request. */
export interface Caller extends Peer {
  /** The value that the caller sent as `authorization` or `token`. It has not been verified yet. */
  readonly token: string | undefined;
}

/** The management permissions. Each one includes the ones listed before it. None of them grants access to keys. */
export type ManagementRight = 'read' | 'operate' | 'admin';

/**
 * The roles that grant the management permissions. Like any other role, they can also have key permissions. The `root`
 * role can be granted to any user without being created first.
 */
export const MANAGEMENT_ROLES: Readonly<Record<ManagementRight, string>> = {
  read: 'funknode-read',
  operate: 'funknode-operate',
  admin: 'root',
};

export type AccessRequirement =
  /** The caller may be any user or node in the cluster. */
  | { readonly kind: 'known' }
  | { readonly kind: 'manage'; readonly right: ManagementRight }
  | { readonly kind: 'readKeys' | 'writeKeys'; readonly range: KeyRange };

/** The authenticated user or node behind a caller, and its permissions. */
export interface Principal {
  readonly user: string | undefined;
  readonly node: NodeId | undefined;
  /** The authentication method. */
  readonly shown: 'certificate' | 'token' | 'password' | 'none';
  /** The time at which the credential expires, in Unix milliseconds. */
  readonly endsAt: number | undefined;
  readonly rights: readonly ManagementRight[];
  readonly roles: readonly string[];
  readonly permissions: readonly KeyPermission[];
}

export interface Refusal {
  /**
   * The kind of rejection:
   *
   * - `unknown`: The caller has no valid certificate, token or password.
   * - `forbidden`: The caller is authenticated, but lacks permission.
   * - `unready`: The node has just started, and does not know yet whether the cluster has users.
   */
  readonly kind: 'unknown' | 'forbidden' | 'unready';
  /** A message that identifies the caller and the missing credential or permission. */
  readonly reason: string;
  /** Set if the caller presented a credential, but this node has not loaded the current users to check it against. */
  readonly isUnverifiable?: true;
}
