/** Reads from a certificate whom it names. The connection has checked who signed it, and that it has not ended. */
import type { Socket } from 'node:net';
import { type PeerCertificate, TLSSocket } from 'node:tls';
import type { Peer } from '../../model/access.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { type Identity, type NodeProof, parseIdentityUri } from '../../model/identity.ts';
import { isNodeId, type NodeId } from '../../model/ids.ts';
import type { TlsIdentity } from './tls-identity.ts';
import { SERVER_AUTH } from './trust-anchors.ts';

/** One name of Node's list, such as `DNS:n1.example, URI:spiffe://…`. Node writes a name with a comma or a quote in it as a JSON text. */
const ALT_NAME = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/y;
/** Of identities by an authority of the user's own. */
const NO_DOMAIN = '';

type Named = Pick<PeerCertificate, 'subject' | 'subjectaltname' | 'ext_key_usage'>;

/**
 * Undefined when the certificate names nobody of the cluster, or several. `domain`: that of the cluster. An authority of the user's own has none: there a
 * certificate for servers is that of a node, and one for clients alone is that of the user in its common name.
 */
export function identityIn(certificate: Named, domain: string | undefined): Identity | undefined {
  if (domain === undefined) return ownIdentity(certificate);
  const named = uris(certificate.subjectaltname ?? '')
    .map(parseIdentityUri)
    .filter((identity) => identity !== undefined);
  const [identity] = named;
  return named.length === 1 && identity?.domain === domain ? identity : undefined;
}

/** `identity`: of the node that has accepted the connection. */
export function peerOf(socket: Socket, identity: TlsIdentity | undefined): Peer {
  const { remoteAddress = '?', remotePort = 0 } = socket;
  const address = formatEndpoint({ host: remoteAddress.replace(/^::ffff:(?=\d+\.)/i, ''), port: remotePort });
  // A connection that is gone has no certificate.
  const isProven = identity !== undefined && socket instanceof TLSSocket && socket.authorized && !socket.destroyed;
  return { address, ...(isProven ? provenBy(socket.getPeerCertificate(), identity) : { identity: undefined }) };
}

/** Whom a valid certificate proves to a node with this `identity`. */
export function provenBy(certificate: Named, identity: TlsIdentity): Omit<Peer, 'address'> {
  const named = identityIn(certificate, identity.material.domain);
  const removed = named && identity.removalOf?.(named);
  return removed === undefined ? { identity: named } : { identity: undefined, removed };
}

/** What the certificate of a node proves of it; undefined for any other, and without one. */
export function nodeProof({ identity }: Peer): NodeProof | undefined {
  if (identity?.kind !== 'node') return undefined;
  return { role: identity.role, nodeId: identity.domain === NO_DOMAIN ? undefined : identity.nodeId };
}

function ownIdentity({ subject, ext_key_usage: usages }: Named): Identity | undefined {
  // A certificate may have several; its text type has one.
  const name: string | readonly string[] | undefined = subject.CN;
  const commonName = typeof name === 'string' ? name : '';
  if (usages === undefined || usages.includes(SERVER_AUTH)) {
    const nodeId = isNodeId(commonName) ? commonName : ('node' as NodeId);
    return { kind: 'node', domain: NO_DOMAIN, role: 'voter', nodeId };
  }
  return commonName === '' ? undefined : { kind: 'user', domain: NO_DOMAIN, user: commonName };
}

function uris(names: string): string[] {
  const found: string[] = [];
  ALT_NAME.lastIndex = 0;
  for (let name = ALT_NAME.exec(names); name !== null; name = ALT_NAME.exec(names))
    if (name[1] === 'URI') found.push(name[2] ?? '');
  return found;
}
