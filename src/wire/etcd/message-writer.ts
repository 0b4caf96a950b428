/**
 * Writes protobuf messages back to front, so that the length of a nested message is known by the time its prefix is
 * written. Callers write fields, and the items of a list, in reverse order.
 */
import { utf8 } from '../../base/bytes.ts';

const INITIAL_BYTES = 4_096;
/** The largest message that `finish` copies. A larger one takes ownership of the writer's buffer instead. */
const COPIED_BYTES_MAX = 16_384;
const VARINT_BYTES_MAX = 10;
const TWO_32 = 0x1_0000_0000;

export class MessageWriter {
  #bytes: Buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  /** The written data extends from this offset to the end of the buffer. */
  #at = INITIAL_BYTES;

  /** The number of bytes written so far, which callers pass to {@link message}. */
  get size(): number {
    return this.#bytes.length - this.#at;
  }

  /**
   * Discards any bytes left by a failed encoding. The writer is shared, so those bytes would otherwise become part of
   * another client's reply. If the size of the message is known, passing it avoids growing the buffer repeatedly.
   */
  begin(size = 0): void {
    if (size + VARINT_BYTES_MAX > this.#bytes.length) this.#bytes = Buffer.allocUnsafeSlow(size + VARINT_BYTES_MAX);
    this.#at = this.#bytes.length;
  }

  /** Returns the encoded message and resets the writer. The writer never modifies the returned bytes. */
  finish(): Uint8Array {
    const bytes = this.#bytes;
    const from = this.#at;
    if (bytes.length - from > COPIED_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
      this.#at = INITIAL_BYTES;
      return bytes.subarray(from);
    }
    this.#at = bytes.length;
    const copy = Buffer.allocUnsafe(bytes.length - from);
    bytes.copy(copy, 0, from);
    return copy;
  }

  /** Completes a nested message. `sizeBefore` is the value of `size` before the message's fields were written. */
  message(field: number, sizeBefore: number): void {
    this.prefix(field, this.size - sizeBefore);
  }

  /** Writes the tag and the length of a field that holds `length` bytes. */
  prefix(field: number, length: number): void {
    this.#varint(length);
    this.#varint(field * 8 + 2);
  }

  bytes(field: number, value: Uint8Array): void {
    this.raw(value);
    this.#varint(value.length);
    this.#varint(field * 8 + 2);
  }

  text(field: number, value: string): void {
    this.bytes(field, utf8(value));
  }

  /** Writes a signed integer, which is exact up to 2^53. This is also used for booleans and enums. */
  number(field: number, value: number): void {
    if (value >= 0) this.#varint(value);
    else this.#varint64((value % TWO_32) >>> 0, Math.floor(value / TWO_32) >>> 0);
    this.#varint(field * 8);
  }

  /** Writes a 64-bit integer that is given as a decimal string. */
  numberText(field: number, value: string): void {
    if (value.length < 16) return this.number(field, Number(value));
    const bits = BigInt.asUintN(64, BigInt(value));
    this.#varint64(Number(bits & 0xffff_ffffn), Number(bits >> 32n));
    this.#varint(field * 8);
  }

  packed(field: number, values: readonly number[]): void {
    const before = this.size;
    for (let i = values.length - 1; i >= 0; i--) this.#varint(values[i] as number);
    this.message(field, before);
  }

  /** Writes fields that are already encoded. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#at -= bytes.length;
    this.#bytes.set(bytes, this.#at);
  }

  #varint(value: number): void {
    this.#reserve(VARINT_BYTES_MAX);
    const bytes = this.#bytes;
    if (value < 0x80) {
      bytes[--this.#at] = value;
      return;
    }
    let size = 2;
    for (let limit = 0x4000; value >= limit; limit *= 0x80) size += 1;
    this.#at -= size;
    let at = this.#at;
    let rest = value;
    // Bitwise operators keep only the low 32 bits, so they can mask a larger number, but not shift it.
    for (; rest >= 0x8000_0000; rest = Math.floor(rest / 0x80)) bytes[at++] = (rest & 0x7f) | 0x80;
    for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
    bytes[at] = rest;
  }

  #varint64(low: number, high: number): void {
    if (high < 0x20_0000) return this.#varint(high * TWO_32 + low);
    const parts: number[] = [];
    let lower = low;
    let upper = high;
    while (upper > 0 || lower >= 0x80) {
      parts.push((lower & 0x7f) | 0x80);
      lower = ((lower >>> 7) | (upper << 25)) >>> 0;
      upper >>>= 7;
    }
    this.raw(Uint8Array.from([...parts, lower]));
  }

  #reserve(count: number): void {
    if (count <= this.#at) return;
    const { size } = this;
    const grown = Buffer.allocUnsafeSlow(Math.max(this.#bytes.length * 2, size + count + INITIAL_BYTES));
    this.#bytes.copy(grown, grown.length - size, this.#at);
    this.#bytes = grown;
    this.#at = grown.length - size;
  }
}
