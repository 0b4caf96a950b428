/**
 * Stores the versions of keys. Each write produces a record, which links to the key's previous record. A deletion is a
 * record without a value.
 *
 * A record consists of a 48-byte header, the key and the value. The header holds the mod revision, the address of the
 * previous record, the key length with two flags, the create revision, the version, the value length, the hash and the
 * lease. A deletion's header ends after the key length, because deleting all keys of a full store adds one per key.
 */
import { EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { type KeyValue, type LeaseId, NO_LEASE, type Revision } from '../../model/kv/kv.ts';
import { leaseOfWords, leaseWords } from '../../wire/kv/lease.ts';
import { type CellAddress, Cells, type Page, offsetInPage } from './cells.ts';

const HEADER_BYTES = 48;
const DELETION_HEADER_BYTES = 16;
/** The positions of the header's fields, in units of 8 bytes for these two, and of 4 bytes for the others. */
const CREATE_REVISION = 2;
const VERSION = 3;
const PREVIOUS = 2;
const KEY_LENGTH = 3;
const VALUE_LENGTH = 8;
const HASH = 9;
const LEASE = 10;
const NO_LEASE_WORDS = [0, 0] as const;
/** The top bit is unused, so that V8 can treat the word as a small integer. */
const SUPERSEDED = 0x4000_0000;
const DELETION = 0x2000_0000;
const LENGTH_MASK = 0x1fff_ffff;
const SHARED_COPIES_BYTES = 8 * 1024;
/** The maximum number of records that are copied into one shared buffer. */
const RECORDS_PER_COPY_BUFFER = 1_024;
/** At this size and above, a native copy is faster than a loop. */
const LONG_COPY_BYTES = 512;

export interface NewRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: Revision;
  readonly modRevision: Revision;
  readonly version: number;
  readonly lease: LeaseId;
}

/** A buffer for the copies that are returned to callers. */
interface CopyBuffer {
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  used: number;
}

export class Records {
  readonly #cells: Cells = new Cells();
  #copies: CopyBuffer = newCopyBuffer(0);
  /** Formatting a lease ID takes as long as deleting a key, and neighboring keys often share a lease. */
  #lastLease: { readonly high: number; readonly low: number; readonly id: LeaseId } = { high: 0, low: 0, id: NO_LEASE };
  /** The length of the common prefix found by the last call to {@link compareKey} or {@link compareValues}. */
  equal = 0;
  #count = 0;
  #contentBytes = 0;

  /** The allocated memory, including free space for more records. */
  get bytes(): number {
    return this.#cells.bytes;
  }

  get count(): number {
    return this.#count;
  }

  /** The combined length of all keys and values. */
  get contentBytes(): number {
    return this.#contentBytes;
  }

  /** Adds a record with a copy of the key and value. `previous` is the key's preceding record. */
  add(record: NewRecord, previous: CellAddress): CellAddress {
    const { key, value, lease } = record;
    const isDeletion = record.createRevision === 0;
    const start = isDeletion ? DELETION_HEADER_BYTES : HEADER_BYTES;
    const length = isDeletion ? key.length : key.length + value.length;
    const address = this.#cells.allocate(start + length);
    const { bytes, words, numbers } = this.#cells.pageOf(address);
    const cellOffset = offsetInPage(address);
    numbers[cellOffset] = record.modRevision;
    const word = cellOffset * 2;
    words[word + PREVIOUS] = previous;
    words[word + KEY_LENGTH] = isDeletion ? key.length + DELETION : key.length;
    bytes.set(key, cellOffset * 8 + start);
    this.#count += 1;
    this.#contentBytes += length;
    if (isDeletion) return address;
    numbers[cellOffset + CREATE_REVISION] = record.createRevision;
    numbers[cellOffset + VERSION] = record.version;
    words[word + VALUE_LENGTH] = value.length;
    words[word + HASH] = hashRecord(record);
    const [high, low] = lease === NO_LEASE ? NO_LEASE_WORDS : leaseWords(lease);
    words[word + LEASE] = high;
    words[word + LEASE + 1] = low;
    bytes.set(value, cellOffset * 8 + start + key.length);
    return address;
  }

