/** Who asks something of a node, and what it needs for that. */
import type { Identity } from './identity.ts';
import type { KeyPermission } from './auth.ts';
import type { NodeId } from './ids.ts';
import type { KeyRange } from './kv.ts';
import type { Removal } from './removal.ts';

/** Who is at the other end of a connection. */
export interface Peer {
  /** `host:port` */
  readonly address: string;
  /** Of its certificate; undefined without one. */
  readonly identity: Identity | undefined;
  /** The certificate is that of a removed node, and counts for nothing. */
  readonly removed?: Removal;
}

/** What has been proven of a caller. */
export interface Caller extends Peer {
  /** What it sent as `authorization` or `token`, not checked yet. */
  readonly token: string | undefined;
}

/** For management: each includes those before it. None of them includes keys. */
export type ManagementRight = 'read' | 'operate' | 'admin';

/** The roles of users that give these rights. They may have permissions for keys like any other. Every user may have `root`, which need not be created. */
export const MANAGEMENT_ROLES: Readonly<Record<ManagementRight, string>> = {
  read: 'funknode-read',
  operate: 'funknode-operate',
  admin: 'root',
};

export type Need =
  /** Any user or node of the cluster. */
  | { readonly kind: 'known' }
  | { readonly kind: 'manage'; readonly right: ManagementRight }
  | { readonly kind: 'readKeys' | 'writeKeys'; readonly range: KeyRange };

/** Who counts for a caller, and why. */
export interface Standing {
  readonly user: string | undefined;
  readonly node: NodeId | undefined;
  /** By what it is known. */
  readonly shown: 'certificate' | 'token' | 'password' | 'none';
  /** When that ends, in milliseconds since 1970. */
  readonly endsAt: number | undefined;
  readonly rights: readonly ManagementRight[];
  readonly roles: readonly string[];
  readonly permissions: readonly KeyPermission[];
}

export interface Refusal {
  /**
   * `unknown`: no valid certificate, token or password. `forbidden`: it is known, and may not do this. `unready`: the node has just started, and does not know
   * whether the cluster has users.
   */
  readonly kind: 'unknown' | 'forbidden' | 'unready';
  /** Names the caller and what is missing. */
  readonly reason: string;
  /** The caller presented a credential, but this node has not loaded any users to check it against. */
  readonly isUnverifiable?: true;
}
