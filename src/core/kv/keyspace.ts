/**
 * The keys with their values and revisions, and the kept history of them. Revisions are as in etcd: the store's revision rises by one with each write that
 * changes something, a transaction is one write, and each key has its create revision, its mod revision and its version.
 *
 *   index: key ──► newest record ──► the record before ──► ...     reads, at any kept revision
 *   events: the records written since the compacted revision       watches, compaction
 *
 * Compaction counts at once for who reads. The memory is freed in steps, at the writes that follow.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { KeyRange, KeyValue, KvEvent, LeaseId, Revision, StoreOperation, StoreQuery } from '../../model/kv.ts';
import { NO_LEASE } from '../../model/kv.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import { EventLog } from './event-log.ts';
import { KeyIndex, type KeyPosition } from './key-index.ts';
import { Leases } from './leases.ts';
import { isLimitedFirst, listed, needsFullScan } from './listing.ts';
import type { KvResult } from './messages.ts';
import { type NewRecord, Records } from './records.ts';
import type { ResultBudget } from './result-budget.ts';

/** The revision of an empty store, as in etcd. */
export const FIRST_REVISION = 1;
/** Counted for each key beside its bytes, so that many small keys are limited as well. */
export const KEY_OVERHEAD_BYTES = 64;
/** Records freed in one step, beside twice as many as were written since the last: a few milliseconds. */
const FREED_AT_ONCE = 2_048;

/** Of a range, as in etcd. */
const NO_END = new Uint8Array(1);
const DELETION = { value: EMPTY_BYTES, createRevision: 0, version: 0, lease: NO_LEASE } as const;

interface Selection {
  readonly found: readonly CellAddress[];
  readonly more: boolean;
  readonly count: number;
}

const NO_SELECTION: Selection = { found: [], more: false, count: 0 };

export class Keyspace {
  readonly leases: Leases = new Leases();
  readonly #records: Records = new Records();
  readonly #index: KeyIndex = new KeyIndex(this.#records);
  readonly #events: EventLog = new EventLog(this.#records);
  #revision: Revision;
  #compacted: Revision;
  /** All events from this revision on are there. */
  #eventsFrom: Revision;
  #bytes = 0;
  /** The sum of the hashes of all keys, updated by every write. */
  #sum = 0;
  #written = 0;
  /** Images in the making: of each, the first revision whose events it needs. */
  readonly #keptFrom: Set<{ readonly revision: Revision }> = new Set();
  #recordsSinceFreed = 0;

  constructor(revision: Revision = FIRST_REVISION, compacted: Revision = revision, eventsFrom: Revision = compacted) {
    this.#revision = revision;
    this.#compacted = compacted;
    this.#eventsFrom = eventsFrom;
  }

  get revision(): Revision {
    return this.#revision;
  }

  /** Reads below this revision are refused. */
  get compacted(): Revision {
    return this.#compacted;
  }

  /** Watches may begin at this revision. */
  get eventsFrom(): Revision {
    return this.#eventsFrom;
  }

  get size(): number {
    return this.#index.live;
  }

  /** Keys, values, and {@link KEY_OVERHEAD_BYTES} for each, without history. */
  get bytes(): number {
    return this.#bytes;
  }

  get sum(): number {
    return this.#sum;
  }

  /** Bytes of memory that hold keys, values and their history. */
  get memory(): number {
    return this.#records.bytes;
  }

