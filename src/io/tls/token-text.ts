/**
 * The text form of a token, which users copy: `fnk1-FINGERPRINT-ID-SECRET`, in lowercase. The fingerprint identifies
 * the cluster's CA, so that the bearer can authenticate the server before revealing the secret.
 */
import { createHash, hash, randomBytes, timingSafeEqual, X509Certificate } from 'node:crypto';
import { isSecretDomain } from '../../model/security/identity.ts';

const PREFIX = 'fnk1';
/** The base32 alphabet of RFC 4648 §6, in lowercase. */
const ALPHABET = 'abcdefghijklmnopqrstuvwxyz234567';
const ID_BYTES = 5;
const SECRET_BYTES = 16;
/**
 * The size of the checksum that follows the secret in the token's last part. It distinguishes a mistyped token from one
 * that the cluster does not recognize.
 */
const CHECK_BYTES = 2;
const FINGERPRINT_BYTES = 16;
const FORM = /^fnk1-([a-z2-7]{26})-([a-z2-7]{8})-([a-z2-7]{29})$/;

export interface TokenParts {
  /** The CA's fingerprint. See {@link fingerprintOf}. */
  readonly fingerprint: string;
  /** The `id` of the `AccessToken` in the store. */
  readonly id: string;
  readonly secret: Uint8Array;
}

export interface NewToken {
  readonly text: string;
  readonly id: string;
  /** The `secretHash` of the `AccessToken` in the store. */
  readonly secretHash: string;
  /** The CA's fingerprint. */
  readonly authority: string;
}

/** Generates a token. `authority` is the CA certificate in PEM. */
export function newToken(authority: string): NewToken {
  const id = encode(randomBytes(ID_BYTES));
  const secret = randomBytes(SECRET_BYTES);
  const fingerprint = fingerprintOf(authority);
  return {
    text: formatToken({ fingerprint, id, secret }),
    id,
    secretHash: hashOfSecret(secret),
    authority: fingerprint,
  };
}

export function formatToken({ fingerprint, id, secret }: TokenParts): string {
  return `${PREFIX}-${fingerprint}-${id}-${encode(Buffer.concat([secret, computeChecksum(fingerprint, id, secret)]))}`;
}

/**
 * Parses a token. If it is invalid, returns a message to print after the option's name. The message never includes the
 * token.
 */
export function parseToken(text: string): TokenParts | string {
  const [, fingerprint, id, last] = FORM.exec(text.trim().toLowerCase()) ?? [];
  if (fingerprint === undefined || id === undefined || last === undefined) {
    return text.trim().toLowerCase().startsWith(`${PREFIX}-`)
      ? 'is truncated or mistyped: copy all 70 characters of the token'
      : 'is not a token: tokens start with "fnk1-"; create one with "funkctl token create"';
  }
  const bytes = decode(last);
  const secret = bytes.subarray(0, SECRET_BYTES);
  const check = bytes.subarray(SECRET_BYTES, SECRET_BYTES + CHECK_BYTES);
  if (!computeChecksum(fingerprint, id, secret).equals(check)) return 'is mistyped: copy it again';
  return { fingerprint, id, secret };
}

/**
 * Returns the first 128 bits of a certificate's SHA-256 hash, in base32. A CA that is derived from a secret has a
 * different certificate on each node, so its public key is hashed instead.
 */
export function fingerprintOf(certificate: string | X509Certificate): string {
  const parsed = typeof certificate === 'string' ? new X509Certificate(certificate) : certificate;
  const isDerived = isSecretDomain(/^CN=funknode (\w+)$/.exec(parsed.subject)?.[1]);
  const bytes = isDerived ? parsed.publicKey.export({ type: 'spki', format: 'der' }) : parsed.raw;
  return encode(hash('sha256', bytes, 'buffer').subarray(0, FINGERPRINT_BYTES));
}

export function hashOfSecret(secret: Uint8Array): string {
  return hash('sha256', secret, 'hex');
}

/** Checks a secret against its hash in constant time. */
export function verifySecret(secret: Uint8Array, secretHash: string): boolean {
  const given = Buffer.from(hashOfSecret(secret));
  const kept = Buffer.from(secretHash);
  return given.length === kept.length && timingSafeEqual(given, kept);
}

function computeChecksum(fingerprint: string, id: string, secret: Uint8Array): Buffer {
  return createHash('sha256').update(`${fingerprint}-${id}-`).update(secret).digest().subarray(0, CHECK_BYTES);
}

function encode(bytes: Uint8Array): string {
  let text = '';
  let bits = 0;
  let count = 0;
  for (const byte of bytes) {
    bits = (bits << 8) | byte;
    for (count += 8; count >= 5; count -= 5) text += ALPHABET.charAt((bits >> (count - 5)) & 31);
    bits &= 0xff;
  }
  return count === 0 ? text : text + ALPHABET.charAt((bits << (5 - count)) & 31);
}

/**
 * Decodes base32 text, which must contain only characters from the alphabet. Bits after the last whole byte are
 * dropped.
 */
function decode(text: string): Buffer {
  const bytes: number[] = [];
  let bits = 0;
  let count = 0;
  for (const letter of text) {
    bits = ((bits << 5) | ALPHABET.indexOf(letter)) & 0xfff;
    count += 5;
    if (count < 8) continue;
    count -= 8;
    bytes.push((bits >> count) & 0xff);
  }
  return Buffer.from(bytes);
}
