/**
 * An ordered index of all keys, which maps each key to the address of its newest record. It is a list of sorted blocks,
 * so an insertion shifts addresses within at most one block. A deleted key stays in the index until its history is
 * compacted.
 */
import { compareBytes, EMPTY_BYTES } from '../../base/bytes.ts';
import type { Revision } from '../../model/kv/kv.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import { BLOCK_MAX, KeyBlock } from './key-block.ts';
import type { Records } from './records.ts';

/**
 * The position of a key, or the position where it would be inserted. It is valid until the next insertion or removal.
 */
export interface KeyPosition {
  readonly block: number;
  readonly at: number;
  /** The address of the key's newest record, or {@link NO_CELL} if the key is not in the index. */
  readonly newest: CellAddress;
}

/** The keys of a range that are in one block, from position `first` (inclusive) to `stop` (exclusive). */
export interface IndexPart {
  readonly block: KeyBlock;
  readonly first: number;
  readonly stop: number;
  /** The key that separates this part from the rest of the range, or undefined if there is no other part. */
  readonly boundary: Uint8Array | undefined;
}

export class KeyIndex {
  /** An upper bound on the last revision that created or deleted a key. */
  liveChangedAt: Revision = 0;
  readonly #records: Records;
  /** There is always at least one block, and a block may be empty only if it is the only one. */
  readonly #blocks: KeyBlock[];
  #live = 0;
  /** For each block, the number of live keys in earlier blocks. A change resets this cache to undefined. */
  #liveBefore: Uint32Array | undefined;

  constructor(records: Records) {
    this.#records = records;
    this.#blocks = [new KeyBlock(records, EMPTY_BYTES)];
  }

  /** The number of keys that are not deleted. */
  get live(): number {
    return this.#live;
  }

  /** Returns a key's newest record, or {@link NO_CELL} if the key is not in the index. */
  newest(key: Uint8Array): CellAddress {
    const block = this.#blocks[this.#blockOf(key)] as KeyBlock;
    return block.newestAt(block.positionOf(key), key);
  }

  find(key: Uint8Array): KeyPosition {
    const number = this.#blockOf(key);
    const block = this.#blocks[number] as KeyBlock;
    const at = block.positionOf(key);
    return { block: number, at, newest: block.newestAt(at, key) };
  }

  /** Like `find`, but faster for a key that sorts after all others. */
  findLast(key: Uint8Array): KeyPosition {
    const number = this.#blocks.length - 1;
    const { addresses, size } = this.#blocks[number] as KeyBlock;
    const isLast = size > 0 && this.#records.compareKey(addresses[size - 1] as CellAddress, key) < 0;
    return isLast ? { block: number, at: size, newest: NO_CELL } : this.find(key);
  }

  /** Returns the first key that is at or after a position. Its `newest` is {@link NO_CELL} if there is none. */
  firstFrom(number: number, at: number): KeyPosition {
    const block = this.#blocks[number];
    if (block === undefined) return { block: number, at, newest: NO_CELL };
    if (at >= block.size) return this.firstFrom(number + 1, 0);
    return { block: number, at, newest: block.addresses[at] as CellAddress };
  }

  /** Replaces the key's newest record with a newer one, or with the previous one during a rollback. */
  replace({ block: number, at, newest }: KeyPosition, address: CellAddress): void {
    const block = this.#blocks[number] as KeyBlock;
    block.addresses[at] = address;
    this.#count(block, Number(!this.#records.isDeletion(address)) - Number(!this.#records.isDeletion(newest)), address);
  }

  /** Inserts a key, which must not be in the index yet. */
  insert(position: KeyPosition, address: CellAddress): void {
    const { block, at } = this.#splitIfFull(position, address);
    block.insert(at, address);
    this.#count(block, Number(!this.#records.isDeletion(address)), address);
  }

