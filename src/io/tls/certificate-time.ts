/** Computes how long a node's certificates remain valid, including the CAs that they depend on. */
import type { X509Certificate } from 'node:crypto';
import type { TlsMaterial } from './tls-identity.ts';
import { parseCas } from './trust-anchors.ts';

/** A quarter of a CA's lifetime can be years, which is too early for a warning. */
const CA_WARNING_MS_MAX: number = 30 * 86_400_000;

export interface CertificateTime {
  /** The earliest expiry in the chain, in Unix milliseconds. */
  readonly endsAt: number;
  /** The time until then. It is negative if a certificate has already expired. */
  readonly leftMs: number;
  /** The whole lifetime of the certificate that expires first. */
  readonly lifetimeMs: number;
  /**
   * Whether a certificate in the chain has less than a quarter of its lifetime left, which means that something is
   * preventing renewal. Nodes renew when half remains, and cert-manager when a third remains.
   */
  readonly isOverdue: boolean;
  /** The subject and the expiry date of a CA that is overdue, or an empty string. */
  readonly expiringCa: string;
}

interface Validity {
  readonly endsAt: number;
  readonly lifetimeMs: number;
  /** It is empty for the node's own certificates. */
  readonly ca: string;
}

type Material = Pick<TlsMaterial, 'certificate'> & Partial<Pick<TlsMaterial, 'authorities' | 'forClients'>>;

/** Building a chain verifies signatures, which is too slow to repeat for every status request. */
const VALIDITIES: WeakMap<Material, readonly Validity[]> = new WeakMap();

/** `now` is in Unix milliseconds. */
export function certificateTime(material: Material, now: number): CertificateTime {
  const validities = VALIDITIES.get(material) ?? readValidities(material);
  VALIDITIES.set(material, validities);
  const overdue = validities.filter(
    ({ endsAt, lifetimeMs, ca }) => endsAt - now < lifetimeMs / 4 && (ca === '' || endsAt - now < CA_WARNING_MS_MAX),
  );
  const { endsAt, lifetimeMs } = validities[0] as Validity;
  return { endsAt, leftMs: endsAt - now, lifetimeMs, isOverdue: overdue.length > 0, expiringCa: overdue[0]?.ca ?? '' };
}

/** Returns the validity of each certificate, sorted by expiry. */
function readValidities({ certificate, forClients, authorities = [] }: Material): Validity[] {
  const trusted = parseCas(authorities);
  return [certificate, ...(forClients === undefined ? [] : [forClients.certificate])]
    .flatMap((pem) =>
      buildChain(parseCas([pem]), trusted).map((one, depth) => ({
        endsAt: Date.parse(one.validTo),
        lifetimeMs: Date.parse(one.validTo) - Date.parse(one.validFrom),
        ca: depth === 0 ? '' : `${subjectOf(one)}, valid until ${one.validTo}`,
      })),
    )
    .sort((a, b) => a.endsAt - b.endsAt);
}

/**
 * Returns the first presented certificate and its issuers. Like OpenSSL, it prefers a trusted issuer to a presented
 * one, and ignores both unrelated CAs and the older certificate of a CA that has been renewed.
 */
export function buildChain(
  presented: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): X509Certificate[] {
  const latestFirst = (a: X509Certificate, b: X509Certificate): number => Date.parse(b.validTo) - Date.parse(a.validTo);
  const anchors = trusted.toSorted(latestFirst);
  const all = [...anchors, ...presented.toSorted(latestFirst)];
  const chain = presented.slice(0, 1);
  for (const one of chain) {
    const isIssuer = (issuer: X509Certificate): boolean => one.checkIssued(issuer) && one.verify(issuer.publicKey);
    const issuer = isIssuer(one) ? undefined : (anchors.includes(one) ? anchors : all).find(isIssuer);
    if (issuer !== undefined && !chain.includes(issuer)) chain.push(issuer);
  }
  return chain;
}

export function subjectOf({ subject }: { readonly subject: string | undefined }): string {
  return JSON.stringify(subject?.replaceAll('\n', ', ') ?? '');
}
