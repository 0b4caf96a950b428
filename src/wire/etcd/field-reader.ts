/** Reads the fields of a protobuf message in wire order. */
import { DecodeError } from '../../base/errors.ts';

const VARINT = 0;
const FIXED64 = 1;
const BYTES = 2;
const FIXED32 = 5;
const TWO_32 = 0x1_0000_0000;
/** If the upper 32 bits of a number reach this value, the number is at least 2^53. */
const SAFE_HIGH = 0x20_0000;

/**
 * A cursor over the fields of a message.
 *
 * ```ts
 * const reader = new FieldReader(bytes);
 * while (reader.next())
 *   if (reader.field === 1) key = reader.bytes();
 *   else reader.skip();
 * ```
 *
 * Every method throws {@link DecodeError} if the data is not valid protobuf or the field has a different wire type.
 */
export class FieldReader {
  /** The number of the current field. */
  field = 0;
  readonly #bytes: Uint8Array;
  readonly #end: number;
  #at = 0;
  #type = 0;
  /** The unsigned 32-bit halves of the last varint. */
  #low = 0;
  #high = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#end = bytes.length;
  }

  /**
   * Advances to the next field, and returns false at the end of the message. The current field must be read or skipped
   * first.
   */
  next(): boolean {
    if (this.#at >= this.#end) return false;
    this.#varint();
    this.field = this.#low >>> 3;
    this.#type = this.#low & 7;
    if (this.field === 0 || this.#high !== 0) throw new DecodeError('illegal tag');
    return true;
  }

  /** Returns a view into the message's memory, without copying. */
  bytes(): Uint8Array {
    this.#expect(BYTES);
    return this.#take();
  }

  text(): string {
    this.#expect(BYTES);
    const bytes = this.#take();
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
  }

  bool(): boolean {
    this.#expect(VARINT);
    this.#varint();
    return this.#low !== 0 || this.#high !== 0;
  }

  uint32(): number {
    this.#expect(VARINT);
    this.#varint();
    return this.#low;
  }

  /** Reads a signed integer, clamped to the safe integer range. */
  int64(): number {
    this.#expect(VARINT);
    this.#varint();
    if (this.#high === 0) return this.#low;
    if (this.#high < SAFE_HIGH) return this.#high * TWO_32 + this.#low;
    if (this.#high < 0x8000_0000) return Number.MAX_SAFE_INTEGER;
    const value = (this.#high - TWO_32) * TWO_32 + this.#low;
    return Math.max(value, Number.MIN_SAFE_INTEGER);
  }

  /** Reads an unsigned integer, clamped to the largest safe integer. */
  uint64(): number {
    this.#expect(VARINT);
    this.#varint();
    return this.#high < SAFE_HIGH ? this.#high * TWO_32 + this.#low : Number.MAX_SAFE_INTEGER;
  }

  /** Reads all 64 bits as a decimal string. */
  int64Text(): string {
    this.#expect(VARINT);
    this.#varint();
    return this.#high < SAFE_HIGH ? this.#safeText() : BigInt.asIntN(64, this.#big()).toString();
  }

  uint64Text(): string {
    this.#expect(VARINT);
    this.#varint();
    return this.#high < SAFE_HIGH ? this.#safeText() : this.#big().toString();
  }

  /** Reads a repeated numeric field, which is either packed or a single value. It ignores the values beyond `max`. */
  packed(max: number = Number.POSITIVE_INFINITY): number[] {
    if (this.#type === VARINT) return [this.uint32()];
    const reader = new FieldReader(this.bytes());
    const values: number[] = [];
    while (reader.#at < reader.#end && values.length < max) {
      reader.#varint();
      values.push(reader.#low);
    }
    return values;
  }

  skip(): void {
    if (this.#type === VARINT) this.#varint();
    else if (this.#type === BYTES) this.#take();
    else if (this.#type === FIXED64) this.#advance(8);
    else if (this.#type === FIXED32) this.#advance(4);
    else throw new DecodeError(`illegal wireType ${this.#type}`);
  }

  #expect(type: number): void {
    if (this.#type !== type) throw new DecodeError(`wrong wireType = ${this.#type} for field ${this.field}`);
  }

  #take(): Uint8Array {
    this.#varint();
    const from = this.#at;
    this.#advance(this.#high * TWO_32 + this.#low);
    // Avoid `subarray`, because on a Buffer it returns another Buffer, whose `slice` method does not copy.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + from, this.#at - from);
  }

  #advance(count: number): void {
    if (count > this.#end - this.#at) throw new DecodeError('unexpected EOF');
    this.#at += count;
  }

  #varint(): void {
    const first = this.#byte();
    this.#low = first & 0x7f;
    this.#high = 0;
    if (first < 0x80) return;
    for (let shift = 7; shift < 70; shift += 7) {
      const byte = this.#byte();
      const part = byte & 0x7f;
      if (shift < 28) this.#low |= part << shift;
      else if (shift === 28) {
        this.#low = (this.#low | (part << 28)) >>> 0;
        this.#high = part >>> 4;
      } else this.#high = (this.#high | (part << (shift - 32))) >>> 0;
      if (byte < 0x80) return;
    }
    throw new DecodeError('integer overflow');
  }

  #byte(): number {
    if (this.#at >= this.#end) throw new DecodeError('unexpected EOF');
    return this.#bytes[this.#at++] as number;
  }

  #safeText(): string {
    return String(this.#high * TWO_32 + this.#low);
  }

  #big(): bigint {
    return (BigInt(this.#high) << 32n) | BigInt(this.#low);
  }
}
