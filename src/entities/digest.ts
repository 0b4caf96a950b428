import { createHash } from 'node:crypto';

/** Returns 128 bits of the text's SHA-256 hash, as 22 characters. */
export function digest(text: string): string {
  // The hash is truncated first, because a slice of a string keeps the whole string in memory.
  return createHash('sha256').update(text).digest().toString('base64url', 0, 16);
}
