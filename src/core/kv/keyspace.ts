/**
 * Stores the keys with their values, revisions and retained history. Revisions work as in etcd: the store's revision
 * increases by one with each write that changes something, a transaction is a single write, and each key has a create
 * revision, a mod revision and a version.
 *
 * ```
 * index: key ──► newest record ──► previous record ──► ...       reads at any retained revision
 * events: the records written since the compacted revision       watches, compaction
 * ```
 *
 * Readers see a compaction immediately, but the memory is freed incrementally.
 *
 * A large write takes many steps. Until it is committed, its records have a revision above the store's, so a reader
 * that names a revision does not see them. Nothing else may change the keyspace between those steps.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { inOneTurn, type Steps, type Work } from '../../base/steps.ts';
import type { KeyRange, KeyValue, LeaseId, Revision, StoreOperation, StoreQuery } from '../../model/kv/kv.ts';
import { type SizedList, withLazyArray } from '../../model/kv/item-list.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import { AddressList } from './address-list.ts';
import { type CellAddress, NO_CELL } from './cells.ts';
import { EventLog } from './event-log.ts';
import { KeyIndex, type KeyPosition } from './key-index.ts';
import { Leases } from './leases.ts';
import type { KvResult } from './messages.ts';
import { PackedList, PAIRS, UNPACKED_MAX } from './packed-list.ts';
import { RangeCursor, toUpperBound } from './range-cursor.ts';
import { KEY_OVERHEAD_BYTES, LATEST, RangeReader } from './range-reader.ts';
import { type NewRecord, Records } from './records.ts';
import type { ResultBudget } from './result-budget.ts';
import { StoredEvent } from './stored-event.ts';
import { COST } from './work-costs.ts';

/** The lowest revision. It is the revision of an empty store in etcd, and in a cluster without raised tokens. */
export const FIRST_REVISION = 1;
export { KEY_OVERHEAD_BYTES };

/**
 * Returns true for a revision that only an earlier cluster can have issued. A client that resumes there must learn that
 * its keys are gone, whereas one that starts at revision 1 has none.
 */
export function isBeforeCreation(revision: Revision, firstRevision: Revision): boolean {
  return revision > FIRST_REVISION && revision < firstRevision;
}

const DELETION = { value: EMPTY_BYTES, createRevision: 0, version: 0, lease: NO_LEASE } as const;

