/** Decodes header blocks (RFC 7541), and maintains the dynamic table that both sides keep for a connection. */
import { decodeHuffman } from './huffman.ts';
import { ERROR, Http2Fault } from './protocol.ts';

export interface HeaderField {
  readonly name: string;
  /** The value, with one character per byte. */
  readonly value: string;
  /**
   * Whether the field is valid according to RFC 9113 8.2.1. This is checked when the field is received, not each time
   * it is referenced by index.
   */
  readonly isValid: boolean;
}

const NAME = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const FORBIDDEN_IN_VALUE = /[\0\r\n]/;

/** The static table from appendix A. Each entry is written as `name` or `name value`. */
const STATIC_TABLE: readonly HeaderField[] = [
  ...[':authority', ':method GET', ':method POST', ':path /', ':path /index.html', ':scheme http', ':scheme https'],
  ...[':status 200', ':status 204', ':status 206', ':status 304', ':status 400', ':status 404', ':status 500'],
  ...['accept-charset', 'accept-encoding gzip, deflate', 'accept-language', 'accept-ranges', 'accept'],
  ...['access-control-allow-origin', 'age', 'allow', 'authorization', 'cache-control', 'content-disposition'],
  ...['content-encoding', 'content-language', 'content-length', 'content-location', 'content-range', 'content-type'],
  ...['cookie', 'date', 'etag', 'expect', 'expires', 'from', 'host', 'if-match', 'if-modified-since', 'if-none-match'],
  ...['if-range', 'if-unmodified-since', 'last-modified', 'link', 'location', 'max-forwards', 'proxy-authenticate'],
  ...['proxy-authorization', 'range', 'referer', 'refresh', 'retry-after', 'server', 'set-cookie'],
  ...['strict-transport-security', 'transfer-encoding', 'user-agent', 'vary', 'via', 'www-authenticate'],
].map((line) => {
  const [name = '', ...value] = line.split(' ');
  return { name, value: value.join(' '), isValid: true };
});

/** The overhead that is added to the lengths of the name and value to get a field's size (section 4.1). */
const FIELD_OVERHEAD = 32;
/** The default table size. This server never allows a different one. */
const TABLE_BYTES_MAX = 4_096;
/**
 * The maximum number of continuation bytes in an integer. The resulting 28 bits are enough for any length or index that
 * can occur.
 */
const INTEGER_BYTES_MAX = 4;

const NOTHING: Buffer = Buffer.alloc(0);

export class HpackDecoder {
  /**
   * A counter that increases whenever the table changes. A block that did not change the table decodes to the same
   * fields as long as this value is unchanged.
   */
  version = 0;
  /** Whether the last block exceeded the limit, in which case the fields beyond the limit were discarded. */
  isTruncated = false;
  readonly #listBytesMax: number;
  /** The dynamic table, oldest entry first. */
  readonly #table: HeaderField[] = [];
  #tableBytes = 0;
  #tableBytesMax = TABLE_BYTES_MAX;
  #bytes: Buffer = NOTHING;
  #at = 0;
  #end = 0;

  constructor(listBytesMax: number) {
    this.#listBytesMax = listBytesMax;
  }

  /**
   * Decodes a block. Throws {@link Http2Fault} if it is malformed, because the two sides' tables would be out of sync
   * afterward.
   */
  decode(bytes: Buffer, from: number, to: number): HeaderField[] {
    this.#bytes = bytes;
    this.#at = from;
    this.#end = to;
    const fields: HeaderField[] = [];
    let listBytes = 0;
    while (this.#at < to) {
      const first = bytes[this.#at] as number;
      if ((first & 0xe0) === 0x20) {
        if (listBytes > 0) throw compressionError('table size update after the first field');
        this.#resize(this.#integer(5));
        continue;
      }
      const field = this.#field(first);
      listBytes += sizeOf(field);
      if (listBytes <= this.#listBytesMax) fields.push(field);
    }
    this.isTruncated = listBytes > this.#listBytesMax;
    this.#bytes = NOTHING;
    return fields;
  }

  #field(first: number): HeaderField {
    if (first >= 0x80) return this.#entry(this.#integer(7));
    const isIndexed = first >= 0x40;
    const index = this.#integer(isIndexed ? 6 : 4);
    const name = index === 0 ? this.#text() : this.#entry(index).name;
    const value = this.#text();
    const field = { name, value, isValid: NAME.test(name) && !FORBIDDEN_IN_VALUE.test(value) };
    if (isIndexed) this.#insert(field);
    return field;
  }

  #entry(index: number): HeaderField {
    const field =
      index <= STATIC_TABLE.length
        ? STATIC_TABLE[index - 1]
        : this.#table[this.#table.length + STATIC_TABLE.length - index];
    if (field === undefined) throw compressionError('index out of range');
    return field;
  }

  #insert(field: HeaderField): void {
    const size = sizeOf(field);
    this.#evict(this.#tableBytesMax - size);
    this.version += 1;
    if (size > this.#tableBytesMax) return;
    this.#table.push(field);
    this.#tableBytes += size;
  }

  #resize(bytesMax: number): void {
    if (bytesMax > TABLE_BYTES_MAX) throw compressionError('table size exceeds the limit');
    if (bytesMax !== this.#tableBytesMax) this.version += 1;
    this.#tableBytesMax = bytesMax;
    this.#evict(bytesMax);
  }

  #evict(bytesMax: number): void {
    while (this.#tableBytes > bytesMax && this.#table.length > 0) {
      this.#tableBytes -= sizeOf(this.#table.shift() as HeaderField);
      this.version += 1;
    }
  }

  #integer(prefixBits: number): number {
    const prefixMax = (1 << prefixBits) - 1;
    let value = (this.#bytes[this.#at++] as number) & prefixMax;
    if (value < prefixMax) return value;
    for (let count = 0; count < INTEGER_BYTES_MAX && this.#at < this.#end; count++) {
      const byte = this.#bytes[this.#at++] as number;
      value += (byte & 0x7f) * 2 ** (7 * count);
      if (byte < 0x80) return value;
    }
    throw compressionError('integer is truncated or too large');
  }

  #text(): string {
    if (this.#at >= this.#end) throw compressionError('a string is missing');
    const isHuffman = (this.#bytes[this.#at] as number) >= 0x80;
    const size = this.#integer(7);
    const from = this.#at;
    if (size > this.#end - from) throw compressionError('a string is truncated');
    this.#at += size;
    const text = isHuffman
      ? decodeHuffman(this.#bytes, from, this.#at)
      : this.#bytes.toString('latin1', from, this.#at);
    if (text === undefined) throw compressionError('invalid Huffman encoding');
    return text;
  }
}

function sizeOf({ name, value }: HeaderField): number {
  return name.length + value.length + FIELD_OVERHEAD;
}

function compressionError(what: string): Http2Fault {
  return new Http2Fault(ERROR.compression, `header block: ${what}`);
}
