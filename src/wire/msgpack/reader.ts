/**
 * A lenient msgpack reader for data from peers. It accepts signed and unsigned integers of any width, str8 and bin for
 * both text and bytes, and nil as the zero value. Lengths are never trusted, and all sizes are bounded. An incomplete
 * value causes a different error than an invalid one, because messages on TCP streams have no length prefix. See
 * serf-wire.md 2.2.
 */
import { EMPTY_BYTES, fromUtf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';

/** The push/pull limit of 20 MiB, plus an allowance for its envelope. */
export const MSGPACK_BYTES_MAX: number = 21 * 1024 * 1024;
/**
 * The maximum total number of array elements and map entries that one reader accepts. An item can take one byte on the
 * wire, or less when compressed, but a hundred in memory.
 */
export const MSGPACK_ITEMS_MAX = 524_288;
/** The maximum depth to which `value` reads nested maps and arrays. Real messages need four levels. */
export const MSGPACK_DEPTH_MAX = 16;

/**
 * Indicates that a value is valid so far, but incomplete. In a datagram, this is an error like any other
 * {@link DecodeError}. On a stream, wait for more bytes and read again from the start of the message.
 */
export class NeedMoreBytes extends DecodeError {}

export type MsgpackValue =
  | undefined
  | boolean
  | number
  | bigint
  | Uint8Array
  | readonly MsgpackValue[]
  | ReadonlyMap<MsgpackValue, MsgpackValue>;

/** The reader function for each field of a struct, keyed by the exact field name. */
export type FieldReaders<T> = { readonly [K in keyof T]-?: (reader: MsgpackReader) => T[K] };

/**
 * Reads msgpack values from a buffer. The byte strings that it returns are views into the input. Every read can throw
 * {@link DecodeError}, including {@link NeedMoreBytes}.
 */
export class MsgpackReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #bytesMax: number;
  #at: number;
  #items = 0;

  constructor(bytes: Uint8Array, at = 0, bytesMax: number = MSGPACK_BYTES_MAX) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#at = at;
    this.#bytesMax = bytesMax;
  }

  /** The offset of the next byte to read. */
  get at(): number {
    return this.#at;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  /** Reads one raw byte, such as a message type. */
  byte(): number {
    return this.#view.getUint8(this.#take(1));
  }

  /** Reads `count` raw bytes. */
  raw(count: number): Uint8Array {
    const at = this.#take(count);
    return this.#bytes.subarray(at, at + count);
  }

  /** Consumes the next value if it is nil, and returns whether it was. */
  isNil(): boolean {
    if (this.left < 1) throw new NeedMoreBytes('a value is missing');
    if (this.#bytes[this.#at] !== 0xc0) return false;
    this.#at += 1;
    return true;
  }

  bool(): boolean {
    const tag = this.byte();
    if (tag === 0xc3) return true;
    if (tag === 0xc2 || tag === 0xc0) return false;
    throw wrongType('a boolean', tag);
  }

  u8(): number {
    return this.#unsigned(0xff);
  }

  u16(): number {
    return this.#unsigned(0xffff);
  }

  u32(): number {
    return this.#unsigned(0xffff_ffff);
  }

  /** Reads an unsigned integer, and rejects values above 2^53 - 1. */
  u64(): number {
    return this.#unsigned(Number.MAX_SAFE_INTEGER);
  }

  /** Reads a signed integer, and rejects values whose magnitude exceeds 2^53 - 1. */
  i64(): number {
    const value = this.#integer();
    if (typeof value === 'bigint') throw new DecodeError('a 64-bit number exceeds 2^53 - 1');
    return value;
  }

  /** Reads a float of either width. Integers are also accepted. */
  float64(): number {
    const tag = this.#peek();
    if (tag === 0xcb) return this.#view.getFloat64(this.#take(9) + 1);
    if (tag === 0xca) return this.#view.getFloat32(this.#take(5) + 1);
    return this.i64();
  }

  text(sizeMax: number = this.#bytesMax): string {
    return fromUtf8(this.bytes(sizeMax));
  }

  /** Reads a str or bin value as a view into the input. Nil is read as empty. */
  bytes(sizeMax: number = this.#bytesMax): Uint8Array {
    return this.bytesOrNil(sizeMax) ?? EMPTY_BYTES;
  }

  bytesOrNil(sizeMax: number = this.#bytesMax): Uint8Array | undefined {
    const tag = this.byte();
    if (tag === 0xc0) return undefined;
    const size = this.#rawSize(tag);
    if (size === undefined) throw wrongType('text or bytes', tag);
    if (size > sizeMax) throw new DecodeError(`a field is ${size} bytes long, but the limit is ${sizeMax}`);
    return this.raw(size);
  }

  /** Returns the number of items that follow, or undefined for nil. */
  arrayHeader(countMax: number = this.#bytesMax): number | undefined {
    return this.#header({ fix: 0x90, wide: 0xdc, countMax, what: 'an array' });
  }

  /** Returns the number of key-value pairs that follow, or undefined for nil. */
  mapHeader(countMax: number = this.#bytesMax): number | undefined {
    return this.#header({ fix: 0x80, wide: 0xde, countMax, what: 'a map' });
  }

  /** Reads an array, calling `item` for each element. Nil is read as an empty array. */
  array<T>(item: (reader: MsgpackReader) => T, countMax: number = this.#bytesMax): T[] {
    const count = this.arrayHeader(countMax) ?? 0;
    const items: T[] = [];
    for (let i = 0; i < count; i++) items.push(item(this));
    return items;
  }

  /**
   * Reads a map with known keys in any order. Missing fields keep their value from `zero`, unknown keys are skipped,
   * and the last of any duplicate keys wins. Nil is read as `zero`.
   */
  struct<T extends object>(fields: FieldReaders<T>, zero: T): T {
    const count = this.mapHeader() ?? 0;
    const result: T = { ...zero };
    for (let i = 0; i < count; i++) {
      const key = this.text();
      if (Object.hasOwn(fields, key)) {
        const known = key as keyof T;
        result[known] = fields[known](this);
      } else this.skip();
    }
    return result;
  }

  /** Skips one complete value of any type. It is not recursive, so deep nesting cannot overflow the stack. */
  skip(): void {
    for (let pending = 1; pending > 0; pending--) {
      const tag = this.#peek();
      const size = FIXED_SIZES[tag];
      if (size !== undefined) this.#take(size);
      else pending += this.#skipSized(tag);
    }
  }

  /**
   * Reads a value of any type. Text is returned as bytes, integers beyond 2^53 - 1 are returned as `bigint`, and
   * extension types are rejected.
   */
  value(depthMax: number = MSGPACK_DEPTH_MAX): MsgpackValue {
    if (depthMax === 0) throw new DecodeError('values are nested too deeply');
    const tag = this.#peek();
    if (isMap(tag)) {
      const map = new Map<MsgpackValue, MsgpackValue>();
      const count = this.mapHeader() ?? 0;
      for (let i = 0; i < count; i++) map.set(this.value(depthMax - 1), this.value(depthMax - 1));
      return map;
    }
    if (isArray(tag)) return this.array((reader) => reader.value(depthMax - 1));
    if (tag === 0xc2 || tag === 0xc3) return this.bool();
    if (tag === 0xca || tag === 0xcb) return this.float64();
    if (isRaw(tag) || tag === 0xc0) return this.bytesOrNil();
    return this.#integer();
  }

  #peek(): number {
    const tag = this.#bytes[this.#at];
    if (tag === undefined) throw new NeedMoreBytes('a value is missing');
    return tag;
  }

  #unsigned(max: number): number {
    const value = this.#integer();
    if (value < 0) throw new DecodeError('unexpected negative number');
    if (typeof value === 'bigint' || value > max) throw new DecodeError(`a number exceeds ${max}`);
    return value;
  }

  #integer(): number | bigint {
    const tag = this.byte();
    if (tag < 0x80) return tag;
    if (tag >= 0xe0) return tag - 0x100;
    switch (tag) {
      case 0xc0:
        return 0;
      case 0xcc:
        return this.byte();
      case 0xcd:
        return this.#view.getUint16(this.#take(2));
      case 0xce:
        return this.#view.getUint32(this.#take(4));
      case 0xcf:
        return narrow(this.#view.getBigUint64(this.#take(8)));
      case 0xd0:
        return this.#view.getInt8(this.#take(1));
      case 0xd1:
        return this.#view.getInt16(this.#take(2));
      case 0xd2:
        return this.#view.getInt32(this.#take(4));
      case 0xd3:
        return narrow(this.#view.getBigInt64(this.#take(8)));
      default:
        throw wrongType('an integer', tag);
    }
  }

  /** Reads the length of a raw, str or bin value whose tag has just been read. Returns undefined for other types. */
  #rawSize(tag: number): number | undefined {
    if (tag >= 0xa0 && tag <= 0xbf) return tag & 0x1f;
    if (tag === 0xd9 || tag === 0xc4) return this.byte();
    if (tag === 0xda || tag === 0xc5) return this.#view.getUint16(this.#take(2));
    if (tag === 0xdb || tag === 0xc6) return this.#view.getUint32(this.#take(4));
    return undefined;
  }

  #header(kind: { fix: number; wide: number; countMax: number; what: string }): number | undefined {
    const tag = this.byte();
    let count: number;
    if (tag === 0xc0) return undefined;
    if ((tag & 0xf0) === kind.fix) count = tag & 0x0f;
    else if (tag === kind.wide) count = this.#view.getUint16(this.#take(2));
    else if (tag === kind.wide + 1) count = this.#view.getUint32(this.#take(4));
    else throw wrongType(kind.what, tag);
    if (count > kind.countMax)
      throw new DecodeError(`${kind.what} has length ${count}, but the limit is ${kind.countMax}`);
    // Each item takes at least one byte, so a count above the remaining size means that the data is incomplete.
    if (count > this.left)
      throw new NeedMoreBytes(`${kind.what} has length ${count}, but only ${this.left} bytes remain`);
    this.#items += count;
    if (this.#items > MSGPACK_ITEMS_MAX) throw new DecodeError(`a message has more than ${MSGPACK_ITEMS_MAX} items`);
    return count;
  }

  /**
   * Skips a variable-size value, or only the header of a map or array. Returns the number of nested values that remain
   * to be skipped.
   */
  #skipSized(tag: number): number {
    if (isMap(tag)) return 2 * (this.mapHeader() ?? 0);
    if (isArray(tag)) return this.arrayHeader() ?? 0;
    if (isRaw(tag)) {
      this.bytesOrNil();
      return 0;
    }
    this.#take(1);
    let size: number;
    if (tag === 0xc7) size = this.byte();
    else if (tag === 0xc8) size = this.#view.getUint16(this.#take(2));
    else if (tag === 0xc9) size = this.#view.getUint32(this.#take(4));
    else throw wrongType('a value', tag);
    if (size > this.#bytesMax)
      throw new DecodeError(`an extension is ${size} bytes long, but the limit is ${this.#bytesMax}`);
    this.#take(size + 1);
    return 0;
  }

  #take(count: number): number {
    if (count > this.left)
      throw new NeedMoreBytes(`expected ${count} bytes at offset ${this.#at}, but only ${this.left} are left`);
    const at = this.#at;
    this.#at += count;
    return at;
  }
}

