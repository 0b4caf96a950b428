/**
 * Allows an intermediate CA to be trusted without its root, as in etcd and other Go programs. OpenSSL accepts a
 * certificate as a trust anchor only if it is self-signed or has explicit trust settings. Such settings work wherever
 * Node.js accepts `ca`, whereas `allowPartialTrustChain` is not among the options that grpc-js passes on.
 */
import { X509Certificate } from 'node:crypto';
import { concatBytes } from '../../base/bytes.ts';
import { oid, pem, sequence } from './der.ts';

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g;
/** The extended key usages serverAuth and clientAuth. */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
export const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';

/** Returns the value for the `ca` option. Only certificates whose issuer is not among `authorities` are modified. */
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

/** Returns the certificates that TLS can use. */
export function parseCas(authorities: readonly string[]): X509Certificate[] {
  const certificates = authorities.flatMap((text) => text.match(CERTIFICATE) ?? []);
  return certificates.flatMap((one) => parse(one) ?? []).filter(hasReadableKey);
}

/** A bundle may contain a CA whose key algorithm is newer than this version of Node.js. */
function hasReadableKey(certificate: X509Certificate): boolean {
  try {
    return certificate.publicKey.type === 'public';
  } catch {
    return false;
  }
}

/**
 * Encodes a certificate in the format produced by `openssl x509 -addtrust`, which appends a list of trusted purposes.
 */
function explicitlyTrusted({ raw }: X509Certificate): string {
  return pem('TRUSTED CERTIFICATE', concatBytes([raw, sequence(sequence(oid(SERVER_AUTH), oid(CLIENT_AUTH)))]));
}

function parse(text: string): X509Certificate | undefined {
  try {
    return new X509Certificate(text);
  } catch {
    // An unparsable certificate is passed on unchanged, and TLS ignores it.
    return undefined;
  }
}
