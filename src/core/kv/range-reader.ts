/**
 * Reads ranges in steps. Each generator yields when `work` is spent, where one unit is the cost of examining one key.
 * The store may change between steps, provided that the caller retains the revision with `Keyspace.keepFrom`.
 *
 * The cost of a request depends on what it returns, except that sorting and filtering must examine every key. A sort
 * with a limit keeps only the best keys that it has seen so far.
 */
import { compareBytes, EMPTY_BYTES } from '../../base/bytes.ts';
import type { Steps, Work } from '../../base/steps.ts';
import type { KeyRange, KeyValue, Revision, StoreQuery } from '../../model/kv/kv.ts';
import { AddressList } from './address-list.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import type { KeyIndex } from './key-index.ts';
import { filterOf, isLimitedFirst, orderOf } from './listing.ts';
import { type CursorSource, RangeCursor, toUpperBound, visibleAt } from './range-cursor.ts';
import type { Records } from './records.ts';
import type { ResultBudget } from './result-budget.ts';

/** The revision that includes everything that has been written, even by a write that is still in progress. */
export const LATEST: Revision = Number.POSITIVE_INFINITY;
/**
 * The overhead that is charged for each key in addition to its bytes, so that the quota also limits many small keys.
 */
export const KEY_OVERHEAD_BYTES = 64;
/** The number of counts that are remembered for clients that read a range page by page. */
const KNOWN_COUNTS_MAX = 32;
/** A sort with a limit collects at least this many candidates before it discards the worse ones. */
const CANDIDATES_MIN = 64;
/** The maximum number of records that are measured or copied at once. */
const BATCH_RECORDS = 512;
/** The number of bytes after which a batch of copies ends. */
const BATCH_BYTES = 256 * 1024;
/** The cost of creating the objects for one key-value pair. */
const PAIR_COST = 4;
/** Copying this many bytes takes about as long as examining one key. */
const BYTES_PER_UNIT = 128;
const ALL_KEYS: KeyRange = { key: EMPTY_BYTES, rangeEnd: new Uint8Array(1) };

export interface Selection {
  readonly found: AddressList;
  readonly more: boolean;
  readonly count: number;
}

/** The number of keys that a range had at a revision. It never changes. */
interface KnownCount extends KeyRange {
  readonly revision: Revision;
  readonly count: number;
}

const NO_SELECTION: Selection = { found: new AddressList(), more: false, count: 0 };

export class RangeReader implements CursorSource {
  readonly index: KeyIndex;
  readonly records: Records;
  readonly #knownCounts: KnownCount[] = [];

  constructor(index: KeyIndex, records: Records) {
    this.index = index;
    this.records = records;
  }

