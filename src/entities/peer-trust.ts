/** Decides which connections may carry entity calls, by the same rules as the node's own ports. */
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { type PeerCertificate, TLSSocket } from 'node:tls';
import { SystemClock } from '../io/system-clock.ts';
import { isAnnounced, listsNames } from '../io/tls/node-certificates.ts';
import { identityIn } from '../io/tls/secure-names.ts';
import { type ClusterTls, notNodeError } from '../io/tls/secure-options.ts';
import type { PlainConnections } from '../io/tls/tls-identity.ts';
import { TAG_PLAIN } from '../model/tags.ts';
import type { FunkNode } from '../node/library/funk-node.ts';

/** Returns how the node treats plaintext connections, which changes while a running cluster is being secured. */
export function plainConnections(node: FunkNode): PlainConnections {
  if (node.tls === undefined) return 'sent';
  const mode = node.members.find(({ name }) => name === node.id)?.tags.get(TAG_PLAIN);
  return mode === 'sent' || mode === 'accepted' ? mode : 'refused';
}

/**
 * Returns a check for an accepted connection, which is repeated while the connection is in use. It rejects users
 * and removed nodes, whose certificates come from the same CA. It also fails once the certificate has
 * expired or the trusted CAs have changed, so that the peer must authenticate again.
 */
export function trustCheck(node: FunkNode, socket: Socket): () => boolean {
  const { tls } = node;
  if (!(socket instanceof TLSSocket) || tls?.cert === undefined) return () => plainConnections(node) !== 'refused';
  const certificate = socket.getPeerCertificate();
  const domain = domainOf(tls.cert);
  const peer = identityIn(certificate, domain);
  if (peer?.kind !== 'node') return () => false;
  if (domain === undefined && checkPeer(node, tls, certificate) !== undefined) return () => false;
  const isMember = (): boolean =>
    node.members.some(({ name, status }) => name === peer.nodeId && (status === 'alive' || status === 'leaving'));
  return () =>
    new SystemClock().wall() < Date.parse(certificate.valid_to) &&
    node.tls?.ca.join() === tls.ca.join() &&
    (domain === undefined || isMember());
}

export function isNonMember({ tls }: FunkNode, socket: Socket): boolean {
  if (!(socket instanceof TLSSocket) || tls?.cert === undefined) return false;
  const peer = identityIn(socket.getPeerCertificate(), domainOf(tls.cert));
  return peer?.kind === 'node' && peer.role === 'non-member';
}

/** Certificates from the user's own CA have no trust domain, and do not have to name a node. */
function domainOf(certificate: string): string | undefined {
  return /URI:spiffe:\/\/([0-9a-f]{16})\/node\//.exec(new X509Certificate(certificate).subjectAltName ?? '')?.[1];
}

/** Returns an error unless a verified certificate belongs to a node. */
export function checkPeer(node: FunkNode, tls: ClusterTls, certificate: PeerCertificate): Error | undefined {
  const needsAnnouncement = node.config.caFile !== undefined && !listsNames(node.config);
  if (needsAnnouncement && !isAnnounced(certificate, node.members)) return notNodeError();
  return tls.checkServerIdentity?.(tls.servername ?? '', certificate);
}
