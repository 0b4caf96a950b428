/**
 * The certificate that a node presents over TLS, and the CAs that it trusts. All of its ports use the same material.
 */
import type { Identity } from '../../model/identity.ts';
import type { Removal } from '../../model/removal.ts';

export interface TlsMaterial {
  /**
   * The certificate in PEM format, followed by its chain up to and including the CA. By default, a client does not
   * present a certificate.
   */
  readonly certificate: string;
  /** The certificate's private key, in PEM format. By default, a client does not have one. */
  readonly key: string;
  /** The trusted CA certificates, each in PEM. There are two during a CA rotation. */
  readonly authorities: readonly string[];
  /**
   * The trust domain that appears in this cluster's certificates. Default: none, which is correct for certificates from
   * your own CA.
   */
  readonly domain: string | undefined;
}

/**
 * How a node handles plaintext connections. While a running cluster is being secured, nodes go through these modes in
 * order:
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
   * Returns the removal record if the identity belongs to a node that was removed and has not rejoined. Such a node's
   * certificate is rejected even though it is valid.
   */
  removalOf?(identity: Identity): Removal | undefined;
  /**
   * Calls `listener` when `material` or `plain` changes. Existing connections stay open. Returns a function that
   * removes the listener.
   */
  onChange(listener: () => void): () => void;
}
