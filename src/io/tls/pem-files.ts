/**
 * Reads certificates and keys from user-supplied PEM files. Damaged certificates are detected here, because OpenSSL
 * would silently skip them.
 */
import { X509Certificate } from 'node:crypto';
import { FunkError } from '../../base/errors.ts';
import { PEM_BYTES_MAX, readUserFile } from '../user-file.ts';

const BEGIN_MARKER = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----/g;
const CERTIFICATE = /-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]+-----END \1-----/g;

/** A certificate or key file cannot be read, or does not match the others. The message names the file. */
export class OwnCertificateError extends FunkError {
  readonly code = 'FUNK_OWN_CERTIFICATE';
}

export interface PemReadOptions {
  /** Whether a running node is reloading the file. */
  readonly isReload: boolean;
}

/** @throws {OwnCertificateError} */
export function readPem(path: string, { isReload }: PemReadOptions): string {
  const text = readUserFile(path, { bytesMax: PEM_BYTES_MAX, isReload });
  if (typeof text !== 'string') throw new OwnCertificateError(`${path} ${text.problem}`);
  // Files that were concatenated may have byte-order marks in the middle.
  return text.replaceAll('\ufeff', '');
}

/**
 * Returns each certificate in the file as PEM. There is always at least one.
 * @throws {OwnCertificateError}
 */
export function readCertificates(path: string, reading: PemReadOptions): readonly [string, ...string[]] {
  const text = readPem(path, reading);
  const count = text.match(BEGIN_MARKER)?.length ?? 0;
  if (count === 0) throw new OwnCertificateError(`${path} does not contain a PEM certificate`);
  const [first, ...others] = (text.match(CERTIFICATE) ?? []).map((pem) => `${pem}\n`).filter(isCertificate);
  if (first === undefined || others.length + 1 < count)
    throw new OwnCertificateError(`${path} contains a truncated or damaged certificate: copy the file again`);
  return [first, ...others];
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).publicKey.type === 'public';
  } catch {
    return false;
  }
}
