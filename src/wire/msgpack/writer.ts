/**
 * Writes msgpack in the form that gossip peers expect: the old specification, with a single raw type for text and
 * bytes, minimal integer widths, and full-width float64. The caller must sort struct keys bytewise. See
 * serf-wire.md 2.1. The agent RPC protocol uses the new specification, in which text and bytes are separate types
 * (serf-wire.md 20.1).
 */
import { assert } from '../../base/assert.ts';
import { ByteWriter, utf8 } from '../../base/bytes.ts';

const TWO_32 = 0x1_0000_0000;

/**
 * `raw` is the old specification, which treats text and bytes alike. `parted` is the new one, which has str8 and bin.
 */
type TextFamily = 'raw' | 'parted';

export class MsgpackWriter {
  readonly #out: ByteWriter;
  readonly #family: TextFamily;

  constructor(initialSize = 128, family: TextFamily = 'raw') {
    this.#out = new ByteWriter(initialSize);
    this.#family = family;
  }

  get size(): number {
    return this.#out.size;
  }

  /** Starts a map of `count` entries. Write the keys and values alternately after it. */
  mapHeader(count: number): this {
    return this.#header(count, 0x80, 0xde);
  }

  /** Starts an array of `count` items. */
  arrayHeader(count: number): this {
    return this.#header(count, 0x90, 0xdc);
  }

  /** Writes nil, as Go does for a nil slice, map or pointer. An empty but non-nil value is written as empty instead. */
  nil(): this {
    this.#out.u8(0xc0);
    return this;
  }

  bool(value: boolean): this {
    this.#out.u8(value ? 0xc3 : 0xc2);
    return this;
  }

  /** Writes a 64-bit integer in as few bytes as possible. Non-negative values always use the unsigned family. */
  int(value: number | bigint): this {
    if (typeof value === 'bigint') return this.#wideInt(value);
    assert(Number.isSafeInteger(value), 'only safe integers may be written');
    if (value < 0) return this.#negativeInt(value);
    if (value < 0x80) this.#out.u8(value);
    else if (value < 0x100) this.#out.u8(0xcc).u8(value);
    else if (value < 0x1_0000) this.#out.u8(0xcd).u16(value);
    else if (value < TWO_32) this.#out.u8(0xce).u32(value);
    else this.#out.u8(0xcf).u64(value);
    return this;
  }

  float64(value: number): this {
    this.#out.u8(0xcb).f64(value);
    return this;
  }

  text(value: string): this {
    const encoded = utf8(value);
    if (this.#family === 'raw' || encoded.length < 32 || encoded.length > 0xff) return this.#raw(encoded);
    this.#out.u8(0xd9).u8(encoded.length).raw(encoded);
    return this;
  }

  /**
   * Writes a byte string. In old-specification mode, bytes and text share one type, and bin and str8 are never used
   * because old peers reject them.
   */
  bytes(value: Uint8Array): this {
    if (this.#family === 'raw') return this.#raw(value);
    const size = value.length;
    if (size < 0x100) this.#out.u8(0xc4).u8(size);
    else if (size < 0x1_0000) this.#out.u8(0xc5).u16(size);
    else this.#out.u8(0xc6).u32(size);
    this.#out.raw(value);
    return this;
  }

  #raw(value: Uint8Array): this {
    const size = value.length;
    if (size < 32) this.#out.u8(0xa0 | size);
    else if (size < 0x1_0000) this.#out.u8(0xda).u16(size);
    else this.#out.u8(0xdb).u32(size);
    this.#out.raw(value);
    return this;
  }

  bytesOrNil(value: Uint8Array | undefined): this {
    return value === undefined ? this.nil() : this.bytes(value);
  }

  /** Appends bytes unchanged, such as a message's type byte or values that are already encoded. */
  raw(encoded: Uint8Array): this {
    this.#out.raw(encoded);
    return this;
  }

  u8(byte: number): this {
    this.#out.u8(byte);
    return this;
  }

  /** Returns a copy of the written data. */
  finish(): Uint8Array {
    return this.#out.finish();
  }

  #header(count: number, fix: number, wide: number): this {
    assert(
      Number.isSafeInteger(count) && count >= 0 && count < TWO_32,
      'a map or array must have fewer than 2^32 entries',
    );
    if (count < 16) this.#out.u8(fix | count);
    else if (count < 0x1_0000) this.#out.u8(wide).u16(count);
    else this.#out.u8(wide + 1).u32(count);
    return this;
  }

  #negativeInt(value: number): this {
    if (value >= -32) this.#out.u8(value & 0xff);
    else if (value >= -0x80) this.#out.u8(0xd0).u8(value & 0xff);
    else if (value >= -0x8000) this.#out.u8(0xd1).u16(value & 0xffff);
    else if (value >= -0x8000_0000) this.#out.u8(0xd2).u32(value >>> 0);
    else
      this.#out
        .u8(0xd3)
        .u32(Math.floor(value / TWO_32) >>> 0)
        .u32(value >>> 0);
    return this;
  }

  #wideInt(value: bigint): this {
    if (value >= BigInt(Number.MIN_SAFE_INTEGER) && value <= BigInt(Number.MAX_SAFE_INTEGER))
      return this.int(Number(value));
    assert(value >= -(1n << 63n) && value < 1n << 64n, 'only integers that fit in 64 bits may be written');
    const bits = BigInt.asUintN(64, value);
    this.#out
      .u8(value < 0n ? 0xd3 : 0xcf)
      .u32(Number(bits >> 32n))
      .u32(Number(bits & 0xffff_ffffn));
    return this;
  }
}
