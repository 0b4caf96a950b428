/**
 * Builds the `node:tls`, `node:https` and `node:http2` options that a cluster's nodes and clients use to authenticate
 * each other.
 */
import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, PeerCertificate } from 'node:tls';
import { identityIn } from './secure-names.ts';
import type { TlsIdentity, TlsMaterial } from './tls-identity.ts';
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
     * needs one. Default: the host that the client connects to.
     */
    readonly serverName?: string | readonly string[] | undefined;
    /** The same as `serverName`, as `node:tls` spells it. Default: none. If both are set, `serverName` applies. */
    readonly servername?: string | readonly string[] | undefined;
    /**
     * The hosts that the user gave, which count beside the one that is dialed.
     * @internal
     */
    readonly givenHosts?: readonly string[];
    /**
     * Replaces the check of the name in a node, which knows its members' certificates.
     * @internal
     */
    readonly isNode?: (certificate: PeerCertificate) => boolean;
  };

/**
 * TLS options that work for both servers and clients. Each side uses only the fields that it needs. Clients accept only
 * the cluster's nodes.
 */
export interface ClusterTls
  extends Required<Pick<ConnectionOptions, 'minVersion' | 'servername' | 'checkServerIdentity'>> {
  /** The trusted CA certificates. Like `cert` and `key`, they are in PEM format. */
  readonly ca: string[];
  readonly cert?: string;
  readonly key?: string;
}

/** With the operator's CA, `checkServerIdentity` needs the host that was dialed, which is not `servername`. */
export function clusterTls(material: ClientMaterial): ClusterTls {
  const { certificate: cert, key, authorities } = material;
  return {
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
    ca: trustAnchors(authorities),
    minVersion: 'TLSv1.3',
    servername: SERVER_NAME,
    checkServerIdentity: (host, certificate) =>
      isNodeCertificate(certificate, material) ? serverNameError(certificate, material, host) : notNodeError(),
  };
}

function isNodeCertificate(certificate: PeerCertificate, { domain, peerRules, forClients }: ClientMaterial): boolean {
  if (domain !== undefined) return identityIn(certificate, domain)?.kind === 'node';
  if (meetsPeerRules(certificate, peerRules)) return true;
  // Recipes on an embedded node connect to the node's own etcd port.
  return forClients !== undefined && new X509Certificate(forClients.certificate).raw.equals(certificate.raw);
}

/** The operator's CA may also sign other servers' certificates, unlike the cluster's own CA. */
export function serverNameError(
  certificate: PeerCertificate,
  material: Partial<ClientMaterial>,
  host: string,
): Error | undefined {
  const { raw, subjectaltname } = certificate;
  if (material.domain !== undefined) return undefined;
  if (material.isNode !== undefined) return material.isNode(certificate) ? undefined : notNodeError();
  const names = [...new Set([serverNameOf(material) ?? [host, ...(material.givenHosts ?? [])]].flat())];
  if (names.some((name) => isValidForHost(raw, name))) return undefined;
  return new Error(
    `the server's certificate is for ${subjectaltname ?? 'no host name'}, not for ${names.join(' or ')}: if the ` +
      "server is a node, set the server name (--server-name or serverName) to a name in the nodes' certificates",
  );
}

/** The result of `clusterTls` has a fixed `servername`, which is not a name to check, and may have been spread here. */
function serverNameOf({ serverName, servername }: Partial<ClientMaterial>): ClientMaterial['serverName'] {
  return serverName ?? (servername === SERVER_NAME ? undefined : servername);
}

/**
 * Without a server name, also accepts a certificate for any of these hosts. A client that was given the name `shop.example`
 * can then reach the other nodes with that name, at the addresses that it learns from the cluster.
 */
export function withHosts<Material extends ClientMaterial>(material: Material, hosts: readonly string[]): Material {
  return material.domain === undefined
    ? { ...material, givenHosts: [...(material.givenHosts ?? []), ...hosts] }
    : material;
}

/** Returns a node's credentials for calls to other nodes, whose certificates need not contain their addresses. */
export function nodeCredentials(identity: Pick<TlsIdentity, 'material' | 'identify'>): ClientMaterial {
  const { material } = identity;
  if (material.domain !== undefined) return material;
  return { ...material, isNode: (certificate) => identity.identify(certificate).identity?.kind === 'node' };
}

export function notNodeError(): Error {
  return new Error('the certificate does not belong to a node of this cluster');
}
