/**
 * Builds the `node:tls`, `node:https` and `node:http2` options that a cluster's nodes and clients use to authenticate
 * each other.
 */
import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, PeerCertificate } from 'node:tls';
import { identityIn } from './secure-names.ts';
import type { TlsMaterial } from './tls-identity.ts';
import { trustAnchors } from './trust-anchors.ts';
import { isValidForHost, meetsPeerRules } from './node-certificates.ts';

/**
 * The server name (SNI) that clients send. It is fixed because IP addresses are not allowed in SNI, and nodes have many
 * names.
 */
export const SERVER_NAME = 'funknode';

/** A client's certificate and key, and the CAs that it trusts. They can belong to a node or to a user. */
export type ClientMaterial = Pick<TlsMaterial, 'authorities'> &
  Partial<TlsMaterial> & {
    /**
     * With your own CA, the DNS name or IP address that a node's certificate must be valid for, or a list from which it
     * needs one. Default: none, so any server certificate from the CA is accepted.
     */
    readonly serverName?: string | readonly string[] | undefined;
    /** The same as `serverName`, as `node:tls` spells it. Default: none. If both are set, `serverName` applies. */
    readonly servername?: string | readonly string[] | undefined;
  };

/**
 * TLS options that work for both servers and clients. Each side uses only the fields that it needs. Clients accept any
 * node in the cluster, regardless of its address.
 */
export interface ClusterTls
  extends Required<Pick<ConnectionOptions, 'minVersion' | 'servername' | 'checkServerIdentity'>> {
  /** The trusted CA certificates. Like `cert` and `key`, they are in PEM format. */
  readonly ca: string[];
  readonly cert?: string;
  readonly key?: string;
}

export function clusterTls(material: ClientMaterial): ClusterTls {
  const { certificate: cert, key, authorities } = material;
  return {
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
    ca: trustAnchors(authorities),
    minVersion: 'TLSv1.3',
    servername: SERVER_NAME,
    checkServerIdentity: (_host, certificate) =>
      isNodeCertificate(certificate, material) ? serverNameError(certificate, material) : notNodeError(),
  };
}

function isNodeCertificate(certificate: PeerCertificate, { domain, peerRules, forClients }: ClientMaterial): boolean {
  if (domain !== undefined) return identityIn(certificate, domain)?.kind === 'node';
  if (meetsPeerRules(certificate, peerRules)) return true;
  // Recipes on an embedded node connect to the node's own etcd port.
  return forClients !== undefined && new X509Certificate(forClients.certificate).raw.equals(certificate.raw);
}

export function serverNameError(
  { raw, subjectaltname }: PeerCertificate,
  { domain, serverName, servername }: Partial<ClientMaterial>,
): Error | undefined {
  // The result of `clusterTls` has a fixed `servername`, which is not a name to check, and may have been spread here.
  const wanted = serverName ?? (servername === SERVER_NAME ? undefined : servername);
  if (domain !== undefined || wanted === undefined) return undefined;
  const names = [wanted].flat();
  if (names.some((name) => isValidForHost(raw, name))) return undefined;
  return new Error(
    `the server's certificate is for ${subjectaltname ?? 'no host name'}, not for ${names.join(' or ')}`,
  );
}

export function notNodeError(): Error {
  return new Error('the certificate does not belong to a node of this cluster');
}
