/**
 * Lets an intermediate CA be trusted without its root, as in etcd and other Go programs. OpenSSL ends a chain only at a self-signed certificate or
 * at one with explicit trust settings. The latter work wherever Node.js takes `ca`, whereas `allowPartialTrustChain` requires Node.js 20.18.
 */
import { X509Certificate } from 'node:crypto';
import { concatBytes } from '../../base/bytes.ts';
import { oid, pem, sequence } from './der.ts';

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g;
/** The extended key usages serverAuth and clientAuth. */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';

/** Returns the value for the option `ca`. Only certificates whose issuer is not among `authorities` change. */
export function trustAnchors(authorities: readonly string[]): string[] {
  const parsed = new Map(authorities.flatMap((text) => text.match(CERTIFICATE) ?? []).map((one) => [one, parse(one)]));
  const known = [...parsed.values()].filter((one) => one !== undefined);
  return authorities.map((text) =>
    text.replaceAll(CERTIFICATE, (one) => {
      const certificate = parsed.get(one);
      if (certificate === undefined || certificate.subject === certificate.issuer) return one;
      return known.some((issuer) => certificate.checkIssued(issuer)) ? one : explicitlyTrusted(certificate);
    }),
  );
}

/** The format of `openssl x509 -addtrust`: the certificate, followed by the purposes for which it is trusted. */
function explicitlyTrusted({ raw }: X509Certificate): string {
  return pem('TRUSTED CERTIFICATE', concatBytes([raw, sequence(sequence(oid(SERVER_AUTH), oid(CLIENT_AUTH)))]));
}

function parse(text: string): X509Certificate | undefined {
  try {
    return new X509Certificate(text);
  } catch {
    // It is passed on unchanged, and TLS ignores it.
    return undefined;
  }
}
