/** Types that describe a node's callers and the permissions that their requests require. */
import type { Identity } from './identity.ts';
import type { KeyPermission } from './auth.ts';
import type { NodeId } from '../ids.ts';
import type { KeyRange } from '../kv/kv.ts';
import type { Removal } from '../cluster/removal.ts';

/** The remote end of a connection. */
export interface Peer {
  /** The peer's address, as `host:port`. */
  readonly address: string;
  /** The identity in the peer's certificate, or undefined if it has none. */
  readonly identity: Identity | undefined;
  /** Set if the operator has opened the port to the network, as with `--listen-client-urls`. */
  readonly isOnOpenPort?: true;
  /** Set if the certificate belongs to a removed node, in which case it is not accepted. */
  readonly removed?: Removal;
  /** Set if the certificate is not valid according to this node's clock, in which case it is not accepted. */
  readonly untimely?: 'is not valid yet' | 'has expired';
  /** Set if the certificate is this node's own. */
  readonly isOwn?: true;
  /** Set if the certificate is another node's, and no leader has confirmed this node's list of removed nodes yet. */
  readonly mayBeRemoved?: true;
  /**
   * Set if the certificate can be a node's. It returns the reason if `identity` is no longer valid, so that a removal
   * applies to open connections and waiting calls at once.
   */
  readonly lostAccess?: () => string | undefined;
}

/** A peer, together with the credentials that it sent with a request. */
export interface Caller extends Peer {
  /** The value that the caller sent as `authorization` or `token`. It has not been verified yet. */
  readonly token: string | undefined;
  /** Set if `identity` is the user for whom another node has forwarded the call. */
  readonly isForwarded?: true;
}

/** The management permissions. Each one includes the ones listed before it. None of them grants access to keys. */
export type ManagementPermission = 'read' | 'operate' | 'admin';

/**
 * The roles that grant the management permissions. Like any other role, they can also have key permissions. The `root`
 * role can be granted to any user without being created first.
 */
export const MANAGEMENT_ROLES: Readonly<Record<ManagementPermission, string>> = {
  read: 'funknode-read',
  operate: 'funknode-operate',
  admin: 'root',
};

export type AccessRequirement =
  /**
   * The caller may be any user or node in the cluster. `isStatus` marks a request that reveals no more than the `read`
   * permission does, which protected mode therefore allows.
   */
  | { readonly kind: 'known'; readonly isStatus?: true }
  | { readonly kind: 'manage'; readonly permission: ManagementPermission }
  | { readonly kind: 'readKeys' | 'writeKeys'; readonly range: KeyRange };

/** Returns true if protected mode allows the request from any address. It refuses all others. */
export function isPublic(need: AccessRequirement): boolean {
  return need.kind === 'manage' ? need.permission === 'read' : need.kind === 'known' && need.isStatus === true;
}

/** The authenticated user or node behind a caller, and its permissions. */
export interface Principal {
  readonly user: string | undefined;
  readonly node: NodeId | undefined;
  /** The authentication method. */
  readonly shown: 'certificate' | 'token' | 'password' | 'none';
  /** The time at which the credential expires, in Unix milliseconds. */
  readonly endsAt: number | undefined;
  readonly rights: readonly ManagementPermission[];
  readonly roles: readonly string[];
  readonly permissions: readonly KeyPermission[];
}

/** The reason for an anonymous caller. A certificate that fails verification counts as none. */
export const NO_CREDENTIAL = 'this cluster requires a certificate, a token, or a user name and password';

export interface Refusal {
  /**
   * The kind of rejection:
   *
   * - `unknown`: The caller has no valid certificate, token or password.
   * - `forbidden`: The caller is authenticated, but lacks permission.
   * - `untrusted`: The node is unsecured, and protected mode does not trust the caller's address.
   * - `unverified`: The node cannot check the caller yet, for example because no leader has confirmed the users.
   * - `unready`: An unsecured node does not know yet whether the cluster has users. This is the only kind that a server
   *   may overrule, so that a cluster without users stays manageable without a leader.
   */
  readonly kind: 'unknown' | 'forbidden' | 'untrusted' | 'unverified' | 'unready';
  /** A message that identifies the caller and the missing credential or permission. */
  readonly reason: string;
}