  remove({ block: number, at, newest }: KeyPosition): void {
    const block = this.#blocks[number] as KeyBlock;
    this.#count(block, -Number(!this.#records.isDeletion(newest)), newest);
    block.remove(at);
    const next = this.#blocks[number + 1];
    const before = this.#blocks[number - 1];
    this.#liveBefore = undefined;
    if (block.size === 0 && this.#blocks.length > 1) this.#blocks.splice(number, 1);
    else if (next !== undefined && shouldMerge(block, next)) this.#merge(number);
    else if (before !== undefined && shouldMerge(before, block)) this.#merge(number - 1);
  }

  /**
   * Visits the newest record of each key in [`from`, `end`), including deletions, until `visit` returns false. If `end`
   * is undefined, the range is unbounded.
   */
  visit(from: Uint8Array, end: Uint8Array | undefined, visit: (newest: CellAddress) => boolean): void {
    this.#visitParts(from, end, ({ addresses }, first, stop) => {
      for (let at = first; at < stop; at++) if (!visit(addresses[at] as CellAddress)) return false;
      return true;
    });
  }

  /** Returns the part of [`from`, `end`) with the smallest keys. It is valid until the next insertion or removal. */
  firstPart(from: Uint8Array, end: Uint8Array | undefined): IndexPart {
    const number = this.#blockOf(from);
    const block = this.#blocks[number] as KeyBlock;
    const next = this.#blocks[number + 1]?.lowest;
    const first = block.positionOf(from);
    if (end === undefined || (next !== undefined && compareBytes(next, end) < 0))
      return { block, first, stop: block.size, boundary: next };
    return { block, first, stop: block.positionOf(end), boundary: undefined };
  }

  /** Like `firstPart`, but returns the part with the largest keys. */
  lastPart(from: Uint8Array, end: Uint8Array | undefined): IndexPart {
    let number = end === undefined ? this.#blocks.length - 1 : this.#blockOf(end);
    if (number > 0 && end !== undefined && compareBytes((this.#blocks[number] as KeyBlock).lowest, end) === 0)
      number -= 1;
    const block = this.#blocks[number] as KeyBlock;
    const stop = end === undefined ? block.size : block.positionOf(end);
    if (number > 0 && compareBytes(block.lowest, from) > 0) return { block, first: 0, stop, boundary: block.lowest };
    return { block, first: block.positionOf(from), stop, boundary: undefined };
  }

  /** Returns the number of keys in [`from`, `end`) that are not deleted. */
  count(from: Uint8Array, end: Uint8Array | undefined): number {
    if (end === undefined) return this.#live - this.#liveBelow(from);
    let count = 0;
    this.#visitParts(from, end, (block, first, stop) => {
      count += block.liveIn(first, stop);
      return true;
    });
    return count;
  }

  #liveBelow(key: Uint8Array): number {
    this.#liveBefore ??= sumsBefore(this.#blocks);
    const number = this.#blockOf(key);
    const block = this.#blocks[number] as KeyBlock;
    return (this.#liveBefore[number] as number) + block.liveIn(0, block.positionOf(key));
  }

  /**
   * Visits each block that has keys in [`from`, `end`), until `visit` returns false. The callback also gets the start
   * (inclusive) and end (exclusive) positions within the block.
   */
  #visitParts(
    from: Uint8Array,
    end: Uint8Array | undefined,
    visit: (block: KeyBlock, first: number, stop: number) => boolean,
  ): void {
    const firstBlock = this.#blockOf(from);
    const lastBlock = end === undefined ? this.#blocks.length - 1 : this.#blockOf(end);
    for (let number = firstBlock; number <= lastBlock; number++) {
      const block = this.#blocks[number] as KeyBlock;
      const first = number === firstBlock ? block.positionOf(from) : 0;
      const stop = number === lastBlock && end !== undefined ? block.positionOf(end) : block.size;
      if (first < stop && !visit(block, first, stop)) return;
    }
  }

  /** Accounts for a key that the record at `address` has created or deleted. */
  #count(block: KeyBlock, change: number, address: CellAddress): void {
    if (change === 0) return;
    block.liveChangedAt = Math.max(block.liveChangedAt, this.#records.modRevision(address));
    this.liveChangedAt = Math.max(this.liveChangedAt, block.liveChangedAt);
    this.#liveBefore = undefined;
    block.live += change;
    this.#live += change;
  }

  #splitIfFull({ block: number, at }: KeyPosition, address: CellAddress): { block: KeyBlock; at: number } {
    const block = this.#blocks[number] as KeyBlock;
    if (block.size < BLOCK_MAX) return { block, at };
    // When appending past the last key, start a new block instead of splitting, so that keys inserted in ascending
    // order fill their blocks completely.
    const isAfterAll = number === this.#blocks.length - 1 && at === block.size;
    const half = isAfterAll ? block.size : BLOCK_MAX / 2;
    const lowest = this.#records.keyView(isAfterAll ? address : (block.addresses[half] as CellAddress));
    const upper = new KeyBlock(this.#records, lowest.slice());
    if (!isAfterAll) block.moveTo(upper, half);
    this.#blocks.splice(number + 1, 0, upper);
    this.#liveBefore = undefined;
    return at > half || isAfterAll ? { block: upper, at: at - half } : { block, at };
  }

  /** Moves all keys from the next block into this one. */
  #merge(number: number): void {
    const [block, next] = this.#blocks.slice(number, number + 2) as [KeyBlock, KeyBlock];
    next.moveTo(block, 0);
    this.#blocks.splice(number + 1, 1);
    this.#liveBefore = undefined;
  }

  /**
   * Returns the number of the block that holds or would hold `key`. This is the last block whose lower bound is less
   * than or equal to `key`.
   */
  #blockOf(key: Uint8Array): number {
    let low = 0;
    let high = this.#blocks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (compareBytes((this.#blocks[middle] as KeyBlock).lowest, key) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** Returns true if two blocks are small enough to merge and still leave plenty of free space. */
function shouldMerge(block: KeyBlock, next: KeyBlock): boolean {
  return block.size + next.size <= BLOCK_MAX / 4;
}

function sumsBefore(blocks: readonly KeyBlock[]): Uint32Array {
  const sums = new Uint32Array(blocks.length);
  for (let i = 1; i < blocks.length; i++) sums[i] = (sums[i - 1] as number) + (blocks[i - 1] as KeyBlock).live;
  return sums;
}
