/**
 * Walks over the keys of a range as of one revision. It remembers its position as a key, so the store may change
 * between two calls, as long as the revision is retained.
 */
import type { Work } from '../../base/steps.ts';
import type { KeyRange, Revision } from '../../model/kv/kv.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import type { IndexPart, KeyIndex } from './key-index.ts';
import type { Records } from './records.ts';

/** The cost of finding a block, relative to examining one key. */
const BLOCK_COST = 8;

export interface CursorSource {
  readonly index: KeyIndex;
  readonly records: Records;
}

export class RangeCursor {
  /** Whether all keys have been visited. */
  isDone = false;
  readonly #index: KeyIndex;
  readonly #records: Records;
  readonly #revision: Revision;
  readonly #isBackward: boolean;
  /** The part of the range that has not been visited yet. */
  #from: Uint8Array;
  #end: Uint8Array | undefined;

  /** `range` must have a `rangeEnd`. */
  constructor({ index, records }: CursorSource, range: KeyRange, revision: Revision, isBackward = false) {
    this.#index = index;
    this.#records = records;
    this.#revision = revision;
    this.#isBackward = isBackward;
    this.#from = range.key;
    this.#end = toUpperBound(range.rangeEnd);
  }

  /** Visits the records of the next keys until `visit` returns false, `work` is spent, or a block ends. */
  advance(work: Work, visit: (address: CellAddress) => boolean): void {
    const part = this.#nextPart(work);
    if (part.block.live === 0 && part.block.liveChangedAt <= this.#revision) this.#skip(part);
    else this.#visit(part, work, visit);
  }

  /**
   * Skips the next keys and returns their number. Records are read only in blocks in which a key was created or deleted
   * after the revision.
   */
  countSome(work: Work): number {
    const part = this.#nextPart(work);
    const { block, first, stop } = part;
    if (block.liveChangedAt <= this.#revision) {
      this.#skip(part);
      return first < stop ? block.liveIn(first, stop) : 0;
    }
    let count = 0;
    this.#visit(part, work, () => {
      count += 1;
      return true;
    });
    return count;
  }

  #nextPart(work: Work): IndexPart {
    work.left -= BLOCK_COST;
    return this.#isBackward
      ? this.#index.lastPart(this.#from, this.#end)
      : this.#index.firstPart(this.#from, this.#end);
  }

  #visit(part: IndexPart, work: Work, visit: (address: CellAddress) => boolean): void {
    const { block, first, stop } = part;
    const { addresses } = block;
    const step = this.#isBackward ? -1 : 1;
    let at = this.#isBackward ? stop - 1 : first;
    for (let left = stop - first; left > 0; left--, at += step) {
      const address = visibleAt(this.#records, addresses[at] as CellAddress, this.#revision, work);
      const isWanted = address === NO_CELL || visit(address);
      if (left === 1 || (isWanted && work.left > 0)) continue;
      if (this.#isBackward) this.#end = this.#records.keyView(addresses[at] as CellAddress).slice();
      else this.#from = this.#records.keyView(addresses[at + 1] as CellAddress).slice();
      return;
    }
    this.#skip(part);
  }

  #skip({ boundary }: IndexPart): void {
    if (boundary === undefined) this.isDone = true;
    else if (this.#isBackward) this.#end = boundary;
    else this.#from = boundary;
  }
}

/**
 * Returns the key's record that is visible at `revision`, or {@link NO_CELL} if the key did not exist then. Each record
 * that is examined counts as one unit of work.
 */
export function visibleAt(records: Records, newest: CellAddress, revision: Revision, work: Work): CellAddress {
  let address = newest;
  let examined = 1;
  for (; address !== NO_CELL && records.modRevision(address) > revision; examined++)
    address = records.previous(address);
  work.left -= examined;
  return address === NO_CELL || records.isDeletion(address) ? NO_CELL : address;
}

/** Converts a `rangeEnd` to an exclusive upper bound, which is undefined if the range is unbounded. */
export function toUpperBound(rangeEnd: Uint8Array): Uint8Array | undefined {
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd;
}
