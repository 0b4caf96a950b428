import crypto from 'node:crypto';

/** Returns 128 bits of the text's SHA-256 hash, as 22 characters. */
export function digest(text: string): string {
  // The hash is truncated first, because a slice of a string keeps the whole string in memory.
  return crypto.hash('sha256', text, 'buffer').toString('base64url', 0, 16);
}

/** Returns a hash for comparisons within this process. It is faster than `digest`, but is not printable. */
export function fingerprint(text: string): string {
  return crypto.hash('sha256', text, 'binary');
}
