/**
 * Extracts the identity from a certificate. The TLS connection has already verified the issuer and checked that the
 * certificate has not expired.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Peer } from '../../model/access.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { type Identity, type NodeProof, parseIdentityUri } from '../../model/identity.ts';
import { isNodeId, type NodeId } from '../../model/ids.ts';
import type { TlsIdentity } from './tls-identity.ts';
import { SERVER_AUTH } from './trust-anchors.ts';
import { isFromPeerCaOnly, meetsPeerRules, type PresentedCertificate } from './node-certificates.ts';

/**
 * Matches one name in Node.js's list, such as `DNS:n1.example, URI:spiffe://…`. Node.js formats a name that contains a
 * comma or a quote as a JSON string.
 */
const ALT_NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/y;
/** The domain for identities that are issued by the user's own CA. */
const NO_DOMAIN = '';

/**
 * Returns the cluster identity in a certificate, or undefined if there is none or more than one. `domain` is the
 * cluster's trust domain. It is undefined when the user supplies their own CA. In that case, a server certificate
 * can identify a node, which {@link identifyPeer} checks further. Any other identifies the user in its common name.
 */
export function identityIn(certificate: PresentedCertificate, domain: string | undefined): Identity | undefined {
  if (domain === undefined) return ownIdentity(certificate);
  const named = uris(certificate.subjectaltname ?? '')
    .map(parseIdentityUri)
    .filter((identity) => identity !== undefined);
  const [identity] = named;
  return named.length === 1 && identity?.domain === domain ? identity : undefined;
}

/** Identifies the remote peer on a connection. `identity` belongs to the node that accepted the connection. */
export function peerOf(socket: Socket, identity: TlsIdentity | undefined): Peer {
  const { remoteAddress = '?', remotePort = 0 } = socket;
  const address = formatEndpoint({ host: remoteAddress.replace(/^::ffff:(?=\d+\.)/i, ''), port: remotePort });
  // A destroyed socket has no certificate.
  const isAuthenticated =
    identity !== undefined && socket instanceof TLSSocket && socket.authorized && !socket.destroyed;
  return {
    address,
    ...(isAuthenticated ? identifyPeer(socket.getPeerCertificate(), identity) : { identity: undefined }),
  };
}

/**
 * Returns the identity of a peer that has presented a valid certificate. `identity` is the local node's TLS identity.
 */
export function identifyPeer(certificate: PresentedCertificate, identity: TlsIdentity): Omit<Peer, 'address'> {
  const { domain } = identity.material;
  const named = domain === undefined ? ownIdentity(certificate, identity) : identityIn(certificate, domain);
  const removed = named && identity.removalOf?.(named);
  return removed === undefined ? { identity: named } : { identity: undefined, removed };
}

/**
 * Returns the role and node ID that a node's certificate proves. Returns undefined if the peer did not present a node
 * certificate.
 */
export function nodeProof({ identity }: Peer): NodeProof | undefined {
  if (identity?.kind !== 'node') return undefined;
  return { role: identity.role, nodeId: identity.domain === NO_DOMAIN ? undefined : identity.nodeId };
}

function ownIdentity(certificate: PresentedCertificate, local?: TlsIdentity): Identity | undefined {
  const { subject, ext_key_usage: usages } = certificate;
  const rules = local?.material.peerRules;
  // A certificate may have several common names, although the declared type allows only one.
  const name: string | readonly string[] | undefined = subject.CN;
  const commonName = typeof name === 'string' ? name : '';
  const isForServers = usages === undefined || usages.includes(SERVER_AUTH);
  if (isForServers && local?.hasNodeName?.(certificate) !== false && meetsPeerRules(certificate, rules)) {
    const nodeId = isNodeId(commonName) ? commonName : ('node' as NodeId);
    return { kind: 'node', domain: NO_DOMAIN, role: 'voter', nodeId };
  }
  if (commonName === '' || isFromPeerCaOnly(certificate, rules)) return undefined;
  return { kind: 'user', domain: NO_DOMAIN, user: commonName };
}

function uris(names: string): string[] {
  const found: string[] = [];
  ALT_NAME.lastIndex = 0;
  for (let name = ALT_NAME.exec(names); name !== null; name = ALT_NAME.exec(names))
    if (name[1] === 'URI') found.push(name[2] ?? '');
  return found;
}
