/**
 * CRC-64/ISO (x^64 + x^4 + x^3 + x + 1, reflected, initial value and final XOR all ones), as computed by Go's
 * `hash/crc64`. It needs no tables, because the polynomial has only a few low-order terms, so 32 bits can be reduced in
 * one step by XORing four shifted copies.
 */

/** A checksum, as two unsigned 32-bit halves. */
export interface Crc64 {
  readonly high: number;
  readonly low: number;
}

const encoder: InstanceType<typeof TextEncoder> = new TextEncoder();

export function crc64IsoOfBytes(bytes: Uint8Array): Crc64 {
  let high = -1;
  let low = -1;
  let at = 0;
  for (const whole = bytes.length - 3; at < whole; at += 4) {
    const word =
      low ^
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24));
    low = high ^ (word << 31) ^ (word << 29) ^ (word << 28);
    high = word ^ (word >>> 1) ^ (word >>> 3) ^ (word >>> 4);
  }
  for (; at < bytes.length; at++) {
    const byte = (low ^ (bytes[at] as number)) & 0xff;
    low = (low >>> 8) | (high << 24);
    high = (high >>> 8) ^ (byte << 24) ^ (byte << 23) ^ (byte << 21) ^ (byte << 20);
  }
  return { high: ~high >>> 0, low: ~low >>> 0 };
}

/** Returns the checksum of the text's UTF-8 encoding. */
export function crc64IsoOfText(text: string): Crc64 {
  let high = -1;
  let low = -1;
  let at = 0;
  /** The bitwise OR of all code units so far. It exceeds 127 if any of them needs more than one byte. */
  let seen = 0;
  for (const whole = text.length - 3; at < whole; at += 4) {
    const a = text.charCodeAt(at);
    const b = text.charCodeAt(at + 1);
    const c = text.charCodeAt(at + 2);
    const d = text.charCodeAt(at + 3);
    seen |= a | b | c | d;
    const word = low ^ (a | (b << 8) | (c << 16) | (d << 24));
    low = high ^ (word << 31) ^ (word << 29) ^ (word << 28);
    high = word ^ (word >>> 1) ^ (word >>> 3) ^ (word >>> 4);
  }
  for (; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    seen |= unit;
    const byte = (low ^ unit) & 0xff;
    low = (low >>> 8) | (high << 24);
    high = (high >>> 8) ^ (byte << 24) ^ (byte << 23) ^ (byte << 21) ^ (byte << 20);
  }
  if (seen > 0x7f) return crc64IsoOfBytes(encoder.encode(text));
  return { high: ~high >>> 0, low: ~low >>> 0 };
}
