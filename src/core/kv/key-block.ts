/**
 * A block of a few hundred sorted keys, each with the address of its newest record. The block also stores each key's
 * head, which is the four bytes that follow the prefix common to all its keys. Heads are contiguous in memory while
 * records are scattered, so a search compares heads first and reads records only to break ties.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { Revision } from '../../model/kv/kv.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import type { Records } from './records.ts';

export const BLOCK_MAX = 512;
const HEAD_BYTES = 4;

export class KeyBlock {
  readonly #records: Records;
  readonly addresses: Uint32Array = new Uint32Array(BLOCK_MAX);
  readonly #heads: Uint32Array = new Uint32Array(BLOCK_MAX);
  /** The prefix that all keys in the block share. */
  #prefix: Uint8Array = EMPTY_BYTES;
  /** A lower bound for the keys in this block, and an upper bound for the keys in earlier blocks. */
  readonly lowest: Uint8Array;
  size = 0;
  /** The number of keys that are not deleted. */
  live = 0;
  /** An upper bound on the last revision that created or deleted a key in this block. */
  liveChangedAt: Revision = 0;

  constructor(records: Records, lowest: Uint8Array) {
    this.#records = records;
    this.lowest = lowest;
  }

  /** Returns the position of the first key that is greater than or equal to `key`. */
  positionOf(key: Uint8Array): number {
    const prefix = this.#prefix;
    for (let i = 0; i < prefix.length; i++) {
      if (key[i] === prefix[i]) continue;
      return i < key.length && (key[i] as number) > (prefix[i] as number) ? this.size : 0;
    }
    const head = headOf(key, prefix.length, key.length);
    const low = this.#firstHeadFrom(head, 0);
    if (low === this.size || this.#heads[low] !== head) return low;
    return this.#firstKeyFrom(key, low, head === 0xffff_ffff ? this.size : this.#firstHeadFrom(head + 1, low));
  }

  /** Returns the key's newest record if the key is at this position, and {@link NO_CELL} otherwise. */
  newestAt(at: number, key: Uint8Array): CellAddress {
    if (at >= this.size) return NO_CELL;
    const newest = this.addresses[at] as CellAddress;
    return this.#records.hasKey(newest, key) ? newest : NO_CELL;
  }

  /** Returns the number of keys in [`first`, `stop`) that are not deleted. */
  liveIn(first: number, stop: number): number {
    if (this.live === this.size) return stop - first;
    return stop - first === this.size ? this.live : this.#countLive(first, stop);
  }

  insert(at: number, address: CellAddress): void {
    const { addresses } = this;
    addresses.copyWithin(at + 1, at, this.size);
    this.#heads.copyWithin(at + 1, at, this.size);
    addresses[at] = address;
    this.size += 1;
    const key = this.#records.keyView(address);
    const shared = this.size === 1 ? key.length : commonPrefixLength(this.#prefix, key);
    if (this.size === 1 || shared < this.#prefix.length) this.#setPrefix(key.slice(0, shared));
    else this.#heads[at] = headOf(key, shared, key.length);
  }

  remove(at: number): void {
    this.addresses.copyWithin(at, at + 1, this.size);
    this.#heads.copyWithin(at, at + 1, this.size);
    this.size -= 1;
  }

  /** Moves the keys from position `from` onward to the end of another block. */
  moveTo(block: KeyBlock, from: number): void {
    block.addresses.set(this.addresses.subarray(from, this.size), block.size);
    block.size += this.size - from;
    this.size = from;
    block.liveChangedAt = Math.max(block.liveChangedAt, this.liveChangedAt);
    for (const changed of [this, block]) changed.#recompute();
  }

  #recompute(): void {
    const records = this.#records;
    this.live = this.#countLive(0, this.size);
    if (this.size === 0) return;
    const first = records.keyView(this.addresses[0] as CellAddress);
    const last = records.keyView(this.addresses[this.size - 1] as CellAddress);
    this.#setPrefix(first.slice(0, commonPrefixLength(first, last)));
  }

  #countLive(first: number, stop: number): number {
    let count = 0;
    for (let at = first; at < stop; at++) if (!this.#records.isDeletion(this.addresses[at] as CellAddress)) count += 1;
    return count;
  }

  #setPrefix(prefix: Uint8Array): void {
    this.#prefix = prefix;
    for (let i = 0; i < this.size; i++) {
      const key = this.#records.keyView(this.addresses[i] as CellAddress);
      this.#heads[i] = headOf(key, prefix.length, key.length);
    }
  }

  #firstHeadFrom(head: number, from: number): number {
    const heads = this.#heads;
    let low = from;
    let high = this.size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((heads[middle] as number) < head) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Searches among keys whose heads are equal. */
  #firstKeyFrom(key: Uint8Array, from: number, to: number): number {
    const records = this.#records;
    let low = from;
    let high = to;
    // Any prefix that both bounds share with `key` is also shared by every key between them, so it can be skipped.
    let equalLow = this.#prefix.length;
    let equalHigh = equalLow;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (records.compareKey(this.addresses[middle] as CellAddress, key, Math.min(equalLow, equalHigh)) < 0) {
        low = middle + 1;
        equalLow = records.equal;
      } else {
        high = middle;
        equalHigh = records.equal;
      }
    }
    return low;
  }
}

/** Returns a key's head as a number that sorts like its bytes. A short key is padded with zeros. */
function headOf(key: Uint8Array, from: number, end: number): number {
  if (from + HEAD_BYTES <= end)
    return (
      (((key[from] as number) << 24) |
        ((key[from + 1] as number) << 16) |
        ((key[from + 2] as number) << 8) |
        (key[from + 3] as number)) >>>
      0
    );
  let head = 0;
  for (let i = from; i < from + HEAD_BYTES; i++) head = head * 256 + (i < end ? (key[i] as number) : 0);
  return head;
}

/** Returns the length of the common prefix. */
function commonPrefixLength(a: Uint8Array, b: Uint8Array): number {
  const shorter = Math.min(a.length, b.length);
  let i = 0;
  while (i < shorter && a[i] === b[i]) i += 1;
  return i;
}
