/** Reads the top-level buckets of a bbolt database one page at a time, so the file can be larger than memory. */
import { compareBytes, equalBytes, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import {
  BOLT_MAGIC,
  BOLT_VERSION,
  type BoltEntry,
  BUCKET_ELEMENT,
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  META,
  metaChecksum,
  PAGE_FLAGS,
  PAGE_HEADER_BYTES,
  viewBytes,
} from './bolt-format.ts';

const PAGE_BYTES_MIN = 512;
const PAGE_BYTES_MAX = 1024 * 1024;
/** The maximum size of a page with its overflow. A page holds only a few values if they are large. */
const NODE_BYTES_MAX = 512 * 1024 * 1024;
/** Every branch has at least two children, so no real tree is this deep. */
const DEPTH_MAX = 48;

export interface ByteSource {
  readonly size: number;
  /** Returns exactly `length` bytes in a new array. The range is within `size`. */
  read(offset: number, length: number): Uint8Array;
}

interface Element extends BoltEntry {
  readonly isBucket: boolean;
}

type Direction = 'ascending' | 'descending';

/** Returns true if the first bytes of a file are those of a bbolt database. */
export function startsLikeBolt(head: Uint8Array): boolean {
  return head.length >= META.version && viewBytes(head).getUint32(META.magic, true) === BOLT_MAGIC;
}

/** The constructor and all methods throw {@link DecodeError} if the database is malformed. */
export class BoltReader {
  readonly #source: ByteSource;
  readonly #pageBytes: number;
  readonly #pageCount: number;
  readonly #root: number;

  constructor(source: ByteSource) {
    this.#source = source;
    const first = this.#readMeta(0);
    this.#pageBytes = first.getUint32(META.pageSize, true);
    if (this.#pageBytes < PAGE_BYTES_MIN || this.#pageBytes > PAGE_BYTES_MAX)
      throw new DecodeError(`the page size ${this.#pageBytes} is invalid`);
    const second = this.#readMeta(this.#pageBytes);
    const meta = readNumber(first, META.transaction) >= readNumber(second, META.transaction) ? first : second;
    this.#root = readNumber(meta, META.root);
    this.#pageCount = readNumber(meta, META.pageCount);
    if (this.#pageCount * this.#pageBytes > source.size)
      throw new DecodeError(`the database needs ${this.#pageCount * this.#pageBytes} bytes, but has ${source.size}`);
  }

  hasBucket(name: string): boolean {
    return this.#findBucket(name) !== undefined;
  }

  /** Yields the entries of a bucket in key order. A missing bucket is treated as empty. */
  *entries(bucket: string, direction: Direction = 'ascending'): Generator<BoltEntry, void> {
    const header = this.#findBucket(bucket);
    if (header === undefined) return;
    if (header.length < BUCKET_HEADER_BYTES) throw new DecodeError(`the header of bucket "${bucket}" is too short`);
    const root = readNumber(viewBytes(header), 0);
    yield* this.#tree(root === 0 ? header.subarray(BUCKET_HEADER_BYTES) : this.#readPage(root), direction);
  }

  /** Finds a value by scanning the bucket, which must be small. */
  get(bucket: string, key: string): Uint8Array | undefined {
    for (const entry of this.entries(bucket)) if (equalBytes(entry.key, utf8(key))) return entry.value;
    return undefined;
  }

  #findBucket(name: string): Uint8Array | undefined {
    for (const { key, value, isBucket } of this.#tree(this.#readPage(this.#root), 'ascending'))
      if (isBucket && equalBytes(key, utf8(name))) return value;
    return undefined;
  }

  *#tree(root: Uint8Array, direction: Direction): Generator<Element, void> {
    const sign = direction === 'ascending' ? 1 : -1;
    let previous: Uint8Array | undefined;
    for (const element of this.#walk(root, direction, new Set(), 0)) {
      if (previous !== undefined && sign * compareBytes(previous, element.key) >= 0)
        throw new DecodeError('the keys of a bucket are out of order');
      previous = element.key;
      yield element;
    }
  }

  *#walk(page: Uint8Array, direction: Direction, visited: Set<number>, depth: number): Generator<Element, void> {
    if (depth > DEPTH_MAX) throw new DecodeError(`a bucket is more than ${DEPTH_MAX} pages deep`);
    if (page.length < PAGE_HEADER_BYTES) throw new DecodeError('a page is shorter than its header');
    const view = viewBytes(page);
    const id = readNumber(view, 0);
    const flags = view.getUint16(8, true);
    const count = view.getUint16(10, true);
    if (flags !== PAGE_FLAGS.leaf && flags !== PAGE_FLAGS.branch)
      throw new DecodeError(`page ${id} is neither a branch nor a leaf`);
    if (PAGE_HEADER_BYTES + count * ELEMENT_BYTES > page.length)
      throw new DecodeError(`page ${id} is too small for its ${count} elements`);
    for (let i = 0; i < count; i++) {
      const at = PAGE_HEADER_BYTES + (direction === 'ascending' ? i : count - 1 - i) * ELEMENT_BYTES;
      if (flags === PAGE_FLAGS.branch) {
        const child = readNumber(view, at + 8);
        if (visited.has(child)) throw new DecodeError(`page ${child} is referenced twice`);
        visited.add(child);
        yield* this.#walk(this.#readPage(child), direction, visited, depth + 1);
        continue;
      }
      const keyAt = at + view.getUint32(at + 4, true);
      const valueAt = keyAt + view.getUint32(at + 8, true);
      const end = valueAt + view.getUint32(at + 12, true);
      if (end > page.length) throw new DecodeError(`an element extends beyond the end of page ${id}`);
      const isBucket = (view.getUint32(at, true) & BUCKET_ELEMENT) !== 0;
      yield { key: page.subarray(keyAt, valueAt), value: page.subarray(valueAt, end), isBucket };
    }
  }

  #readPage(id: number): Uint8Array {
    if (id < 2 || id >= this.#pageCount) throw new DecodeError(`page ${id} does not exist`);
    const page = this.#source.read(id * this.#pageBytes, this.#pageBytes);
    const view = viewBytes(page);
    if (readNumber(view, 0) !== id) throw new DecodeError(`page ${id} has the header of another page`);
    const pages = 1 + view.getUint32(12, true);
    if (id + pages > this.#pageCount || pages * this.#pageBytes > NODE_BYTES_MAX)
      throw new DecodeError(`page ${id} is too long`);
    return pages === 1 ? page : this.#source.read(id * this.#pageBytes, pages * this.#pageBytes);
  }

  #readMeta(offset: number): DataView {
    if (offset + META.end > this.#source.size) throw new DecodeError('the database ends within its header');
    const page = this.#source.read(offset, META.end);
    const view = viewBytes(page);
    if (!startsLikeBolt(page)) throw new DecodeError('a header page is not in the bbolt format');
    const version = view.getUint32(META.version, true);
    if (version !== BOLT_VERSION) throw new DecodeError(`bbolt format version ${version} is not supported`);
    if (view.getBigUint64(META.checksum, true) !== metaChecksum(page))
      throw new DecodeError('a header page has the wrong checksum');
    return view;
  }
}

function readNumber(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32;
}