  free(address: CellAddress): void {
    this.#count -= 1;
    this.#contentBytes -= this.length(address);
    this.#cells.free(address);
  }

  modRevision(address: CellAddress): Revision {
    return this.#cells.pageOf(address).numbers[offsetInPage(address)] as number;
  }

  /** Returns the create revision, which is 0 for a deletion. */
  createRevision(address: CellAddress): Revision {
    return numberField(this.#cells.pageOf(address), offsetInPage(address), CREATE_REVISION);
  }

  version(address: CellAddress): number {
    return numberField(this.#cells.pageOf(address), offsetInPage(address), VERSION);
  }

  isDeletion(address: CellAddress): boolean {
    return (this.#word(address, KEY_LENGTH) & DELETION) !== 0;
  }

  previous(address: CellAddress): CellAddress {
    return this.#word(address, PREVIOUS);
  }

  setPrevious(address: CellAddress, previous: CellAddress): void {
    this.#cells.pageOf(address).words[offsetInPage(address) * 2 + PREVIOUS] = previous;
  }

  /** Returns true if the key has a newer record. */
  isSuperseded(address: CellAddress): boolean {
    return this.#word(address, KEY_LENGTH) >= SUPERSEDED;
  }

  setSuperseded(address: CellAddress, isSuperseded: boolean): void {
    const { words } = this.#cells.pageOf(address);
    const at = offsetInPage(address) * 2 + KEY_LENGTH;
    words[at] = ((words[at] as number) & ~SUPERSEDED) + (isSuperseded ? SUPERSEDED : 0);
  }

  hash(address: CellAddress): number {
    return this.#valueWord(address, HASH);
  }

  lease(address: CellAddress): LeaseId {
    const { words } = this.#cells.pageOf(address);
    if (isDeletionAt(words, offsetInPage(address))) return NO_LEASE;
    const at = offsetInPage(address) * 2 + LEASE;
    const high = words[at] as number;
    const low = words[at + 1] as number;
    if (high === 0 && low === 0) return NO_LEASE;
    if (high !== this.#lastLease.high || low !== this.#lastLease.low)
      this.#lastLease = { high, low, id: leaseOfWords(high, low) };
    return this.#lastLease.id;
  }

  /** Returns a function that reports whether a record is attached to the lease. */
  attachedTo(lease: LeaseId): (address: CellAddress) => boolean {
    const [high, low] = leaseWords(lease);
    return (address) => this.#valueWord(address, LEASE + 1) === low && this.#valueWord(address, LEASE) === high;
  }

  /** Returns the combined length of the key and the value. */
  length(address: CellAddress): number {
    return this.#keyLength(address) + this.#valueWord(address, VALUE_LENGTH);
  }

  valueLength(address: CellAddress): number {
    return this.#valueWord(address, VALUE_LENGTH);
  }

  /**
   * Returns a negative number, zero or a positive number if the record's key is less than, equal to or greater than
   * `key`. The first `equal` bytes must be known to match. The length of the common prefix is stored in {@link equal},
   * so that a search never compares those bytes twice.
   */
  compareKey(address: CellAddress, key: Uint8Array, equal = 0): number {
    const { bytes, words } = this.#cells.pageOf(address);
    const cellOffset = offsetInPage(address);
    const length = (words[cellOffset * 2 + KEY_LENGTH] as number) & LENGTH_MASK;
    const start = keyStart(words, cellOffset);
    const shorter = Math.min(length, key.length);
    let i = equal;
    while (i < shorter && bytes[start + i] === key[i]) i += 1;
    this.equal = i;
    return i < shorter ? (bytes[start + i] as number) - (key[i] as number) : length - key.length;
  }

  /** Compares the values of two records, and stores the length of their common prefix in {@link equal}. */
  compareValues(a: CellAddress, b: CellAddress): number {
    const bytesA = this.#cells.pageOf(a).bytes;
    const bytesB = this.#cells.pageOf(b).bytes;
    const startA = offsetInPage(a) * 8 + HEADER_BYTES + this.#keyLength(a);
    const startB = offsetInPage(b) * 8 + HEADER_BYTES + this.#keyLength(b);
    const lengthA = this.valueLength(a);
    const lengthB = this.valueLength(b);
    const shorter = Math.min(lengthA, lengthB);
    let i = 0;
    while (i < shorter && bytesA[startA + i] === bytesB[startB + i]) i += 1;
    this.equal = i;
    return i < shorter ? (bytesA[startA + i] as number) - (bytesB[startB + i] as number) : lengthA - lengthB;
  }

  hasKey(address: CellAddress, key: Uint8Array): boolean {
    const { bytes, words } = this.#cells.pageOf(address);
    const cellOffset = offsetInPage(address);
    if (((words[cellOffset * 2 + KEY_LENGTH] as number) & LENGTH_MASK) !== key.length) return false;
    const start = keyStart(words, cellOffset);
    for (let i = key.length - 1; i >= 0; i--) if (bytes[start + i] !== key[i]) return false;
    return true;
  }

  /** Returns a view of the key, which is valid until the record is freed. */
  keyView(address: CellAddress): Uint8Array {
    const { bytes, words } = this.#cells.pageOf(address);
    const start = keyStart(words, offsetInPage(address));
    return bytes.subarray(start, start + this.#keyLength(address));
  }

  /** Returns a view of the value, which is valid until the record is freed. */
  valueView(address: CellAddress): Uint8Array {
    const { bytes, words } = this.#cells.pageOf(address);
    const start = keyStart(words, offsetInPage(address)) + this.#keyLength(address);
    return bytes.subarray(start, start + this.#valueWord(address, VALUE_LENGTH));
  }

  /** Returns a copy of the record. */
  read(address: CellAddress): KeyValue {
    return this.readAll([address])[0] as KeyValue;
  }

  /**
   * Returns copies of the records. The copies share buffers, because the overhead of many small buffers would exceed
   * the size of their contents.
   */
  readAll(addresses: readonly CellAddress[], isKeyOnly = false): KeyValue[] {
    const kvs: KeyValue[] = [];
    for (let from = 0; from < addresses.length; from += RECORDS_PER_COPY_BUFFER)
      this.#readSome(addresses, from, Math.min(addresses.length, from + RECORDS_PER_COPY_BUFFER), isKeyOnly, kvs);
    return kvs;
  }

  #readSome(addresses: readonly CellAddress[], from: number, to: number, isKeyOnly: boolean, kvs: KeyValue[]): void {
    let size = 0;
    for (let i = from; i < to; i++) {
      const address = addresses[i] as CellAddress;
      size += inWords(isKeyOnly ? this.#keyLength(address) : this.length(address)) * 4;
    }
    const copies = this.#memoryFor(size);
    for (let i = from; i < to; i++) {
      const address = addresses[i] as CellAddress;
      const page = this.#cells.pageOf(address);
      const word = offsetInPage(address) * 2;
      const keyLength = (page.words[word + KEY_LENGTH] as number) & LENGTH_MASK;
      const length =
        isKeyOnly || isDeletionAt(page.words, word / 2)
          ? keyLength
          : keyLength + (page.words[word + VALUE_LENGTH] as number);
      const at = copies.used;
      copies.used += inWords(length) * 4;
      copyWords(page, keyStart(page.words, word / 2), copies, at, length);
      const key = copies.bytes.subarray(at, at + keyLength);
      const value = length === keyLength ? EMPTY_BYTES : copies.bytes.subarray(at + keyLength, at + length);
      kvs.push(toKeyValue(page, word / 2, key, value, this.lease(address)));
    }
  }

  /**
   * Returns a buffer for copies. Small requests share a pool across calls, as Node.js buffers do, because allocating a
   * separate buffer would dominate the cost of the read.
   */
  #memoryFor(size: number): CopyBuffer {
    if (size > SHARED_COPIES_BYTES / 4) return newCopyBuffer(size);
    if (this.#copies.used + size > this.#copies.bytes.length) this.#copies = newCopyBuffer(SHARED_COPIES_BYTES);
    return this.#copies;
  }

  /** Like `read`, but without copying. The bytes are valid until the record is freed. */
  view(address: CellAddress, isKeyOnly = false): KeyValue {
    const page = this.#cells.pageOf(address);
    const value = isKeyOnly ? EMPTY_BYTES : this.valueView(address);
    return toKeyValue(page, offsetInPage(address), this.keyView(address), value, this.lease(address));
  }

  #keyLength(address: CellAddress): number {
    return this.#word(address, KEY_LENGTH) & LENGTH_MASK;
  }

  /** Returns a field that a deletion does not have, or 0 for a deletion. */
  #valueWord(address: CellAddress, at: number): number {
    const { words } = this.#cells.pageOf(address);
    const cellOffset = offsetInPage(address);
    return isDeletionAt(words, cellOffset) ? 0 : (words[cellOffset * 2 + at] as number);
  }

  #word(address: CellAddress, at: number): number {
    return this.#cells.pageOf(address).words[offsetInPage(address) * 2 + at] as number;
  }
}

function isDeletionAt(words: Uint32Array, cellOffset: number): boolean {
  return ((words[cellOffset * 2 + KEY_LENGTH] as number) & DELETION) !== 0;
}

/** Returns the key's offset in the page, in bytes. */
function keyStart(words: Uint32Array, cellOffset: number): number {
  return cellOffset * 8 + (isDeletionAt(words, cellOffset) ? DELETION_HEADER_BYTES : HEADER_BYTES);
}

function numberField({ words, numbers }: Page, cellOffset: number, at: number): number {
  return isDeletionAt(words, cellOffset) ? 0 : (numbers[cellOffset + at] as number);
}

/** This hash is part of the replicated state, so all versions must compute it identically. */
function hashRecord({ key, value, createRevision, modRevision, version, lease }: NewRecord): number {
  const seed = Math.imul(modRevision >>> 0, 0x9e3779b1) ^ Math.imul(createRevision >>> 0, 0x85ebca6b) ^ version;
  const hash = crc32c(value, crc32c(key, seed >>> 0));
  return lease === NO_LEASE ? hash : crc32c(utf8(lease), hash);
}

function toKeyValue(page: Page, cellOffset: number, key: Uint8Array, value: Uint8Array, lease: LeaseId): KeyValue {
  const modRevision = compactNumber(page.numbers[cellOffset] as number);
  const createRevision = compactNumber(numberField(page, cellOffset, CREATE_REVISION));
  const version = compactNumber(numberField(page, cellOffset, VERSION));
  return lease === NO_LEASE
    ? { key, value, createRevision, modRevision, version }
    : { key, value, createRevision, modRevision, version, lease };
}

/** V8 boxes a number that is read from an array of doubles, unless it is converted to a 32-bit integer. */
function compactNumber(value: number): number {
  return value <= 0x7fff_ffff ? value | 0 : value;
}

function inWords(bytes: number): number {
  return (bytes + 3) >>> 2;
}

function newCopyBuffer(size: number): CopyBuffer {
  const bytes = new Uint8Array(size);
  return { bytes, words: new Uint32Array(bytes.buffer), used: 0 };
}

/** Copies whole words. `from` and `to` must be multiples of 4, and up to 3 bytes beyond `length` are copied. */
function copyWords({ bytes, words }: Page, from: number, copies: CopyBuffer, to: number, length: number): void {
  if (length >= LONG_COPY_BYTES) {
    copies.bytes.set(bytes.subarray(from, from + length), to);
    return;
  }
  const { words: copied } = copies;
  const shift = (to - from) / 4;
  const end = from / 4 + inWords(length);
  for (let i = from / 4; i < end; i++) copied[i + shift] = words[i] as number;
}
