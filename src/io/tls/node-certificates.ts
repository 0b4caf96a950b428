/**
 * Distinguishes nodes from users when both have certificates from the operator's own CA. Key usages cannot do that,
 * because many tools issue every certificate for all purposes. Neither can the list of users, because deleting a user
 * would turn its certificate into a node's. Unless the operator lists the nodes' names, each node therefore announces
 * its certificate's name through gossip, for which only nodes have the key.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import type { MemberStatus } from '../../model/member.ts';
import { TAG_CERTIFICATE, TAG_PLAIN } from '../../model/tags.ts';
import type { PeerRules } from './tls-identity.ts';

export type PresentedCertificate = Pick<PeerCertificate, 'subject' | 'subjectaltname' | 'ext_key_usage'> &
  Partial<Pick<PeerCertificate, 'raw'>>;

export interface AnnouncingMember {
  readonly status: MemberStatus;
  readonly tags: ReadonlyMap<string, string>;
}

/** The length of a name's digest in base64. It is short because all of a node's tags share 512 bytes. */
const DIGEST_LENGTH = 14;

/** Returns the value of {@link TAG_CERTIFICATE} for a node's certificate in PEM format. */
export function certificateTag(pem: string): string {
  return nameDigest(new X509Certificate(pem).toLegacyObject());
}

function nameDigest({ subject }: PresentedCertificate): string {
  const name = JSON.stringify(subject?.CN ?? '');
  return createHash('sha256').update(name).digest('base64url').slice(0, DIGEST_LENGTH);
}

/** Returns true if the certificate can belong to one of the members. */
export function isAnnounced(certificate: PresentedCertificate, members: readonly AnnouncingMember[]): boolean {
  const digest = nameDigest(certificate);
  return members.some(({ status, tags }) => {
    if (tags.has(TAG_CERTIFICATE)) return tags.get(TAG_CERTIFICATE) === digest;
    // Versions before 0.4.0 do not announce their names, so any certificate can be theirs while they run.
    return tags.has(TAG_PLAIN) && (status === 'alive' || status === 'leaving');
  });
}

/** Returns true if the operator has listed the nodes' names, in which case announcements are not needed. */
export function listsNames(rules: Omit<PeerRules, 'issuers'> | undefined): boolean {
  return rules !== undefined && rules.peerCertAllowedCn.length + rules.peerCertAllowedHostname.length > 0;
}

/** Returns true if the operator's rules allow a node to have this certificate. */
export function meetsPeerRules({ subject, raw }: PresentedCertificate, rules: PeerRules | undefined): boolean {
  if (rules === undefined) return true;
  if (raw === undefined) return false;
  const { peerCertAllowedCn: names, peerCertAllowedHostname: hosts, issuers } = rules;
  if (names.length > 0 && !names.some((name) => name === subject?.CN)) return false;
  if (hosts.length > 0 && !hosts.some((host) => isValidForHost(raw, host))) return false;
  return issuers === undefined || isIssuedBy(raw, issuers.nodes);
}

/** Returns true if the certificate's CA is trusted only for nodes, so that it cannot identify a user. */
export function isFromPeerCaOnly({ raw }: PresentedCertificate, rules: PeerRules | undefined): boolean {
  if (rules?.issuers === undefined || raw === undefined) return false;
  return isIssuedBy(raw, rules.issuers.nodesOnly);
}

/** Checks a DNS name or an IP address against the certificate's subject alternative names. */
export function isValidForHost(raw: Uint8Array, host: string): boolean {
  const certificate = new X509Certificate(raw);
  return (
    (isIP(host) === 0 ? certificate.checkHost(host, { subject: 'never' }) : certificate.checkIP(host)) !== undefined
  );
}

export function isIssuedBy(encoded: Uint8Array | string, authorities: readonly string[]): boolean {
  const certificate = new X509Certificate(encoded);
  return authorities.some((pem) => {
    const authority = new X509Certificate(pem);
    return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
  });
}
