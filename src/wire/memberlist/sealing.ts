/**
 * Implements AES-GCM encryption of packets and streams in memberlist's format, which consists of a version byte, the
 * nonce, the ciphertext and the tag. Version 0 pads the message to whole blocks first, and is supported only for
 * reading. Nodes with memberlist protocol 2 or later write version 1. See serf-wire.md section 6.
 *
 * The functions are pure, so the caller passes the nonce. A nonce must never be reused with the same key, so it comes
 * from a cryptographic random source, as in memberlist. NIST SP 800-38D §8.3 allows 2^32 packets per key with random
 * nonces.
 */
import { createCipheriv, createDecipheriv, timingSafeEqual } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import { concatBytes } from '../../base/bytes.ts';
import { randomBelow, type Random } from '../../base/random.ts';
import type { DecodeFailure } from './failure.ts';

/** Version 0 is the padded format of memberlist protocol 1. */
export type SealVersion = 0 | 1;

export const NONCE_BYTES = 12;
const VERSION_BYTES = 1;
const TAG_BYTES = 16;
const BLOCK_BYTES = 16;
const HEADER_BYTES: number = VERSION_BYTES + NONCE_BYTES;
/** The number of bytes that version 1 adds to a message. This is `encryptOverhead` in memberlist. */
export const SEAL_OVERHEAD_BYTES: number = HEADER_BYTES + TAG_BYTES;

const CIPHERS: Readonly<Record<number, 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm'>> = {
  16: 'aes-128-gcm',
  24: 'aes-192-gcm',
  32: 'aes-256-gcm',
};

/** Returns memberlist's error message for an unusable key, or undefined if the key is valid. */
export function keyProblem(key: Uint8Array): string | undefined {
  return CIPHERS[key.length] === undefined ? 'key size must be 16, 24 or 32 bytes' : undefined;
}

/** Compares keys in constant time, so the duration does not depend on where they differ. */
export function sameKey(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

/**
 * Generates the random nonce for one packet. `SystemRandom` gets it from the operating system, and the simulator
 * derives it from its seed.
 */
export function generateNonce(random: Random): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  const view = new DataView(nonce.buffer);
  for (let at = 0; at < NONCE_BYTES; at += 4) view.setUint32(at, randomBelow(random, 2 ** 32));
  return nonce;
}

/** Returns the encrypted size of a message of `size` bytes. */
export function sealedBytes(version: SealVersion, size: number): number {
  return SEAL_OVERHEAD_BYTES + size + (version === 0 ? BLOCK_BYTES - (size % BLOCK_BYTES) : 0);
}

export interface SealOptions {
  readonly key: Uint8Array;
  readonly nonce: Uint8Array;
  /** The additional authenticated data, which is not sent but is required for decryption. */
  readonly additionalData: Uint8Array;
  readonly version?: SealVersion;
}

export function seal(message: Uint8Array, { key, nonce, additionalData, version = 1 }: SealOptions): Uint8Array {
  const name = CIPHERS[key.length];
  assert(
    name !== undefined && nonce.length === NONCE_BYTES,
    'the key must be 16, 24 or 32 bytes long, and the nonce must be 12 bytes long',
  );
  const cipher = createCipheriv(name, key, nonce, { authTagLength: TAG_BYTES });
  cipher.setAAD(additionalData);
  const content = cipher.update(version === 0 ? pad(message) : message);
  cipher.final();
  return concatBytes([Uint8Array.of(version), nonce, content, cipher.getAuthTag()]);
}

export type Opened = { readonly plain: Uint8Array } | { readonly failure: DecodeFailure };

/**
 * Decrypts a message by trying each key in turn. Data with an invalid version or length is rejected before any key is
 * tried.
 */
export function open(sealed: Uint8Array, keys: readonly Uint8Array[], additionalData: Uint8Array): Opened {
  const version = sealed[0];
  if (version === undefined) return failed('notEncrypted', 'nothing to decrypt');
  if (version !== 0 && version !== 1) return failed('notEncrypted', `unsupported encryption version ${version}`);
  if (sealed.length < sealedBytes(version, 0))
    return failed('notEncrypted', `payload is too small to decrypt: ${sealed.length}`);
  for (const key of keys) {
    const plain = openWith(key, sealed, additionalData);
    if (plain === undefined) continue;
    const message = version === 0 ? unpad(plain) : plain;
    return message === undefined ? failed('badMessage', 'invalid padding') : { plain: message };
  }
  return failed('noKeyFits', 'no installed keys could decrypt the message');
}

function openWith(key: Uint8Array, sealed: Uint8Array, additionalData: Uint8Array): Uint8Array | undefined {
  const name = CIPHERS[key.length];
  assert(name !== undefined, 'keys must be validated when they are added');
  const nonce = sealed.subarray(VERSION_BYTES, HEADER_BYTES);
  const decipher = createDecipheriv(name, key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(additionalData);
  decipher.setAuthTag(sealed.subarray(sealed.length - TAG_BYTES));
  const plain = decipher.update(sealed.subarray(HEADER_BYTES, sealed.length - TAG_BYTES));
  try {
    // This compares the tags in constant time. `plain` must not be used until it has succeeded.
    decipher.final();
  } catch {
    // `final` throws if the tag is wrong, in which case the caller tries the next key.
    return undefined;
  }
  return plain;
}

/** Adds PKCS #7 padding, which is 1 to 16 bytes that each hold the padding length. */
function pad(message: Uint8Array): Uint8Array {
  const count = BLOCK_BYTES - (message.length % BLOCK_BYTES);
  const padded = new Uint8Array(message.length + count).fill(count);
  padded.set(message);
  return padded;
}

function unpad(padded: Uint8Array): Uint8Array | undefined {
  const count = padded.at(-1) ?? 0;
  if (count === 0 || count > BLOCK_BYTES || count > padded.length) return undefined;
  return padded.subarray(0, padded.length - count);
}

function failed(reason: 'notEncrypted' | 'noKeyFits' | 'badMessage', detail: string): Opened {
  return { failure: { reason, detail } };
}
