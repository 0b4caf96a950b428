/** The node or user that a cluster certificate identifies. Certificates encode it as a URI, as SPIFFE does. */
import { isNodeId, type NodeId } from '../ids.ts';
import type { NodeKind } from '../node/node-state.ts';

export type Identity =
  /**
   * A node. `domain` is the trust domain of the cluster's CA, which consists of 16 hex digits and is the same in all of
   * the cluster's certificates. `role` is the most privileged role that the node may take. `since` is the `AuthView`
   * revision at which the node joined with a token, which distinguishes it from a removed node with the same name.
   */
  | {
      readonly kind: 'node';
      readonly domain: string;
      readonly role: NodeKind;
      readonly nodeId: NodeId;
      readonly since?: number;
    }
  /**
   * A user. `since` comes from the `AuthUser`, and distinguishes it from a later user with the same name. It is
   * undefined in the first `root` credential.
   */
  | { readonly kind: 'user'; readonly domain: string; readonly user: string; readonly since?: number };

/** The facts that a node's certificate proves to other nodes. */
export interface NodeProof {
  /** The most privileged role that the node may take. */
  readonly role: NodeKind;
  /** The node's ID. It is undefined for certificates from a user-supplied CA, which are not required to include one. */
  readonly nodeId: NodeId | undefined;
}

const RANKS: Readonly<Record<NodeKind, number>> = { 'non-member': 0, 'non-voter': 1, voter: 2 };
const FORM = /^spiffe:\/\/([0-9a-f]{16})\/(?:node\/(voter|non-voter|non-member)|(user))\/([^/?#]+?)(?:\/(\d{1,15}))?$/;

/** The start of every trust domain that is derived from a secret. Other domains are random, and never have it. */
export const SECRET_DOMAIN_PREFIX = '5ec2e7';

export function isSecretDomain(domain: string | undefined): boolean {
  return domain?.startsWith(SECRET_DOMAIN_PREFIX) === true;
}

/** Returns true for the identity that a client derives from a secret. A token's certificate for `root` has a `since`. */
export function isSecretHolder(identity: Identity | undefined): boolean {
  if (identity?.kind !== 'user') return false;
  return identity.user === 'root' && identity.since === undefined && isSecretDomain(identity.domain);
}

/**
 * Returns true if two domains can belong to one cluster. A cluster has two while its secret is being changed, so only
 * the trusted CAs separate clusters with secrets.
 */
export function mayBeOneCluster(a: string, b: string): boolean {
  return a === b || (isSecretDomain(a) && isSecretDomain(b));
}

/** Returns true if a node whose certificate was issued for `role` may take the role `wanted`. */
export function allowsRole(role: NodeKind, wanted: NodeKind): boolean {
  return RANKS[role] >= RANKS[wanted];
}

export function identityUri(identity: Identity): string {
  const { kind, domain } = identity;
  const since = identity.since === undefined ? '' : `/${identity.since}`;
  const named = kind === 'user' ? `user/${encodeURIComponent(identity.user)}` : nodePath(identity);
  return `spiffe://${domain}/${named}${since}`;
}

function nodePath({ role, nodeId }: Extract<Identity, { kind: 'node' }>): string {
  return `node/${role}/${encodeURIComponent(nodeId)}`;
}

/** Parses an identity URI. Returns undefined if the text is not a valid one. */
export function parseIdentityUri(uri: string): Identity | undefined {
  const [, domain, role, isUser, encoded, since] = FORM.exec(uri) ?? [];
  if (domain === undefined || encoded === undefined) return undefined;
  const name = decoded(encoded);
  if (name === undefined) return undefined;
  const issued = since === undefined ? {} : { since: Number(since) };
  if (isUser !== undefined) return { kind: 'user', domain, user: name, ...issued };
  return isNodeId(name) ? { kind: 'node', domain, role: role as NodeKind, nodeId: name, ...issued } : undefined;
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
