/**
 * The users, roles and tokens in the store. The same set applies to etcd clients, management requests and joining
 * nodes.
 */
import type { Identity } from './identity.ts';
import type { NodeId } from '../ids.ts';
import type { KeyRange } from '../kv/kv.ts';
import type { NodeKind } from '../node/node-state.ts';
import type { Removal } from '../cluster/removal.ts';

export interface AuthUser {
  readonly name: string;
  /** The user's roles, sorted and without duplicates. */
  readonly roles: readonly string[];
  /**
   * A slow, salted hash that is computed before the request is written to the log. It is empty for a user without a
   * password.
   */
  readonly passwordHash: string;
  /**
   * The revision that created this user. It prevents a deleted user's certificate from being accepted for a later user
   * with the same name.
   */
  readonly since: number;
}

export interface AuthRole {
  readonly name: string;
  /** The permissions, sorted by key. Each range appears only once. */
  readonly permissions: readonly KeyPermission[];
}

export interface KeyPermission extends KeyRange {
  readonly allows: 'read' | 'write' | 'readWrite';
}

/**
 * A token that lets its bearer join the cluster as a node, or act as a user. The secret appears only in the token
 * string that is given to the bearer, and is not stored.
 */
export interface AccessToken {
  /** The ID that identifies the token in lists. It is not secret. */
  readonly id: string;
  /** The hex-encoded SHA-256 hash of the secret. A fast hash is sufficient because the secret is long and random. */
  readonly secretHash: string;
  readonly use: { readonly kind: 'join'; readonly role: NodeKind } | { readonly kind: 'login'; readonly user: string };
  /** The expiry time, in Unix milliseconds. The node that accepts the token compares it with its clock. */
  readonly endsAt: number;
  /**
   * Whether the token is single-use. A node deletes such a token before accepting it, so one of two concurrent uses is
   * rejected.
   */
  readonly isForOneUse: boolean;
  /** The CA fingerprint that is embedded in the token string. The token becomes invalid when that CA is retired. */
  readonly authority: string;
}

/**
 * The public key for verifying the tokens that a node issues to users who log in with a password. The private key stays
 * in that node's memory, so reading the store or a backup is not enough to forge a token.
 */
export interface LoginKey {
  /** The Ed25519 public key, in base64url. */
  readonly publicKey: string;
  /** The expiry time, in Unix milliseconds. Tokens signed with this key are never valid beyond this time. */
  readonly endsAt: number;
}

/**
 * A rotation of the cluster's CA. In the first phase, all nodes start trusting both CAs while the old one still signs
 * certificates. In the second phase, the new CA signs, and every node gets a certificate from it. When the rotation is
 * complete, it is removed from the store, and each node trusts the CA that signed its own certificate.
 */
export interface CaRotation {
  readonly phase: 'trusting' | 'signing';
  /** The certificates of the old and the new CA, in PEM. */
  readonly former: string;
  readonly next: string;
  /**
   * The hex-encoded SHA-256 hash of the new gossip key that is introduced with this rotation. It is empty if the gossip
   * keys do not change.
   */
  readonly gossipKey: string;
}

/** A removed node. Certificates that were issued to it before the removal are not accepted. */
export interface ShutOutNode extends Removal {
  /**
   * The {@link AuthView} revision at which the removal took effect. A node that rejoins with a token gets a certificate
   * with a later revision.
   */
  readonly before: number;
}

export type AuthChange =
  | { readonly kind: 'addUser'; readonly user: string; readonly passwordHash: string }
  | { readonly kind: 'deleteUser'; readonly user: string }
  | { readonly kind: 'setPassword'; readonly user: string; readonly passwordHash: string }
  | { readonly kind: 'grantRole'; readonly user: string; readonly role: string }
  | { readonly kind: 'revokeRole'; readonly user: string; readonly role: string }
  | { readonly kind: 'addRole'; readonly role: string }
  | { readonly kind: 'deleteRole'; readonly role: string }
  /** Grants a permission, replacing any that the role already has for the same range. */
  | { readonly kind: 'grantPermission'; readonly role: string; readonly permission: KeyPermission }
  | { readonly kind: 'revokePermission'; readonly role: string; readonly range: KeyRange }
  /**
   * Requires authentication for all later requests. It is rejected unless there is a `root` user with the `root` role.
   */
  | { readonly kind: 'enable' }
  | { readonly kind: 'disable' }
  | { readonly kind: 'addToken'; readonly token: AccessToken }
  | { readonly kind: 'deleteToken'; readonly id: string }
  /** Deletes all tokens, and also invalidates the tokens that were signed with login keys. */
  | { readonly kind: 'deleteAllTokens' }
  /** Adds a login key, and removes those that have expired as of `now`. */
  | { readonly kind: 'addLoginKey'; readonly key: LoginKey; readonly now: number }
  /** Starts a CA rotation, or replaces a rotation whose new CA has not started signing. */
  | ({ readonly kind: 'exchangeAuthority' } & Omit<CaRotation, 'phase'>)
  /** `next` identifies the rotation that the change applies to. */
  | { readonly kind: 'signByNextAuthority' | 'endAuthorityExchange'; readonly next: string }
  | { readonly kind: 'shutOutNode'; readonly node: NodeId; readonly by: string }
  | { readonly kind: 'letInNode'; readonly node: NodeId };

/** The complete authentication state, for use by the cluster's nodes. */
export interface AuthView {
  /** The revision, which starts at 1 and increases by one with each change. */
  readonly revision: number;
  readonly isEnabled: boolean;
  /** The users, sorted by name. */
  readonly users: readonly AuthUser[];
  /** The roles, sorted by name. */
  readonly roles: readonly AuthRole[];
  /** The tokens, sorted by ID. */
  readonly tokens: readonly AccessToken[];
  /** The login keys, oldest first. */
  readonly loginKeys: readonly LoginKey[];
  /** The CA rotation in progress, if any. */
  readonly caRotation: CaRotation | undefined;
  /** The removed nodes, sorted by ID. */
  readonly shutOut: readonly ShutOutNode[];
}

/** Returns true if a certificate belongs to this user, rather than to a deleted user with the same name. */
export function belongsToUser(identity: Extract<Identity, { kind: 'user' }>, { name, since }: AuthUser): boolean {
  if (identity.user !== name) return false;
  // The first `root` credential predates the `root` user, which cannot be deleted. Certificates from a user-supplied CA
  // contain only a name.
  return identity.since === undefined ? name === 'root' || identity.domain === '' : identity.since === since;
}

/** Returns the matching removal record if the certificate was issued before its node was removed. */
export function removalOf(identity: Identity, shutOut: readonly ShutOutNode[]): Removal | undefined {
  if (identity.kind !== 'node') return undefined;
  const { nodeId, since = 0 } = identity;
  return shutOut.find(({ node, before }) => node === nodeId && since < before);
}
