/** Computes how long a certificate remains valid. */
import { X509Certificate } from 'node:crypto';
import type { TlsMaterial } from './tls-identity.ts';

export interface CertificateTime {
  /** The time at which the certificate expires, in Unix milliseconds. */
  readonly endsAt: number;
  /** The time until the certificate expires. It is negative if the certificate has already expired. */
  readonly leftMs: number;
  /**
   * Whether less than a quarter of the lifetime remains, which means that something is preventing renewal. Nodes renew
   * when half remains, and cert-manager when a third remains.
   */
  readonly isOverdue: boolean;
}

/** Computes a certificate's expiry time and remaining lifetime. `now` is in Unix milliseconds. */
export function certificateTime({ certificate }: Pick<TlsMaterial, 'certificate'>, now: number): CertificateTime {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const startsAt = Date.parse(validFrom);
  const endsAt = Date.parse(validTo);
  const leftMs = endsAt - now;
  return { endsAt, leftMs, isOverdue: leftMs < (endsAt - startsAt) / 4 };
}
