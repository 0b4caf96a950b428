/** Names the trusted CAs, so that the connections that depend on one can be found without any cryptography. */
import { X509Certificate } from 'node:crypto';
import type { PresentedCertificate } from './tls-identity.ts';
import { parseCas } from './trust-anchors.ts';

export class Issuers {
  /** The CAs by subject and key, which stay the same when a CA's certificate is renewed. */
  readonly #byName: ReadonlyMap<string, X509Certificate>;

  constructor(authorities: readonly string[]) {
    this.#byName = new Map(parseCas(authorities).map((one) => [nameOf(one), one]));
  }

  has(name: string | undefined): boolean {
    return name !== undefined && this.#byName.has(name);
  }

  /**
   * Returns the name of the CA on which a verified certificate depends. If there are several CAs and an intermediate
   * one has issued the certificate, that is unknown.
   */
  of(verified: PresentedCertificate): string | undefined {
    if (this.#byName.size === 1) return [...this.#byName.keys()][0];
    const certificate = new X509Certificate(verified.raw);
    for (const [name, authority] of this.#byName)
      if (certificate.checkIssued(authority) && certificate.verify(authority.publicKey)) return name;
    return undefined;
  }
}

function nameOf({ subject, publicKey }: X509Certificate): string {
  return `${publicKey.export({ type: 'spki', format: 'der' }).toString('base64')} ${subject}`;
}
