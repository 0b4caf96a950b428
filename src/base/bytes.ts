/** A growable big-endian writer, a bounds-checked reader, and a few `Uint8Array` helpers. */
import { assert } from './assert.ts';
import { DecodeError } from './errors.ts';

const TWO_32 = 0x1_0000_0000;
/**
 * The maximum number of arguments to pass to `String.fromCharCode` in one call. A few thousand are safe with any stack
 * size.
 */
const CHARACTERS_PER_CALL = 1_024;
const textEncoder: InstanceType<typeof TextEncoder> = new TextEncoder();
const textDecoder: InstanceType<typeof TextDecoder> = new TextDecoder('utf-8', { fatal: true });

/** V8 keeps arrays up to this size on its heap, where they are cheap as long as no view of them is created. */
const HEAP_BYTES_MAX = 64;
const float: DataView = new DataView(new ArrayBuffer(8));

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/**
 * The length limit for the ASCII fast path. Longer or non-ASCII strings use the platform's encoder, which is slower for
 * short strings such as names and tags.
 */
const SHORT_TEXT = 64;

export function utf8(text: string): Uint8Array {
  if (text.length > SHORT_TEXT) return textEncoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return textEncoder.encode(text);
    bytes[i] = code;
  }
  return bytes;
}

/** Returns the length of `utf8(text)`, without allocating if the text is ASCII. */
export function utf8Length(text: string): number {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return textEncoder.encode(text).length;
  return text.length;
}

/**
 * Returns a copy that has the same class as the input. Calling `slice` is not enough, because on a Buffer it returns a
 * view.
 */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes);
}

/** Encodes a string as UTF-8, or copies a byte array so that the caller may reuse its buffer immediately. */
export function toOwnBytes(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? utf8(value) : new Uint8Array(value);
}

/**
 * Returns the bytes in a dedicated buffer, copying them if necessary. Cloning a view would clone its whole underlying
 * buffer.
 */
export function compactBytes(bytes: Uint8Array): Uint8Array {
  return bytes.byteLength === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
}

/**
 * Returns a plain Uint8Array view of the same memory. Sockets return Buffers, whose `slice` does not copy, and whose
 * memory may be a shared pool that must not be transferred to another thread.
 */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Decodes UTF-8. Throws {@link DecodeError} if the bytes are invalid. */
export function fromUtf8(bytes: Uint8Array): string {
  if (bytes.length <= SHORT_TEXT && isAscii(bytes))
    return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  try {
    return textDecoder.decode(bytes);
  } catch (cause) {
    throw new DecodeError('text is not valid UTF-8', { cause });
  }
}

/**
 * Detects a leading byte order mark. {@link fromUtf8} drops it, so such a string does not survive a round trip. The
 * string must be kept out of the replicated state, or a replica restored from a snapshot would diverge from the others.
 */
export function startsWithByteOrderMark(text: string): boolean {
  return text.startsWith('\uFEFF');
}

