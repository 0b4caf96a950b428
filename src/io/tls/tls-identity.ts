/**
 * The certificate that a node presents over TLS, and the CAs that it trusts. All of its ports use the same material.
 */
import type { Identity } from '../../model/identity.ts';
import type { Removal } from '../../model/removal.ts';

export interface TlsMaterial {
  /** The certificate in PEM, followed by its chain up to and including the CA. A client has none by default. */
  readonly certificate: string;
  /** The private key of the certificate, in PEM. A client has none by default. */
  readonly key: string;
  /** The trusted CA certificates, each in PEM. There are two during a CA rotation. */
  readonly authorities: readonly string[];
  /** The trust domain in the identities of this cluster. Default: none, as for certificates from your own CA. */
  readonly domain: string | undefined;
}

/**
 * The treatment of plaintext connections. While a running cluster is being secured, nodes go through these modes in
 * turn:
 *
 * - `sent`: The node opens plaintext connections, and accepts both kinds.
 * - `accepted`: The node opens TLS connections, and accepts both kinds.
 * - `refused`: The node opens and accepts only TLS connections.
 */
export type PlainConnections = 'sent' | 'accepted' | 'refused';

export interface TlsIdentity {
  /** The current TLS material. Each renewal replaces the object. */
  readonly material: TlsMaterial;
  readonly plain: PlainConnections;
  /**
   * Returns the removal if the identity's node was removed and has not rejoined. Its certificate is then not accepted,
   * even though it is valid.
   */
  removalOf?(identity: Identity): Removal | undefined;
  /**
   * Calls `listener` when `material` or `plain` changes. Existing connections stay open. Returns a function that
   * removes the listener.
   */
  onChange(listener: () => void): () => void;
}