  /** {@link sum} as it was at a revision, which must be kept; 0: the newest. */
  sumAt(revision: Revision): number {
    if (this.#isNewest(revision)) return this.#sum;
    const found = this.#visible({ key: EMPTY_BYTES, rangeEnd: NO_END }, revision);
    return found.reduce((sum, address) => (sum + this.#records.hash(address)) >>> 0, 0);
  }

  /** All bytes of keys and values that were ever written, with {@link KEY_OVERHEAD_BYTES} for each. */
  get written(): number {
    return this.#written;
  }

  set written(bytes: number) {
    this.#written = bytes;
  }

  /** By how much a put would change `bytes`. */
  growthBy(key: Uint8Array, value: Uint8Array): number {
    const held = this.#newest(key);
    if (held === NO_CELL) return key.length + value.length + KEY_OVERHEAD_BYTES;
    return value.length - this.#records.valueLength(held);
  }

  has(key: Uint8Array): boolean {
    return this.#newest(key) !== NO_CELL;
  }

  /** Writes a key at `revision`, which {@link commit} then makes the store's. Copies the bytes. Returns the previous value if it is asked for and fits the budget. */
  put(put: Extract<StoreOperation, { kind: 'put' }>, revision: Revision, budget: ResultBudget): KeyValue | undefined {
    const records = this.#records;
    const position = this.#index.find(put.key);
    const held = this.#at(position.newest);
    const isNew = held === NO_CELL;
    const prev = put.prevKv && !isNew && budget.add(1, this.#weightOf(held)) ? records.read(held) : undefined;
    this.#write(position, {
      key: put.key,
      value: put.ignoreValue === true ? records.valueView(held) : put.value,
      createRevision: isNew ? revision : records.createRevision(held),
      modRevision: revision,
      version: isNew ? 1 : records.version(held) + 1,
      lease: put.ignoreLease === true ? records.lease(held) : (put.lease ?? NO_LEASE),
    });
    return prev;
  }

  /** Deletes the range at `revision`, which {@link commit} then makes the store's. The budget limits only the previous values. */
  delete(
    range: KeyRange & { readonly prevKv: boolean },
    revision: Revision,
    budget: ResultBudget,
  ): { deleted: number; prevs: KeyValue[] } {
    const found = this.#visible(range);
    const prevs = range.prevKv && this.#fits(found, budget) ? this.#records.readAll(found) : [];
    for (const address of found) this.#deleteKey(this.#records.keyView(address), revision);
    return { deleted: found.length, prevs };
  }

  /** Ends a lease and deletes its keys, all as one write. False if there is no such lease. */
  revoke(id: LeaseId): boolean {
    if (!this.leases.has(id)) return false;
    for (const key of this.leases.eachKeyOf(id)) this.#deleteKey(key, this.#revision + 1);
    this.commit();
    this.leases.remove(id);
    return true;
  }

  /** Ends a write: if it changed something, the revision rises. */
  commit(): void {
    const { size } = this.#events;
    if (size > 0 && this.#records.modRevision(this.#events.at(size - 1)) > this.#revision) this.#revision += 1;
  }

  /** Takes back what was written since the last {@link commit}. */
  rollBack(): void {
    for (let last = this.#events.size - 1; last >= 0; last--) {
      const address = this.#events.at(last);
      if (this.#records.modRevision(address) <= this.#revision) return;
      const previous = this.#records.previous(address);
      const position = this.#index.find(this.#records.keyView(address));
      this.#count(address, -1);
      if (previous === NO_CELL) this.#index.remove(position);
      else {
        this.#index.replace(position, previous);
        this.#records.setSuperseded(previous, false);
        this.#count(previous, 1);
      }
      this.#written -= this.#weightOf(address);
      this.#events.pop();
      this.#records.free(address);
    }
  }

  /** Continues at a higher revision; whatever was read or watched below it is over. */
  jumpTo(revision: Revision): void {
    this.#revision = revision;
    this.compact(revision);
  }

  /** From now on reads below `revision` are refused. */
  compact(revision: Revision): void {
    this.#compacted = Math.max(this.#compacted, revision);
  }

  /** Until the returned function is called, the events from `revision` on and the keys as they were before it are not freed. */
  keepFrom(revision: Revision): () => void {
    const kept = { revision };
    this.#keptFrom.add(kept);
    return () => this.#keptFrom.delete(kept);
  }

  /** Frees a part of what was compacted. */
  free(): void {
    const end = Math.min(this.#compacted, ...[...this.#keptFrom].map(({ revision }) => revision));
    const countMax = FREED_AT_ONCE + 2 * this.#recordsSinceFreed;
    this.#recordsSinceFreed = 0;
    for (let i = 0; i < countMax && this.#events.size > 0; i++) {
      const address = this.#events.at(0);
      const revision = this.#records.modRevision(address);
      if (revision >= end) break;
      this.#events.shift();
      this.#eventsFrom = revision + 1;
      const previous = this.#records.previous(address);
      if (previous !== NO_CELL) {
        this.#records.setPrevious(address, NO_CELL);
        this.#records.free(previous);
      }
      // If the key was written again since, reads may still have to see the deletion: the newer record frees it.
      if (!this.#records.isDeletion(address) || this.#records.isSuperseded(address)) continue;
      this.#index.remove(this.#index.find(this.#records.keyView(address)));
      this.#records.free(address);
    }
  }

  /** The revision that is asked for must be kept: see {@link compacted}. The result is meaningless if the budget is exceeded afterwards. */
  range(query: StoreQuery, budget: ResultBudget): Extract<KvResult, { kind: 'range' }> {
    const { found, more, count } = this.#select(query, budget);
    return { kind: 'range', kvs: this.#records.readAll(found, query.keysOnly), more, count };
  }

  /** Counts the result of a range against the budget without building it. */
  measure(query: StoreQuery, budget: ResultBudget): void {
    this.#select(query, budget);
  }

  /** Returns the number of keys in a range. */
  count({ key, rangeEnd }: KeyRange): number {
    return rangeEnd.length === 0 ? Number(this.has(key)) : this.#index.count(key, endOf(rangeEnd));
  }

  /** Returns whether `holds` is true for every key in a range, or undefined if the range is empty. Copies nothing. */
  every({ key, rangeEnd }: KeyRange, holds: (view: KeyValue) => boolean): boolean | undefined {
    let result: boolean | undefined;
    const visit = (newest: CellAddress): boolean => {
      if (this.#at(newest) !== NO_CELL) result = holds(this.#records.view(newest));
      return result !== false;
    };
    if (rangeEnd.length === 0) visit(this.#index.newest(key));
    else this.#index.visit(key, endOf(rangeEnd), visit);
    return result;
  }

  /** Visits keys from `from` on as they were at `revision`, in their order, until the budget is spent. Returns the key to go on with; undefined at the end. */
  visitKeys(
    from: Uint8Array,
    revision: Revision,
    budget: { left: number },
    visit: (kv: KeyValue) => void,
  ): Uint8Array | undefined {
    let next: Uint8Array | undefined;
    this.#index.visit(from, undefined, (newest) => {
      if (budget.left <= 0) {
        next = this.#records.keyView(newest).slice();
        return false;
      }
      budget.left -= 1;
      const address = this.#at(newest, revision);
      if (address !== NO_CELL) visit(this.#records.view(address));
      return true;
    });
    return next;
  }

  /** Visits the events of `from` and later revisions: whole revisions, until the budget is spent. Returns the first revision that it left out. */
  visitEvents(from: Revision, budget: { left: number }, visit: (event: StoredEvent) => void): Revision {
    let last: Revision = from;
    for (let at = this.#events.positionOf(from); at < this.#events.size; at++) {
      const event = new StoredEvent(this.#records, this.#events.at(at), this.#compacted);
      if (budget.left <= 0 && event.revision !== last) return event.revision;
      last = event.revision;
      budget.left -= 1;
      visit(event);
    }
    return Math.max(from, this.#revision + 1);
  }

  /** For images: writes an event of the history again. */
  replay(
    event:
      | ({ readonly kind: 'put' } & KeyValue)
      | ({ readonly kind: 'delete' } & Pick<KeyValue, 'key' | 'modRevision'>),
  ): void {
    const record = event.kind === 'put' ? { lease: NO_LEASE, ...event } : { ...DELETION, ...event };
    this.#write(this.#index.find(event.key), record);
  }

  /** For images: adds a key as {@link visitKeys} gave it. False if there is such a key. */
  load(kv: KeyValue): boolean {
    const position = this.#index.findLast(kv.key);
    if (position.newest !== NO_CELL) return false;
    const { key, value, createRevision, modRevision, version, lease = NO_LEASE } = kv;
    // Not `{ ...kv }`, which takes as long as all else here together.
    const address = this.#records.add({ key, value, createRevision, modRevision, version, lease }, NO_CELL);
    this.#index.insert(position, address);
    this.#count(address, 1);
    return true;
  }

  /** Finds the records that a range returns, and counts them against the budget. Returns none if the budget is exceeded. */
  #select(query: StoreQuery, budget: ResultBudget): Selection {
    if (budget.isExceeded) return NO_SELECTION;
    const { key, rangeEnd, limit, countOnly } = query;
    const revision = this.#isNewest(query.revision) ? undefined : query.revision;
    const isCountedByIndex = revision === undefined && rangeEnd.length > 0;
    const first = isLimitedFirst(query) ? limit + 1 : Number.POSITIVE_INFINITY;
    // One record more than the budget allows is enough to exceed it.
    const wanted =
      isCountedByIndex && !needsFullScan(query) ? Math.min(first, budget.keysLeft + 1) : Number.POSITIVE_INFINITY;
    const isListed = !(countOnly && isCountedByIndex);
    const visible = isListed ? this.#visible(query, revision, Math.min(wanted, budget.scansLeft + 1)) : [];
    if (!budget.scan(visible.length)) return NO_SELECTION;
    const count = isCountedByIndex ? this.#index.count(key, endOf(rangeEnd)) : visible.length;
    if (countOnly) return { found: [], more: false, count };
    const all = listed(visible.slice(0, first), query, this.#records);
    const more = limit > 0 && all.length > limit;
    const found = more ? all.slice(0, limit) : all;
    return this.#fits(found, budget, query) ? { found, more, count } : NO_SELECTION;
  }

  #fits(found: readonly CellAddress[], budget: ResultBudget, query?: StoreQuery): boolean {
    if (!budget.add(found.length, 0)) return false;
    let bytes = 0;
    for (const address of found)
      bytes += this.#weightOf(address) - (query?.keysOnly === true ? this.#records.valueLength(address) : 0);
    return budget.add(0, bytes);
  }

  #deleteKey(key: Uint8Array, revision: Revision): void {
    this.#write(this.#index.find(key), { ...DELETION, key, modRevision: revision });
  }

  #newest(key: Uint8Array): CellAddress {
    return this.#at(this.#index.newest(key));
  }

  /** Whether a revision is none, or one after which nothing was written. */
  #isNewest(revision = 0): boolean {
    const { size } = this.#events;
    return revision === 0 || size === 0 || this.#records.modRevision(this.#events.at(size - 1)) <= revision;
  }

  /** The records in a range that a read at `revision` sees, the first `countMax` of them, in the order of the keys. */
  #visible({ key, rangeEnd }: KeyRange, revision?: Revision, countMax = Number.POSITIVE_INFINITY): CellAddress[] {
    if (rangeEnd.length === 0) {
      const address = this.#at(this.#index.newest(key), revision);
      return address === NO_CELL ? [] : [address];
    }
    if (revision === undefined) return this.#index.list(key, endOf(rangeEnd), countMax);
    const found: CellAddress[] = [];
    this.#index.visit(key, endOf(rangeEnd), (newest) => {
      const address = this.#at(newest, revision);
      if (address !== NO_CELL) found.push(address);
      return found.length < countMax;
    });
    return found;
  }

  /** What a read at `revision` sees of a key; {@link NO_CELL} if the key was not there. */
  #at(newest: CellAddress, revision?: Revision): CellAddress {
    const records = this.#records;
    let address = newest;
    if (revision !== undefined)
      while (address !== NO_CELL && records.modRevision(address) > revision) address = records.previous(address);
    return address === NO_CELL || records.isDeletion(address) ? NO_CELL : address;
  }

  #write(position: KeyPosition, record: NewRecord): void {
    const previous = position.newest;
    const address = this.#records.add(record, previous);
    if (previous === NO_CELL) this.#index.insert(position, address);
    else {
      this.#count(previous, -1);
      this.#records.setSuperseded(previous, true);
      this.#index.replace(position, address);
    }
    this.#count(address, 1);
    this.#events.push(address);
    this.#written += this.#weightOf(address);
    this.#recordsSinceFreed += 1;
  }

  /** Adds a newest record to the totals and to its lease, or takes it away. */
  #count(address: CellAddress, sign: 1 | -1): void {
    const records = this.#records;
    if (records.isDeletion(address)) return;
    this.#bytes += sign * this.#weightOf(address);
    this.#sum = (this.#sum + sign * records.hash(address)) >>> 0;
    const lease = records.lease(address);
    if (lease === NO_LEASE) return;
    if (sign === 1) this.leases.attach(lease, records.keyView(address));
    else this.leases.detach(lease, records.keyView(address));
  }

