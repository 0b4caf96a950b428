/**
 * Extracts the identity from a certificate. The TLS connection has already verified the issuer and checked that the
 * certificate has not expired.
 */
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Peer } from '../../model/security/access.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { type Identity, mayBeOneCluster, type NodeProof, parseIdentityUri } from '../../model/security/identity.ts';
import { removedText } from '../../model/cluster/removal.ts';
import { isForServers } from './node-certificates.ts';
import { verifiedCertificateOf } from './retained-certificate.ts';
import type { PresentedCertificate, TlsIdentity } from './tls-identity.ts';

/**
 * Matches one name in Node.js's list, such as `DNS:n1.example, URI:spiffe://…`. Node.js formats a name that contains a
 * comma or a quote as a JSON string.
 */
const ALT_NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/y;
/** The domain for identities that are issued by the user's own CA. */
export const NO_DOMAIN = '';
/** The errors of OpenSSL's verification that depend on the clock. */
const UNTIMELY: ReadonlyMap<string, Peer['untimely']> = new Map([
  ['CERT_NOT_YET_VALID', 'is not valid yet'],
  ['CERT_HAS_EXPIRED', 'has expired'],
]);
const NO_LONGER_A_NODE = 'the certificate no longer belongs to a node of this cluster';

/**
 * Returns the identity that a certificate from the built-in CA names, or undefined if it names none or more than one.
 * `domain` is the cluster's trust domain. Use {@link identifyPeer} to decide whether the identity is still valid.
 */
export function identityIn(
  certificate: Pick<PresentedCertificate, 'subjectaltname'>,
  domain: string,
): Identity | undefined {
  const named = uris(certificate.subjectaltname ?? '')
    .map(parseIdentityUri)
    .filter((identity) => identity !== undefined);
  const [identity] = named;
  if (identity === undefined || named.length > 1 || !mayBeOneCluster(identity.domain, domain)) return undefined;
  return { ...identity, domain };
}

/** Identifies the remote peer on a connection. `identity` belongs to the node that accepted the connection. */
export function peerOf(socket: Socket, identity: TlsIdentity | undefined): Peer {
  const { remoteAddress = '?', remotePort = 0 } = socket;
  const address = formatEndpoint({ host: remoteAddress.replace(/^::ffff:(?=\d+\.)/i, ''), port: remotePort });
  const certificate = identity && verifiedCertificateOf(socket);
  if (identity && certificate) return { address, ...identifyPeer(certificate, identity) };
  return { address, identity: undefined, ...untimelinessOf(socket) };
}

/** Returns whether TLS has rejected the peer's certificate because of its dates. */
export function untimelinessOf(socket: Socket | undefined): Pick<Peer, 'untimely'> {
  const untimely = UNTIMELY.get(String((socket as TLSSocket | undefined)?.authorizationError));
  return untimely === undefined ? {} : { untimely };
}

/**
 * Returns the identity of a peer that has presented a valid certificate. `identity` is the local node's TLS identity.
 */
export function identifyPeer(certificate: PresentedCertificate, identity: TlsIdentity): Omit<Peer, 'address'> {
  let { version } = identity;
  const owner = identity.identify(certificate);
  // With the operator's CA, a stopped node's certificate looks like a user's until this node learns of its removal.
  const mayBeStoppedNode = owner.identity?.domain === NO_DOMAIN && isForServers(certificate);
  if (owner.identity?.kind !== 'node' && !mayBeStoppedNode) return owner;
  let reason: string | undefined;
  const lostAccess = (): string | undefined => {
    if (version === identity.version) return reason;
    ({ version } = identity);
    const current = identity.identify(certificate);
    const kind = current.identity?.kind;
    if (kind === 'node' || kind === owner.identity?.kind) reason = undefined;
    else reason = current.removed === undefined ? NO_LONGER_A_NODE : removedText(current.removed);
    return reason;
  };
  return { ...owner, lostAccess };
}

/**
 * Returns the role and node ID that a node's certificate proves. Returns undefined if the peer did not present a node
 * certificate.
 */
export function nodeProof({ identity }: Peer): NodeProof | undefined {
  if (identity?.kind !== 'node') return undefined;
  return { role: identity.role, nodeId: identity.domain === NO_DOMAIN ? undefined : identity.nodeId };
}

function uris(names: string): string[] {
  const found: string[] = [];
  ALT_NAME.lastIndex = 0;
  for (let name = ALT_NAME.exec(names); name !== null; name = ALT_NAME.exec(names))
    if (name[1] === 'URI') found.push(name[2] ?? '');
  return found;
}
