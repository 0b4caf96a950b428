/**
 * The 32-bit x86 variant of MurmurHash3 with seed 0 (Austin Appleby, public domain). It is fast and evenly distributed,
 * but does not protect against keys that are chosen to collide.
 */

const C1 = 0xcc9e2d51;
const C2 = 0x1b873593;

const encoder: InstanceType<typeof TextEncoder> = new TextEncoder();

export function murmur32OfBytes(bytes: Uint8Array): number {
  let hash = 0;
  let at = 0;
  for (const whole = bytes.length - 3; at < whole; at += 4) {
    hash = mixWord(
      hash,
      (bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24),
    );
  }
  let rest = 0;
  for (let shift = 0; at < bytes.length; at++, shift += 8) rest |= (bytes[at] as number) << shift;
  return finalize(hash ^ scramble(rest), bytes.length);
}

/** Returns the hash of the text's UTF-8 encoding. */
export function murmur32OfText(text: string): number {
  let hash = 0;
  let at = 0;
  /** The bitwise OR of all code units so far. It exceeds 127 if any of them needs more than one byte. */
  let seen = 0;
  for (const whole = text.length - 3; at < whole; at += 4) {
    const a = text.charCodeAt(at);
    const b = text.charCodeAt(at + 1);
    const c = text.charCodeAt(at + 2);
    const d = text.charCodeAt(at + 3);
    seen |= a | b | c | d;
    hash = mixWord(hash, a | (b << 8) | (c << 16) | (d << 24));
  }
  let rest = 0;
  for (let shift = 0; at < text.length; at++, shift += 8) {
    const unit = text.charCodeAt(at);
    seen |= unit;
    rest |= unit << shift;
  }
  if (seen > 0x7f) return murmur32OfBytes(encoder.encode(text));
  return finalize(hash ^ scramble(rest), text.length);
}

/** Returns the hash of eight bytes, given as two little-endian 32-bit words. */
export function murmur32OfWords(low: number, high: number): number {
  return finalize(mixWord(mixWord(0, low), high), 8);
}

function mixWord(hash: number, word: number): number {
  const sum = hash ^ scramble(word);
  return (Math.imul((sum << 13) | (sum >>> 19), 5) + 0xe6546b64) | 0;
}

function scramble(word: number): number {
  const product = Math.imul(word, C1);
  return Math.imul((product << 15) | (product >>> 17), C2);
}

function finalize(hash: number, size: number): number {
  let word = hash ^ size;
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return (word ^ (word >>> 16)) >>> 0;
}