export class Keyspace {
  readonly leases: Leases = new Leases();
  readonly #records: Records = new Records();
  readonly #index: KeyIndex = new KeyIndex(this.#records);
  readonly #events: EventLog = new EventLog(this.#records);
  readonly reader: RangeReader = new RangeReader(this.#index, this.#records);
  /** The revision that the store had while it was empty. The earlier ones have no keys and no events. */
  firstRevision: Revision = FIRST_REVISION;
  #revision: Revision;
  #compacted: Revision;
  /** The first revision whose events are all retained. */
  #eventsFrom: Revision;
  #bytes = 0;
  /** The sum of the hashes of all keys, updated by every write. */
  #sum = 0;
  #written = 0;
  /** The number of keys that this replica has put. */
  puts = 0;
  /** For each image that is being written, the earliest revision that it needs. */
  readonly #keptFrom: Set<{ readonly revision: Revision }> = new Set();
  /** The number of events, counted from the first ever, that no longer link to an older revision of their key. */
  #unlinked = 0;
  /** The number of events, counted from the first ever, that have been deducted from `#uncompactedBytes`. */
  #deducted = 0;
  #uncompactedBytes = 0;

  constructor(revision: Revision = FIRST_REVISION, compacted: Revision = revision, eventsFrom: Revision = compacted) {
    this.#revision = revision;
    this.#compacted = compacted;
    this.#eventsFrom = eventsFrom;
  }

  get revision(): Revision {
    return this.#revision;
  }

  /** The compacted revision. Reads below it are rejected. */
  get compacted(): Revision {
    return this.#compacted;
  }

  /** The earliest revision at which a watch can start. */
  get eventsFrom(): Revision {
    return this.#eventsFrom;
  }

  get size(): number {
    return this.#index.live;
  }

  /** The size of all keys and values, plus {@link KEY_OVERHEAD_BYTES} per key. History is not included. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size of the superseded versions and deletions that are in memory, measured like {@link bytes}. */
  get historyBytes(): number {
    return this.#records.contentBytes + this.#records.count * KEY_OVERHEAD_BYTES - this.#bytes;
  }

  /**
   * The part of {@link historyBytes} that the revisions after the compacted one have added, and that a client can
   * therefore release by compacting. After a compaction, {@link free} lowers it even if the memory is still needed.
   */
  get uncompactedBytes(): number {
    return this.#uncompactedBytes;
  }

  /** The total size of all versions that have ever been superseded or deleted, including the deletions. */
  get supersededBytes(): number {
    return this.#written - this.#bytes;
  }

  get sum(): number {
    return this.#sum;
  }

  /** The number of bytes of memory used for keys, values and their history. */
  get memory(): number {
    return this.#records.bytes;
  }

  /** The total size of all keys and values ever written, plus {@link KEY_OVERHEAD_BYTES} per write. */
  get written(): number {
    return this.#written;
  }

  set written(bytes: number) {
    this.#written = bytes;
  }

  /** Returns the amount by which a put would change `bytes`. */
  growthBy(key: Uint8Array, value: Uint8Array): number {
    const held = this.#newest(key);
    if (held === NO_CELL) return key.length + value.length + KEY_OVERHEAD_BYTES;
    return value.length - this.#records.valueLength(held);
  }

  has(key: Uint8Array): boolean {
    return this.#newest(key) !== NO_CELL;
  }

  /**
   * Writes a copy of a key and value at `revision`, which becomes the store's revision on {@link commit}. Returns the
   * previous value if it was requested and fits within the budget.
   */
  put(put: Extract<StoreOperation, { kind: 'put' }>, revision: Revision, budget: ResultBudget): KeyValue | undefined {
    const records = this.#records;
    const position = this.#index.find(put.key);
    const held = this.#at(position.newest);
    const isNew = held === NO_CELL;
    this.puts += 1;
    const returnsPrev = put.prevKv && !isNew && budget.add(1, this.#chargedSize(held));
    const prev = returnsPrev ? records.read(held) : undefined;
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

  /**
   * Deletes the range at `revision`, which becomes the store's revision on {@link commit}. The budget limits only the
   * previous values that are returned.
   */
  *delete(
    range: KeyRange & { readonly prevKv: boolean },
    revision: Revision,
    budget: ResultBudget,
    work: Work,
  ): Steps<Extract<KvResult, { kind: 'delete' }>> {
    const found = new AddressList();
    let deleted = 0;
    let bytes = 0;
    yield* this.#eachLive(range, work, (position) => {
      deleted += 1;
      if (range.prevKv && deleted <= budget.keysLeft) {
        found.push(position.newest);
        bytes += this.#chargedSize(position.newest);
      }
      this.#deleteAt(position, revision, work);
    });
    const hasPrevs = range.prevKv && budget.add(deleted, 0) && budget.add(0, bytes);
    if (hasPrevs && deleted > UNPACKED_MAX)
      return withLazyArray({ kind: 'delete', deleted } as const, 'prevs', yield* this.#pack(found, false, work));
    return { kind: 'delete', deleted, prevs: hasPrevs ? yield* this.reader.copy(found, false, work) : [] };
  }

  /** Revokes a lease and deletes its keys in a single write. Returns false if the lease does not exist. */
  *revoke(id: LeaseId, work: Work): Steps<boolean> {
    if (!this.leases.has(id)) return false;
    const revision = this.#revision + 1;
    const keys = this.leases.keysOf(id);
    if (Array.isArray(keys)) {
      for (const key of keys) {
        this.#deleteAt(this.#index.find(key), revision, work);
        work.left -= COST.put;
        if (work.left <= 0) yield;
      }
    } else {
      const isAttached = this.#records.attachedTo(id);
      yield* this.#eachLive(keys, work, (position) => {
        if (isAttached(position.newest)) this.#deleteAt(position, revision, work);
      });
    }
    this.commit();
    this.leases.remove(id);
    return true;
  }