  #weightOf(address: CellAddress): number {
    return this.#records.length(address) + KEY_OVERHEAD_BYTES;
  }
}

/** An event that is read from its record when it is asked for: good until the next write. */
export class StoredEvent {
  readonly #records: Records;
  readonly #address: CellAddress;
  readonly #compacted: Revision;

  constructor(records: Records, address: CellAddress, compacted: Revision) {
    this.#records = records;
    this.#address = address;
    this.#compacted = compacted;
  }

  get revision(): Revision {
    return this.#records.modRevision(this.#address);
  }

  get kind(): KvEvent['kind'] {
    return this.#records.isDeletion(this.#address) ? 'delete' : 'put';
  }

  get key(): Uint8Array {
    return this.#records.keyView(this.#address);
  }

  get kv(): KeyValue {
    return this.#records.read(this.#address);
  }

  /** The same without copying: the bytes are good until the store changes. */
  get view(): KeyValue {
    return this.#records.view(this.#address);
  }

  /** What the key held before the revision. Undefined if that is compacted, or if the event made the key, even if the same revision had deleted it. */
  get prev(): KeyValue | undefined {
    const { revision } = this;
    if (revision <= this.#compacted || this.#records.createRevision(this.#address) === revision) return undefined;
    let address = this.#records.previous(this.#address);
    while (address !== NO_CELL && this.#records.modRevision(address) === revision)
      address = this.#records.previous(address);
    return address === NO_CELL || this.#records.isDeletion(address) ? undefined : this.#records.read(address);
  }
}

function endOf(rangeEnd: Uint8Array): Uint8Array | undefined {
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd;
}