function isAscii(bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) if ((bytes[i] as number) > 0x7f) return false;
  return true;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let size = 0;
  for (const part of parts) size += part.length;
  const out = new Uint8Array(size);
  let at = 0;
  for (const part of parts) {
    out.set(part, at);
    at += part.length;
  }
  return out;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * Compares two arrays lexicographically as unsigned bytes, and returns a negative number, zero or a positive number. A
 * prefix sorts first.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shorter = Math.min(a.length, b.length);
  for (let i = 0; i < shorter; i++) {
    const difference = (a[i] as number) - (b[i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/**
 * Returns a string with one character per byte. It can be used as a map key, and sorts in the same order as the bytes
 * when compared with `<`.
 */
export function binaryText(bytes: Uint8Array): string {
  // Spreading the bytes would run an iterator, which takes several times as long.
  if (bytes.length <= CHARACTERS_PER_CALL) return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  let text = '';
  for (let at = 0; at < bytes.length; at += CHARACTERS_PER_CALL)
    text += String.fromCharCode(...bytes.subarray(at, at + CHARACTERS_PER_CALL));
  return text;
}

/**
 * A growable writer. It sets bytes individually, because creating a `DataView` costs as much as writing a message of a
 * few dozen bytes.
 */
export class ByteWriter {
  #bytes: Uint8Array;
  #size = 0;

  /** `capacity` is the expected number of bytes, or a buffer to write into. */
  constructor(capacity: number | Uint8Array = 256) {
    this.#bytes = typeof capacity === 'number' ? new Uint8Array(capacity) : capacity;
  }

  get size(): number {
    return this.#size;
  }

  u8(value: number): this {
    if (this.#size === this.#bytes.length) this.#reserve(1);
    this.#bytes[this.#size] = value;
    this.#size += 1;
    return this;
  }

  u16(value: number): this {
    this.#reserve(2);
    this.#bytes[this.#size] = value >>> 8;
    this.#bytes[this.#size + 1] = value;
    this.#size += 2;
    return this;
  }

  u32(value: number): this {
    this.#reserve(4);
    this.#setU32(this.#size, value);
    this.#size += 4;
    return this;
  }

  /** Writes a non-negative safe integer as eight bytes. */
  u64(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, 'a u64 must be a non-negative safe integer');
    this.#reserve(8);
    this.#setU64(this.#size, value);
    this.#size += 8;
    return this;
  }

  f64(value: number): this {
    float.setFloat64(0, value);
    return this.u32(float.getUint32(0)).u32(float.getUint32(4));
  }

  /** Writes a non-negative safe integer as LEB128. */
  varint(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, 'a varint must be a non-negative safe integer');
    if (value < 0x80) return this.u8(value);
    let rest = value;
    while (rest >= 0x80) {
      this.u8((rest & 0x7f) | 0x80);
      rest = Math.floor(rest / 0x80);
    }
    return this.u8(rest);
  }

  raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#size);
    this.#size += bytes.length;
    return this;
  }

  /** Writes the length as a varint, followed by the bytes. */
  blob(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes);
  }

  /** Writes the length as a varint, followed by the UTF-8 bytes. */
  text(text: string): this {
    return this.blob(utf8(text));
  }

  bool(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  /**
   * Appends the output of `write`, prefixed with its length (`u64`). This avoids building large content elsewhere and
   * copying it.
   */
  section(write: (out: this) => void): this {
    const end = this.beginSection();
    write(this);
    end();
    return this;
  }

  /** Starts a length-prefixed section that is written incrementally. The returned function ends the section. */
  beginSection(): () => void {
    const start = this.u64(0).#size;
    return () => {
      this.#setU64(start - 8, this.#size - start);
    };
  }

  /** Keeps only the first `size` bytes. No section may be open. */
  truncate(size: number): void {
    this.#size = Math.min(this.#size, size);
  }

  /** Removes the first `count` bytes. No section may be open. */
  discard(count: number): void {
    if (count > 0) this.#bytes.copyWithin(0, count, this.#size);
    this.#size -= count;
  }

  /** Returns a copy of the first `countMax` bytes, or of all bytes if there are fewer. */
  copyOfStart(countMax: number): Uint8Array {
    return this.#bytes.slice(0, Math.min(countMax, this.#size));
  }

  /** Returns a copy of the written bytes. */
  finish(): Uint8Array {
    return this.#bytes.slice(0, this.#size);
  }

  /**
   * Returns the written bytes, copying them only if that is cheaper than a view. The writer must not be used afterward.
   */
  take(): Uint8Array {
    return this.#bytes.length <= HEAP_BYTES_MAX ? this.finish() : this.#bytes.subarray(0, this.#size);
  }

  #reserve(count: number): void {
    const wanted = this.#size + count;
    if (wanted <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(wanted, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#size));
    this.#bytes = grown;
  }

  #setU32(at: number, value: number): void {
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  #setU64(at: number, value: number): void {
    this.#setU32(at, Math.floor(value / TWO_32));
    this.#setU32(at + 4, value >>> 0);
  }
}

/**
 * A reader that throws {@link DecodeError} on any out-of-bounds read. The views that it returns share the input's
 * memory.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #at: number;
  #itemsLeft: number;

  /** `itemsMax` limits the sum of all results of {@link count}. */
  constructor(bytes: Uint8Array, at = 0, itemsMax: number = bytes.length) {
    this.#bytes = bytes;
    this.#at = at;
    this.#itemsLeft = itemsMax;
  }

  get at(): number {
    return this.#at;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  /** Returns the next byte without consuming it. */
  peek(): number {
    const byte = this.u8();
    this.#at -= 1;
    return byte;
  }

  u16(): number {
    const at = this.#take(2);
    return ((this.#bytes[at] as number) << 8) | (this.#bytes[at + 1] as number);
  }

  u32(): number {
    return this.#u32At(this.#take(4));
  }

  /** Reads a 64-bit integer, rejecting values above 2^53 - 1. */
  u64(): number {
    const at = this.#take(8);
    const value = this.#u32At(at) * TWO_32 + this.#u32At(at + 4);
    if (!Number.isSafeInteger(value)) throw new DecodeError('a 64-bit number exceeds 2^53 - 1');
    return value;
  }

  f64(): number {
    const at = this.#take(8);
    float.setUint32(0, this.#u32At(at));
    float.setUint32(4, this.#u32At(at + 4));
    return float.getFloat64(0);
  }

  /** Reads a varint, rejecting values above 2^53 - 1. */
  varint(): number {
    let value = 0;
    let factor = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.u8();
      value += (byte & 0x7f) * factor;
      if (!Number.isSafeInteger(value)) throw new DecodeError('a varint exceeds 2^53 - 1');
      if (byte < 0x80) return value;
      factor *= 0x80;
    }
    throw new DecodeError('a varint is longer than eight bytes');
  }

  /** Reads the length of a list whose items take at least one byte each. */
  count(): number {
    const count = this.varint();
    this.#itemsLeft -= count;
    if (this.#itemsLeft < 0) throw new DecodeError(`too many items in a message: a list has ${count}`);
    return count;
  }

  raw(count: number): Uint8Array {
    const at = this.#take(count);
    return this.#bytes.subarray(at, at + count);
  }

  blob(countMax: number = Number.MAX_SAFE_INTEGER): Uint8Array {
    const count = this.varint();
    if (count > countMax) throw new DecodeError(`a field of ${count} bytes exceeds the limit of ${countMax}`);
    return this.raw(count);
  }

  /** Reads a section written by {@link ByteWriter.section}. */
  section(): Uint8Array {
    return this.raw(this.u64());
  }

  text(countMax: number = Number.MAX_SAFE_INTEGER): string {
    return fromUtf8(this.blob(countMax));
  }

  bool(): boolean {
    const byte = this.u8();
    if (byte > 1) throw new DecodeError('a boolean must be 0 or 1');
    return byte === 1;
  }

  /** Throws if any bytes remain unread. */
  end(): void {
    if (this.left !== 0) throw new DecodeError(`${this.left} bytes are left over`);
  }

  #u32At(at: number): number {
    const bytes = this.#bytes;
    const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16);
    return (high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)) >>> 0;
  }

  #take(count: number): number {
    const at = this.#at;
    if (count < 0 || count > this.#bytes.length - at)
      throw new DecodeError(`expected ${count} bytes at offset ${at}, but only ${this.left} are left`);
    this.#at = at + count;
    return at;
  }
}