  /** Returns the sorted keys that are attached to a lease at the first step, when no write may be in progress. */
  *leaseKeys(id: LeaseId, work: Work): Steps<Uint8Array[] | SizedList<Uint8Array>> {
    const listed = this.leases.keysOf(id);
    if (Array.isArray(listed)) return listed;
    const revision = this.#revision;
    const isAttached = this.#records.attachedTo(id);
    const found = new AddressList();
    const visit = (address: CellAddress): boolean => {
      if (isAttached(address)) found.push(address);
      return true;
    };
    const release = this.keepFrom(revision + 1);
    try {
      for (const cursor = new RangeCursor(this.reader, listed, revision); !cursor.isDone;) {
        cursor.advance(work, visit);
        if (work.left <= 0) yield;
      }
      const pairs = yield* this.#pack(found, true, work);
      const read = (from: number, countMax: number, bytesMax: number): Uint8Array[] =>
        pairs.read(from, countMax, bytesMax).map(({ key }) => key);
      return { length: pairs.length, bytes: pairs.bytes, read };
    } finally {
      release();
    }
  }

  /** Completes a write, and increments the revision if the write changed something. */
  commit(): void {
    const { size } = this.#events;
    if (size > 0 && this.#records.modRevision(this.#events.at(size - 1)) > this.#revision) this.#revision += 1;
  }

  /** Undoes everything that was written since the last {@link commit}. */
  *rollBack(work: Work): Steps<void> {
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
      this.#written -= this.#chargedSize(address);
      this.#uncompactedBytes -= this.#historyAddedBy(address);
      this.#events.pop();
      this.#records.free(address);
      work.left -= COST.put;
      if (work.left <= 0) yield;
    }
  }

  /** Advances to `revision` if it is higher. The skipped revisions have no events. */
  skipTo(revision: Revision): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /** Marks the history before `revision` as compacted, so that reads at earlier revisions fail. */
  compact(revision: Revision): void {
    this.#compacted = Math.max(this.#compacted, revision);
  }

  /**
   * Retains the events from `revision` onward, and the state of the keys just before that revision, until the returned
   * function is called.
   */
  keepFrom(revision: Revision): () => void {
    const kept = { revision };
    this.#keptFrom.add(kept);
    return () => this.#keptFrom.delete(kept);
  }

