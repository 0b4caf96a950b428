/**
 * Encodes the subset of ASN.1 that certificates need in DER (X.690). Each function returns a complete value, consisting
 * of tag, length and content.
 */
import { concatBytes, utf8 } from '../../base/bytes.ts';

const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  text: 0x0c,
  sequence: 0x30,
  set: 0x31,
};
const CONSTRUCTED_CONTEXT = 0xa0;
const PRIMITIVE_CONTEXT = 0x80;
/** The first year that X.509 encodes with four digits. */
const FOUR_DIGIT_YEAR = 2050;

function value(tag: number, ...content: readonly Uint8Array[]): Uint8Array {
  const bytes = concatBytes(content);
  const size = bytes.length;
  const length = size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff];
  return concatBytes([Uint8Array.of(tag, ...length), bytes]);
}

export function sequence(...parts: readonly Uint8Array[]): Uint8Array {
  return value(TAG.sequence, ...parts);
}

export function setOf(part: Uint8Array): Uint8Array {
  return value(TAG.set, part);
}

export function octets(bytes: Uint8Array): Uint8Array {
  return value(TAG.octets, bytes);
}

/** Encodes a bit string. `unusedBits` is the number of padding bits at the end of the last byte. */
export function bitString(bytes: Uint8Array, unusedBits = 0): Uint8Array {
  return value(TAG.bits, Uint8Array.of(unusedBits), bytes);
}

export function text(content: string): Uint8Array {
  return value(TAG.text, utf8(content));
}

export function booleanTrue(): Uint8Array {
  return value(TAG.boolean, Uint8Array.of(0xff));
}

/** Encodes a non-negative integer. `bytes` must be big-endian, without leading zeros. */
export function integer(bytes: Uint8Array): Uint8Array {
  const isNegative = (bytes[0] ?? 0) >= 0x80;
  return value(TAG.integer, isNegative ? Uint8Array.of(0) : new Uint8Array(0), bytes);
}

/** Encodes an object identifier, such as `2.5.29.17`. */
export function oid(dotted: string): Uint8Array {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number);
  const bytes = [first * 40 + second];
  for (const part of rest) {
    const groups = [part & 0x7f];
    for (let left = part >>> 7; left > 0; left >>>= 7) groups.unshift((left & 0x7f) | 0x80);
    bytes.push(...groups);
  }
  return value(TAG.oid, Uint8Array.from(bytes));
}

/** Encodes a time given in Unix milliseconds, truncated to whole seconds. */
export function time(atMs: number): Uint8Array {
  const at = new Date(atMs);
  const digits = `${at.toISOString().replace(/[-:T]|\.\d+/g, '')}`;
  return at.getUTCFullYear() < FOUR_DIGIT_YEAR ? value(0x17, utf8(digits.slice(2))) : value(0x18, utf8(digits));
}

/** Encodes a constructed value with the context-specific tag number `tagNumber`. */
export function tagged(tagNumber: number, ...content: readonly Uint8Array[]): Uint8Array {
  return value(CONSTRUCTED_CONTEXT + tagNumber, ...content);
}

/** Encodes a primitive value with the context-specific tag number `tagNumber`. */
export function taggedBytes(tagNumber: number, bytes: Uint8Array): Uint8Array {
  return value(PRIMITIVE_CONTEXT + tagNumber, bytes);
}

/** Converts DER to the textual encoding of RFC 7468. */
export function pem(label: string, der: Uint8Array): string {
  const lines =
    Buffer.from(der)
      .toString('base64')
      .match(/.{1,64}/g) ?? [];
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`;
}
