/**
 * The certificate that a node presents over TLS, and the CAs that it trusts. All of its ports use the same material.
 */
import type { PeerCertificate } from 'node:tls';
import type { Peer } from '../../model/security/access.ts';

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
  /** Restricts which certificates from your own CA belong to nodes. Default: none. */
  readonly peerRules?: PeerRules;
  /** The certificate and key that a node presents on its etcd port. Default: `certificate` and `key`. */
  readonly forClients?: { readonly certificate: string; readonly key: string };
}

/** The conditions that a node's certificate must meet. An empty list allows any name. */
export interface PeerRules {
  readonly peerCertAllowedCn: readonly string[];
  readonly peerCertAllowedHostname: readonly string[];
  /** If nodes have separate CAs, these are the CAs, and those of them that are not also trusted for users. */
  readonly issuers?: { readonly nodes: readonly string[]; readonly nodesOnly: readonly string[] };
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

/** The node or user that a certificate belongs to. */
export type CertificateOwner = Pick<Peer, 'identity' | 'removed' | 'isOwn' | 'mayBeRemoved'>;

export interface TlsIdentity {
  /** The current TLS material. Each renewal replaces the object. */
  readonly material: TlsMaterial;
  readonly plain: PlainConnections;
  /** A number that changes whenever `material`, `plain` or a result of `identify` may have changed. */
  readonly version: number;
  /** Identifies a certificate that a TLS handshake has verified (`peer-registry.ts`). */
  identify(certificate: PresentedCertificate): CertificateOwner;
  /** Calls `listener` when `version` changes. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
}

export type PresentedCertificate = Pick<
  PeerCertificate,
  'subject' | 'subjectaltname' | 'ext_key_usage' | 'raw' | 'fingerprint256'
>;
