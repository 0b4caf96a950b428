/** Settings for `node:tls`, `node:https` and `node:http2` by which nodes of a cluster, and programs of its users, know each other. */
import type { ConnectionOptions, PeerCertificate } from 'node:tls';
import { identityIn } from './secure-names.ts';
import type { TlsMaterial } from './tls-identity.ts';
import { trustAnchors } from './trust-anchors.ts';

/** Told to the server. An IP address is not allowed there, and nodes have many names. */
export const SERVER_NAME = 'funknode';

/** Who connects, and whom it believes: the material of a node, or what a user has. */
export type ClientMaterial = Pick<TlsMaterial, 'authorities'> & Partial<TlsMaterial>;

/** For servers and clients alike: each takes what it needs. Clients accept every node of the cluster, whatever its address. */
export interface ClusterTls
  extends Required<Pick<ConnectionOptions, 'minVersion' | 'servername' | 'checkServerIdentity'>> {
  /** In PEM, as the others. */
  readonly ca: string[];
  readonly cert?: string;
  readonly key?: string;
}

export function clusterTls({ certificate: cert, key, authorities, domain }: ClientMaterial): ClusterTls {
  return {
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
    ca: trustAnchors(authorities),
    minVersion: 'TLSv1.3',
    servername: SERVER_NAME,
    checkServerIdentity: (_host, certificate) => problemOf(certificate, domain),
  };
}

function problemOf(certificate: PeerCertificate, domain: string | undefined): Error | undefined {
  // An authority of the user's own says by its signature alone who is a server.
  if (domain === undefined || identityIn(certificate, domain)?.kind === 'node') return undefined;
  return new Error('the certificate does not belong to a node of this cluster');
}
