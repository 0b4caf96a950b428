/** Options for the management client, and other request and response types. */
import { Metadata } from '@grpc/grpc-js';
import type { Token__Output } from '../gen/funk/v1/Token.ts';
import type { ClientMaterial } from '../io/tls/secure-options.ts';
import { type Endpoint, invalidEndpointMessage, parseEndpoint } from '../model/endpoint.ts';
import { InvalidEndpointError } from './client-errors.ts';

export interface ConnectOptions {
  /** The timeout for each call, in milliseconds. Default: 10,000. */
  readonly timeoutMs?: number;
  /**
   * The timeout for each step of connecting (TCP, TLS and HTTP/2), in milliseconds. `timeoutMs` limits the total.
   * Default: 3,000 for TCP, and 10,000 for the others.
   */
  readonly connectTimeoutMs?: number;
  /**
   * Keepalive settings for detecting an unreachable host. A ping is sent every `timeMs` milliseconds and must be
   * acknowledged within `timeoutMs` plus two round trips. Default: 10,000 and 3,000, respectively.
   */
  readonly keepalive?: { readonly timeMs: number; readonly timeoutMs: number };
  /**
   * Aborts the connection attempt. The call then rejects with the signal's reason, and does not leave a connection
   * open.
   */
  readonly signal?: AbortSignal;
  /**
   * The credentials for a secured cluster, as returned by `readCredential`. Default: those of the secret in
   * `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`. Without either, the connection is not encrypted.
   */
  readonly credentials?: ClusterCredentials;
}

/**
 * The credentials that a client presents to a secured cluster, and the CAs that it trusts. Use `readCredential` to load
 * them from the file written by `funkctl login`.
 */
export interface ClusterCredentials extends ClientMaterial {
  /** A bearer token that is sent with every call, instead of a certificate. Default: none. */
  readonly token?: string;
  /**
   * A user name and password to send with every call, instead of a token. If `authorities` is empty, the connection is
   * not encrypted, which is intended for clusters that have users but no certificates. Default: none.
   */
  readonly login?: { readonly user: string; readonly password: string };
}

export interface ManagementCallOptions {
  /** The timeout for this call, in milliseconds. Default: the connection's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** Aborts the call, which then rejects with the signal's reason. The request may still take effect. */
  readonly signal?: AbortSignal;
}

export interface CreateTokenOptions {
  /**
   * Creates a token that lets a node join in this role: `voter`, `non-voter` or `non-member`. Set either this or
   * `user`. Default: none.
   */
  readonly nodeRole?: string;
  /**
   * Creates a login token for this user. The user is created if necessary. Set either this or `nodeRole`. Default:
   * none.
   */
  readonly user?: string;
  /** The roles to grant to `user`. Default: none. */
  readonly roles?: readonly string[];
  /** How long the token is valid, in milliseconds. Default: 24 hours. */
  readonly ttlMs?: number;
  /** Whether the token can be used only once. Default: false. */
  readonly isForOneUse?: boolean;
}

export interface UserChange {
  /** Whether to add or delete the user, grant or revoke roles, or set the password. */
  readonly change: 'add' | 'delete' | 'grant' | 'revoke' | 'password';
  /** The roles for `add`, `grant` and `revoke`. Default: none. */
  readonly roles?: readonly string[];
  /** The password for `add` and `password`. Default: the user has no password. */
  readonly password?: string;
}

export interface RoleChange {
  /** Whether to add or delete the role, or grant or revoke a permission. */
  readonly change: 'add' | 'delete' | 'grant' | 'revoke';
  /** The key for `grant` and `revoke`. Default: empty, which means all keys if `isPrefix` is set. */
  readonly key?: string;
  /** Whether the change applies to all keys that start with `key`. Default: false. */
  readonly isPrefix?: boolean;
  /** The permission to grant. It is required for `grant`, and has no default. */
  readonly allows?: 'read' | 'write' | 'readWrite';
}

export interface CreatedToken extends Token__Output {
  readonly token: string;
}

export interface WatchOptions {
  /** Aborts the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal;
  /** Whether the node may send shard maps as `shardMapDelta` changes. Default: false. */
  readonly deltas?: boolean;
  /**
   * The shard map that the caller already has. If `deltas` is set and the node still has that version, it sends only
   * the changes since then. Default: none.
   */
  readonly since?: { readonly version: number; readonly clusterId: string };
}

/**
 * Builds the gRPC metadata that carries a token, or a user name and password, in the form that the cluster's servers
 * expect.
 */
export function authorizationMetadata({ token, login }: Partial<ClusterCredentials> = {}): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('authorization', `Bearer ${token}`);
  else if (login !== undefined) {
    const text = Buffer.from(`${login.user}:${login.password}`).toString('base64');
    metadata.set('authorization', `Basic ${text}`);
  }
  return metadata;
}

/** The default port of a management endpoint. */
export const MANAGEMENT_PORT: number = 7948;

export function managementEndpoint(endpoint: string | Endpoint): Endpoint {
  const parsed = typeof endpoint === 'string' ? parseEndpoint(endpoint, MANAGEMENT_PORT) : endpoint;
  if (parsed === undefined || parsed.port === 0) throw new InvalidEndpointError(invalidEndpointMessage(endpoint));
  return parsed;
}
