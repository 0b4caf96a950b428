/** What a node shows to others by TLS, and whom it believes. One for all its ports. */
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
 * What becomes of connections without TLS while a running cluster is secured, one round after the other:
 * `sent`: the node opens plain connections, and accepts both kinds; `accepted`: it opens secured ones, and accepts both; `refused`: secured ones alone.
 */
export type PlainConnections = 'sent' | 'accepted' | 'refused';

export interface TlsIdentity {
  /** Another object after each renewal. */
  readonly material: TlsMaterial;
  readonly plain: PlainConnections;
  /** If its node was removed, and has not joined again: the certificate counts for nothing, though it is valid. */
  removalOf?(identity: Identity): Removal | undefined;
  /** Called when either has changed. Open connections stay. Returns the function that ends this. */
  onChange(listener: () => void): () => void;
}