/** The total size of each fixed-size value including its tag, indexed by tag. Other tags map to undefined. */
const FIXED_SIZES: readonly (number | undefined)[] = Array.from({ length: 256 }, (_, tag) => {
  const isFixint = tag < 0x80 || tag >= 0xe0;
  const isNilOrBoolean = tag === 0xc0 || tag === 0xc2 || tag === 0xc3;
  if (isFixint || isNilOrBoolean) return 1;
  if (tag === 0xca) return 5;
  if (tag === 0xcb) return 9;
  if (tag >= 0xcc && tag <= 0xcf) return 1 + 2 ** (tag - 0xcc);
  if (tag >= 0xd0 && tag <= 0xd3) return 1 + 2 ** (tag - 0xd0);
  if (tag >= 0xd4 && tag <= 0xd8) return 2 + 2 ** (tag - 0xd4);
  return undefined;
});

function isMap(tag: number): boolean {
  return (tag & 0xf0) === 0x80 || tag === 0xde || tag === 0xdf;
}

function isArray(tag: number): boolean {
  return (tag & 0xf0) === 0x90 || tag === 0xdc || tag === 0xdd;
}

function isRaw(tag: number): boolean {
  return (tag & 0xe0) === 0xa0 || (tag >= 0xd9 && tag <= 0xdb) || (tag >= 0xc4 && tag <= 0xc6);
}

function narrow(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

function wrongType(wanted: string, tag: number): DecodeError {
  return new DecodeError(`expected ${wanted}, found type 0x${tag.toString(16)}`);
}
