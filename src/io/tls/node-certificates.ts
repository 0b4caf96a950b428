/** Reads the properties of a certificate that `peer-registry.ts` bases its decisions on. */
import { hash, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { PeerRules, PresentedCertificate } from './tls-identity.ts';
import { SERVER_AUTH } from './trust-anchors.ts';

/** The length of a digest in base64. It is short because all of a node's tags share 512 bytes. */
const DIGEST_LENGTH = 14;

/** Parses the first certificate in a PEM file. */
export function parseCertificate(pem: string): PresentedCertificate {
  return new X509Certificate(pem).toLegacyObject();
}

export function nameDigest(commonName: string | readonly string[] | undefined): string {
  return digest(JSON.stringify(commonName ?? ''));
}

export function keyDigest({ raw }: PresentedCertificate): string {
  return digest(new X509Certificate(raw).publicKey.export({ type: 'spki', format: 'der' }));
}

/** Returns the expiry time in Unix milliseconds. */
export function expiryOf({ raw }: PresentedCertificate): number {
  return Date.parse(new X509Certificate(raw).validTo);
}

function digest(content: string | Uint8Array): string {
  return hash('sha256', content, 'base64url').slice(0, DIGEST_LENGTH);
}

export function isForServers({ ext_key_usage: usages }: PresentedCertificate): boolean {
  return usages === undefined || usages.includes(SERVER_AUTH);
}

/** Returns true if the operator has listed the nodes' names, in which case announcements are not needed. */
export function listsNames(rules: Omit<PeerRules, 'issuers'> | undefined): boolean {
  return rules !== undefined && rules.peerCertAllowedCn.length + rules.peerCertAllowedHostname.length > 0;
}

/** Returns true if the operator's rules allow a node to have this certificate. */
export function meetsPeerRules({ subject, raw }: PresentedCertificate, rules: PeerRules | undefined): boolean {
  if (rules === undefined) return true;
  const { peerCertAllowedCn: names, peerCertAllowedHostname: hosts, issuers } = rules;
  if (names.length > 0 && !names.some((name) => name === subject?.CN)) return false;
  if (hosts.length > 0 && !hosts.some((host) => isValidForHost(raw, host))) return false;
  return issuers === undefined || isIssuedBy(raw, issuers.nodes);
}

/** Returns true if the certificate's CA is trusted only for nodes, so that it cannot identify a user. */
export function isFromPeerCaOnly({ raw }: PresentedCertificate, rules: PeerRules | undefined): boolean {
  if (rules?.issuers === undefined) return false;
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
