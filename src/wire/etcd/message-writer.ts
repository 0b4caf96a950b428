/**
 * Writes protobuf messages from their end to their beginning: so the length in front of a message inside another is known when it is due.
 * Fields are written from the last to the first, those of a list too.
 */
import { utf8 } from '../../base/bytes.ts';

const FIRST_BYTES = 4_096;
/** A larger message is not copied: it takes the writer's memory with it. */
const COPIED_BYTES_MAX = 16_384;
const TWO_32 = 0x1_0000_0000;

export class MessageWriter {
  #bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  /** What is written lies between here and the end. */
  #at = FIRST_BYTES;

  /** Bytes written so far: what {@link message} wants to know. */
  get size(): number {
    return this.#bytes.length - this.#at;
  }

  /** Discards what a failed encoding has left. The writer is shared, so those bytes would become part of another client's reply. */
  begin(): void {
    this.#at = this.#bytes.length;
  }

  /** The message, in memory that nobody changes. The writer begins anew. */
  finish(): Uint8Array {
    const bytes = this.#bytes;
    const from = this.#at;
    if (bytes.length - from > COPIED_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafeSlow(FIRST_BYTES);
      this.#at = FIRST_BYTES;
      return bytes.subarray(from);
    }
    this.#at = bytes.length;
    const copy = Buffer.allocUnsafe(bytes.length - from);
    bytes.copy(copy, 0, from);
    return copy;
  }

  /** Closes a message of which the fields were written since the size was `sizeBefore`. */
  message(field: number, sizeBefore: number): void {
    this.#varint(this.size - sizeBefore);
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

  /** A whole number, exact up to 2^53, with its sign; also for boolean values and enums. */
  number(field: number, value: number): void {
    if (value >= 0) this.#varint(value);
    else this.#varint64((value % TWO_32) >>> 0, Math.floor(value / TWO_32) >>> 0);
    this.#varint(field * 8);
  }

  /** A whole number of 64 bits in decimal digits. */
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

  /** Fields that are encoded already. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#at -= bytes.length;
    this.#bytes.set(bytes, this.#at);
  }

  #varint(value: number): void {
    this.#reserve(10);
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
    // Operations on bits take 32 of them.
    for (; rest >= 0x8000_0000; rest = Math.floor(rest / 0x80)) bytes[at++] = (rest % 0x80) | 0x80;
    for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
    bytes[at] = rest;
  }

  #varint64(low: number, high: number): void {
    if (high < 0x20_0000) return this.#varint(high * TWO_32 + low);
    const parts: number[] = [];
    let [lower, upper] = [low, high];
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
    const grown = Buffer.allocUnsafeSlow(Math.max(this.#bytes.length * 2, size + count + FIRST_BYTES));
    this.#bytes.copy(grown, grown.length - size, this.#at);
    this.#bytes = grown;
    this.#at = grown.length - size;
  }
}