  /**
   * Finds the records that a range request returns at `revision`, and counts them against the budget. The selection is
   * empty if the budget is exceeded.
   */
  *select(query: StoreQuery, revision: Revision, budget: ResultBudget, work: Work): Steps<Selection> {
    if (budget.isExceeded) return NO_SELECTION;
    if (query.rangeEnd.length === 0) {
      const { address, count } = this.selectKey(query, revision, budget, work);
      const found = new AddressList();
      if (address !== NO_CELL) found.push(address);
      return { found, more: false, count };
    }
    if (query.countOnly) return { ...NO_SELECTION, count: yield* this.count(query, revision, work) };
    const found = new AddressList();
    const total = yield* this.#collect(query, revision, { found, budget, work });
    if (budget.isExceeded) return NO_SELECTION;
    const more = query.limit > 0 && found.length > query.limit;
    if (more) found.length = query.limit;
    if (!budget.add(found.length, 0)) return NO_SELECTION;
    for (let from = 0; from < found.length; from += BATCH_RECORDS) {
      const to = Math.min(found.length, from + BATCH_RECORDS);
      if (!budget.add(0, this.#sizeOfRun(found, from, to, query.keysOnly))) return NO_SELECTION;
      work.left -= to - from;
      if (work.left <= 0) yield;
    }
    return { found, more, count: total ?? (yield* this.count(query, revision, work)) };
  }

  /** Like `select`, for a query without a `rangeEnd`. `address` is {@link NO_CELL} if no record is returned. */
  selectKey(
    query: StoreQuery,
    revision: Revision,
    budget: ResultBudget,
    work: Work,
  ): { readonly address: CellAddress; readonly count: number } {
    const address = visibleAt(this.records, this.index.newest(query.key), revision, work);
    if (address === NO_CELL || !budget.scan(1)) return { address: NO_CELL, count: 0 };
    const isListed = !query.countOnly && filterOf(query, this.records)?.(address) !== false;
    const isReturned = isListed && budget.add(1, this.#sizeOf(address, query.keysOnly));
    return { address: isReturned ? address : NO_CELL, count: 1 };
  }

  /** Returns copies of the records. */
  *copy(found: AddressList, isKeyOnly: boolean, work: Work): Steps<KeyValue[]> {
    const kvs: KeyValue[] = [];
    while (kvs.length < found.length) {
      const batch = this.batchAt(found, kvs.length, { countMax: BATCH_RECORDS, bytesMax: BATCH_BYTES, isKeyOnly });
      for (const kv of this.records.readAll(batch, isKeyOnly)) {
        kvs.push(kv);
        work.left -= PAIR_COST + (kv.key.length + kv.value.length) / BYTES_PER_UNIT;
      }
      if (work.left <= 0 && kvs.length < found.length) yield;
    }
    return kvs;
  }

  /** Returns the addresses from position `from`, up to and including the one that reaches either limit. */
  batchAt(
    found: AddressList,
    from: number,
    limits: { readonly countMax: number; readonly bytesMax: number; readonly isKeyOnly: boolean },
  ): CellAddress[] {
    const end = Math.min(found.length, from + limits.countMax);
    let to = from;
    for (let bytes = 0; to < end && bytes < limits.bytesMax; to++)
      bytes += this.#sizeOf(found.at(to), limits.isKeyOnly);
    return found.slice(from, to);
  }

  /**
   * Returns the number of keys in a range that has a `rangeEnd`. etcd returns this count with every page, so the count
   * for a page is derived from that of an earlier page, by subtracting the keys in between.
   */
  *count(range: KeyRange, revision: Revision, work: Work): Steps<number> {
    const { key, rangeEnd } = range;
    const end = toUpperBound(rangeEnd);
    if (end !== undefined && compareBytes(key, end) >= 0) return 0;
    if (this.index.liveChangedAt <= revision) {
      const count = this.index.count(key, end);
      // The index adds up the counts of its blocks.
      work.left -= 1 + count / 4_096;
      return count;
    }
    const known = this.#nearestCount(range, revision);
    const count =
      known === undefined
        ? yield* this.#countBlocks(range, revision, work)
        : known.count - (yield* this.#countBetween(known.key, key, revision, work));
    if (this.#knownCounts.length === KNOWN_COUNTS_MAX) this.#knownCounts.shift();
    this.#knownCounts.push({ key: Uint8Array.from(key), rangeEnd: Uint8Array.from(rangeEnd), revision, count });
    return count;
  }

  /**
   * Returns whether `holds` is true for every key in a range, or undefined if the range is empty. It does not copy any
   * data.
   */
  *every(
    range: KeyRange,
    revision: Revision,
    holds: (view: KeyValue) => boolean,
    work: Work,
  ): Steps<boolean | undefined> {
    if (range.rangeEnd.length === 0) {
      const address = visibleAt(this.records, this.index.newest(range.key), revision, work);
      return address === NO_CELL ? undefined : holds(this.records.view(address));
    }
    let result: boolean | undefined;
    const visit = (address: CellAddress): boolean => {
      work.left -= PAIR_COST;
      result = holds(this.records.view(address));
      return result;
    };
    for (const cursor = new RangeCursor(this, range, revision); !cursor.isDone && result !== false;) {
      cursor.advance(work, visit);
      if (work.left <= 0) yield;
    }
    return result;
  }

  /** Returns the sum of the hashes of all keys at `revision`. */
  *sum(revision: Revision, work: Work): Steps<number> {
    let sum = 0;
    const visit = (address: CellAddress): boolean => {
      sum = (sum + this.records.hash(address)) >>> 0;
      return true;
    };
    for (const cursor = new RangeCursor(this, ALL_KEYS, revision); !cursor.isDone;) {
      cursor.advance(work, visit);
      if (work.left <= 0) yield;
    }
    return sum;
  }

  /**
   * Adds the records that the query returns to `found` in their final order, followed by at least one more if the limit
   * omits any. Returns the number of keys in the range if all were examined.
   */
  *#collect(
    query: StoreQuery,
    revision: Revision,
    { found, budget, work }: { readonly found: AddressList; readonly budget: ResultBudget; readonly work: Work },
  ): Steps<number | undefined> {
    const filter = filterOf(query, this.records);
    const order = orderOf(query, this.records);
    const wanted = query.limit > 0 ? query.limit + 1 : Number.POSITIVE_INFINITY;
    const keepsBest = query.limit > 0 && !isLimitedFirst(query);
    // One record more than the budget allows is enough to detect that it is exceeded.
    const full = keepsBest ? Math.max(2 * wanted, CANDIDATES_MIN) : Math.min(wanted, budget.keysLeft + 2);
    /** The worst record that is still good enough. A record that ties with it loses, because its key is greater. */
    let worst: CellAddress = NO_CELL;
    let examined = 0;
    const visit = (address: CellAddress): boolean => {
      examined += 1;
      if (filter?.(address) === false || (worst !== NO_CELL && (order?.(address, worst, work) ?? 0) >= 0)) return true;
      found.push(address);
      return found.length < full;
    };
    const cursor = new RangeCursor(this, query, revision, order === undefined && query.order === 'descend');
    while (!cursor.isDone && found.length < full) {
      const examinedBefore = examined;
      const bytesBefore = found.bytes;
      cursor.advance(work, visit);
      budget.listedBytes += found.bytes - bytesBefore;
      if (!budget.scan(examined - examinedBefore)) return undefined;
      if (keepsBest && order !== undefined && found.length === full) {
        yield* found.sort(order, work);
        found.length = wanted;
        worst = found.at(wanted - 1);
      }
      if (work.left <= 0) yield;
    }
    if (order !== undefined) yield* found.sort(order, work);
    return cursor.isDone ? examined : undefined;
  }

  #nearestCount({ key, rangeEnd }: KeyRange, revision: Revision): KnownCount | undefined {
    let nearest: KnownCount | undefined;
    for (const known of this.#knownCounts) {
      if (known.revision !== revision || compareBytes(known.rangeEnd, rangeEnd) !== 0) continue;
      if (compareBytes(known.key, key) <= 0 && (nearest === undefined || compareBytes(known.key, nearest.key) > 0))
        nearest = known;
    }
    return nearest;
  }

  *#countBetween(from: Uint8Array, end: Uint8Array, revision: Revision, work: Work): Steps<number> {
    // As a `rangeEnd`, a single zero byte would mean that there is no upper bound. No key is smaller than it.
    if (end.length === 0 || toUpperBound(end) === undefined) return 0;
    return yield* this.#countBlocks({ key: from, rangeEnd: end }, revision, work);
  }

  *#countBlocks(range: KeyRange, revision: Revision, work: Work): Steps<number> {
    let count = 0;
    for (const cursor = new RangeCursor(this, range, revision); !cursor.isDone;) {
      count += cursor.countSome(work);
      if (work.left <= 0) yield;
    }
    return count;
  }

  #sizeOfRun(found: AddressList, from: number, to: number, isKeyOnly: boolean): number {
    let bytes = 0;
    for (let at = from; at < to; at++) bytes += this.#sizeOf(found.at(at), isKeyOnly);
    return bytes;
  }

  #sizeOf(address: CellAddress, isKeyOnly: boolean): number {
    return this.records.length(address) + KEY_OVERHEAD_BYTES - (isKeyOnly ? this.records.valueLength(address) : 0);
  }
}