  /** Whether {@link free} has work to do. */
  get hasGarbage(): boolean {
    if (this.#revisionOfEvent(0) > this.#compacted) return false;
    const end = this.#freeingEnd();
    return this.#canDeduct() || this.#revisionOfEvent(0) < end || this.#canUnlink(end);
  }

  /** Frees compacted records until the work is used up. No write may be in progress. */
  free(work: Work): void {
    if (!this.hasGarbage) return;
    // This comes first, because it needs the records that are freed below.
    for (; work.left > 0 && this.#canDeduct(); work.left -= 1) {
      this.#uncompactedBytes -= this.#historyAddedBy(this.#events.at(this.#deducted - this.#events.shifted));
      this.#deducted += 1;
    }
    const end = this.#freeingEnd();
    for (; work.left > 0 && this.#revisionOfEvent(0) < end; work.left -= COST.free) this.#freeOldestEvent();
    // A watch can still start at the compacted revision, but nobody can read the values that its events replaced.
    for (; work.left > 0 && this.#canUnlink(end); work.left -= COST.free) {
      const address = this.#events.at(this.#unlinked - this.#events.shifted);
      const previous = this.#records.previous(address);
      if (previous !== NO_CELL && this.#records.modRevision(previous) < end) this.#freePrevious(address);
      this.#unlinked += 1;
    }
  }

  /** Returns the first revision whose events must be kept. */
  #freeingEnd(): Revision {
    let end = this.#compacted;
    for (const { revision } of this.#keptFrom) end = Math.min(end, revision);
    return end;
  }

  #canDeduct(): boolean {
    return this.#revisionOfEvent(this.#deducted - this.#events.shifted) <= this.#compacted;
  }

  #canUnlink(end: Revision): boolean {
    if (this.#revisionOfEvent(this.#unlinked - this.#events.shifted) !== end) return false;
    for (const { revision } of this.#keptFrom) if (revision === end) return false;
    return true;
  }

  #revisionOfEvent(at: number): Revision {
    return at < this.#events.size ? this.#records.modRevision(this.#events.at(at)) : Number.POSITIVE_INFINITY;
  }

  #freeOldestEvent(): void {
    const address = this.#events.at(0);
    this.#events.shift();
    this.#unlinked = Math.max(this.#unlinked, this.#events.shifted);
    this.#eventsFrom = this.#records.modRevision(address) + 1;
    this.#freePrevious(address);
    // If the key has been written again since, reads may still need to see the deletion. It is freed when the newer
    // record is compacted.
    if (!this.#records.isDeletion(address) || this.#records.isSuperseded(address)) return;
    this.#index.remove(this.#index.find(this.#records.keyView(address)));
    this.#records.free(address);
  }

  #freePrevious(address: CellAddress): void {
    const previous = this.#records.previous(address);
    if (previous === NO_CELL) return;
    this.#records.setPrevious(address, NO_CELL);
    this.#records.free(previous);
  }

  /**
   * Reads a range. The requested revision must not be below {@link compacted}. The result is meaningless if the budget
   * is exceeded when the call returns.
   */
  range(query: StoreQuery, budget: ResultBudget): Extract<KvResult, { kind: 'range' }> {
    const work = { left: Number.POSITIVE_INFINITY };
    if (query.rangeEnd.length > 0) return inOneTurn(this.rangeSteps(query, budget, work));
    const { address, count } = this.reader.selectKey(query, query.revision || LATEST, budget, work);
    return {
      kind: 'range',
      kvs: address === NO_CELL ? [] : this.#records.readAll([address], query.keysOnly),
      more: false,
      count,
    };
  }

  /** Like `range`, but in steps. Without a revision, it sees the write in progress, so no other write may intervene. */
  *rangeSteps(query: StoreQuery, budget: ResultBudget, work: Work): Steps<Extract<KvResult, { kind: 'range' }>> {
    const { found, more, count } = yield* this.reader.select(query, query.revision || LATEST, budget, work);
    if (found.length > UNPACKED_MAX)
      return withLazyArray(
        { kind: 'range', more, count } as const,
        'kvs',
        yield* this.#pack(found, query.keysOnly, work),
      );
    return { kind: 'range', kvs: yield* this.reader.copy(found, query.keysOnly, work), more, count };
  }

  /** Counts the result of a range at `revision` against the budget without building it. */
  *measure(query: StoreQuery, revision: Revision, budget: ResultBudget, work: Work): Steps<void> {
    const release = this.keepFrom(revision + 1);
    try {
      yield* this.reader.select(query, revision, budget, work);
    } finally {
      release();
    }
  }

  /** Returns the newest value of a key without copying it. The bytes are valid until the store changes. */
  view(key: Uint8Array): KeyValue | undefined {
    const address = this.#newest(key);
    return address === NO_CELL ? undefined : this.#records.view(address);
  }

  /**
   * Visits the keys as of `revision` in order, starting at `from`, until the budget is spent. Returns the key to
   * continue from, or undefined at the end.
   */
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

  /**
   * Iterates over the events from revision `from` up to and including `last`. The caller must keep them with
   * {@link keepFrom} if the store can change in the meantime.
   */
  *eachEvent(from: Revision, last: Revision): Generator<StoredEvent, void> {
    const events = this.#events;
    const compacted = this.#compacted;
    for (let n = events.shifted + events.positionOf(from); this.#revisionOfEvent(n - events.shifted) <= last; n++)
      yield new StoredEvent(this.#records, events.at(n - events.shifted), compacted);
  }

  /**
   * Visits the events of the revisions `from` to `last` until the budget is spent, skipping the first `skipped` events.
   * Returns the number of events to skip in the next call, or undefined at the end.
   */
  visitHistory(
    { from, last, skipped }: { readonly from: Revision; readonly last: Revision; readonly skipped: number },
    budget: { left: number },
    visit: (view: KeyValue, isDeletion: boolean) => void,
  ): number | undefined {
    const first = this.#events.positionOf(from);
    for (let at = first + skipped; at < this.#events.size; at++) {
      const address = this.#events.at(at);
      if (this.#records.modRevision(address) > last) break;
      if (budget.left <= 0) return at - first;
      budget.left -= 1;
      visit(this.#records.view(address), this.#records.isDeletion(address));
    }
    return undefined;
  }

  /** Replays a history event from an image. */
  replay(
    event:
      | ({ readonly kind: 'put' } & KeyValue)
      | ({ readonly kind: 'delete' } & Pick<KeyValue, 'key' | 'modRevision'>),
  ): void {
    const { key, modRevision } = event;
    const { value, createRevision, version, lease = NO_LEASE } = event.kind === 'put' ? event : DELETION;
    this.#write(this.#index.find(key), { key, value, createRevision, modRevision, version, lease });
  }

  /** Adds a key from an image, as produced by {@link visitKeys}. Returns false if the key already exists. */
  load(kv: KeyValue): boolean {
    const position = this.#index.findLast(kv.key);
    if (position.newest !== NO_CELL) return false;
    const { key, value, createRevision, modRevision, version, lease = NO_LEASE } = kv;
    // Avoid `{ ...kv }`, which takes as long as the rest of this method.
    const address = this.#records.add({ key, value, createRevision, modRevision, version, lease }, NO_CELL);
    this.#index.insert(position, address);
    this.#count(address, 1);
    return true;
  }

  /** Visits the live keys in a range, as part of a write. The visitor may delete its key. */
  *#eachLive({ key, rangeEnd }: KeyRange, work: Work, visit: (position: KeyPosition) => void): Steps<void> {
    const start = this.#index.find(key);
    if (rangeEnd.length === 0) {
      if (this.#at(start.newest) !== NO_CELL) visit(start);
      return;
    }
    const end = toUpperBound(rangeEnd);
    let position = this.#index.firstFrom(start.block, start.at);
    while (position.newest !== NO_CELL && (end === undefined || this.#records.compareKey(position.newest, end) < 0)) {
      if (!this.#records.isDeletion(position.newest)) visit(position);
      position = this.#index.firstFrom(position.block, position.at + 1);
      work.left -= 1;
      if (work.left <= 0) yield;
    }
  }

  #deleteAt(position: KeyPosition, modRevision: Revision, work: Work): void {
    const key = this.#records.keyView(position.newest);
    // Avoid `{ ...DELETION }`, which takes several times as long as the write.
    this.#write(position, { key, value: EMPTY_BYTES, createRevision: 0, modRevision, version: 0, lease: NO_LEASE });
    work.left -= COST.deletion + key.length * COST.byte;
  }

  *#pack(found: AddressList, isKeyOnly: boolean, work: Work): Steps<PackedList<KeyValue>> {
    const records = this.#records;
    const list = new PackedList(PAIRS);
    for (let at = 0; at < found.length; at++) {
      if (work.left <= 0) yield;
      const address = found.at(at);
      const kv =
        list.isPacking && !isKeyOnly ? records.view(address) : (records.readAll([address], isKeyOnly)[0] as KeyValue);
      list.push(kv);
      work.left -= COST.copy + PAIRS.sizeOf(kv) * COST.byte;
    }
    return list;
  }

  #newest(key: Uint8Array): CellAddress {
    return this.#at(this.#index.newest(key));
  }

  /** Returns true if the revision is unspecified, or nothing was written after it. */
  isNewest(revision = 0): boolean {
    const { size } = this.#events;
    return revision === 0 || size === 0 || this.#records.modRevision(this.#events.at(size - 1)) <= revision;
  }

  /** Returns the key's record that is visible at `revision`, or {@link NO_CELL} if the key did not exist then. */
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
    this.#written += this.#chargedSize(address);
    this.#uncompactedBytes += this.#historyAddedBy(address);
  }

  /** Returns the size of the value that an event superseded, plus its own size if it is a deletion. */
  #historyAddedBy(event: CellAddress): number {
    const records = this.#records;
    const previous = records.previous(event);
    const superseded = previous === NO_CELL || records.isDeletion(previous) ? 0 : this.#chargedSize(previous);
    return records.isDeletion(event) ? superseded + this.#chargedSize(event) : superseded;
  }

  /** Adds a key's newest record to the totals and attaches it to its lease, or does the reverse. */
  #count(address: CellAddress, sign: 1 | -1): void {
    const records = this.#records;
    if (records.isDeletion(address)) return;
    this.#bytes += sign * this.#chargedSize(address);
    this.#sum = (this.#sum + sign * records.hash(address)) >>> 0;
    const lease = records.lease(address);
    if (lease === NO_LEASE) return;
    if (sign === 1) this.leases.attach(lease, records.keyView(address));
    else this.leases.detach(lease, records.keyView(address));
  }

  #chargedSize(address: CellAddress): number {
    return this.#records.length(address) + KEY_OVERHEAD_BYTES;
  }
}
