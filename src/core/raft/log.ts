/**
 * The in-memory log since the last compaction, and the history of the configurations in it. A configuration takes
 * effect as soon as it is in the log, so truncating its entry reverts it (raft.md sections 3.4, 5 and 9.1).
 */
import { assert, present } from '../../base/assert.ts';
import { NO_INDEX, NO_TERM } from '../../model/ids.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../model/cluster/log.ts';
import type { Configuration, Entry, LogId, RecoveredLog, SnapshotMeta } from '../../model/cluster/log.ts';
import { decodeConfiguration, entrySize } from '../../wire/raft/entry.ts';

export interface ConfigurationRecord {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

export class Log {
  /** The entry that precedes the first one in memory. Only its term and index are known. */
  #base: LogId = { term: NO_TERM, index: NO_INDEX };
  #entries: Entry[] = [];
  /**
   * For each entry, the cumulative size of all entries up to and including it. `#baseBytes` is the cumulative size at
   * the base.
   */
  #bytesThrough: number[] = [];
  #baseBytes = 0;
  #snapshot: SnapshotMeta | undefined;
  /** The configurations in ascending index order. The first is the one in effect at the base. */
  #configurations: ConfigurationRecord[] = [{ index: NO_INDEX, configuration: EMPTY_CONFIGURATION }];

  constructor(recovered: RecoveredLog) {
    const meta = recovered.snapshot?.meta;
    let entries = recovered.entries;
    if (meta !== undefined) {
      this.#startAt(meta);
      const first = entries[0];
      if (first !== undefined && first.index <= meta.lastLog.index) {
        // The term before the first retained entry is not recorded, so that entry itself becomes the base.
        this.#base = { term: first.term, index: first.index };
        entries = entries.slice(1);
      }
    }
    for (const entry of entries) this.append(entry);
    assert(
      meta === undefined || this.lastIndex >= meta.lastLog.index,
      'a recovered log must extend at least to its snapshot',
    );
  }

  get firstIndex(): LogIndex {
    return (this.#base.index + 1) as LogIndex;
  }

  get baseIndex(): LogIndex {
    return this.#base.index;
  }

  get lastIndex(): LogIndex {
    return (this.#base.index + this.#entries.length) as LogIndex;
  }

  get lastLog(): LogId {
    const last = this.#entries.at(-1);
    return last === undefined ? this.#base : { term: last.term, index: last.index };
  }

  get snapshot(): SnapshotMeta | undefined {
    return this.#snapshot;
  }

  get snapshotIndex(): LogIndex {
    return this.#snapshot?.lastLog.index ?? NO_INDEX;
  }

  get bytes(): number {
    return this.#bytesAt(this.lastIndex) - this.#baseBytes;
  }

  /** The latest configuration, whether or not it is committed. All quorums are based on it. */
  get latest(): ConfigurationRecord {
    return present(this.#configurations.at(-1), 'the log must always have a configuration');
  }

  /** Returns the latest configuration at or below `index`. */
  configurationAt(index: LogIndex): ConfigurationRecord {
    const record = this.#configurations.findLast((candidate) => candidate.index <= index);
    return record ?? present(this.#configurations[0], 'the log must always have a configuration');
  }

  /** Returns the configurations in (`after`, `through`], in ascending order. */
  configurationsBetween(after: LogIndex, through: LogIndex): ConfigurationRecord[] {
    return this.#configurations.filter((record) => record.index > after && record.index <= through);
  }

  /**
   * Returns the term of the entry at `index`, or undefined if the entry has been compacted or has not been written yet.
   */
  termAt(index: number): Term | undefined {
    if (index === this.#base.index) return this.#base.term;
    return this.#entries[index - this.#base.index - 1]?.term;
  }

  has(id: LogId): boolean {
    return this.termAt(id.index) === id.term;
  }

  entryAt(index: number): Entry {
    return present(this.#entries[index - this.#base.index - 1], `entry ${index} must be in the log`);
  }

  /** Returns the entries in [`from`, `to`]. */
  slice(from: number, to: number): Entry[] {
    assert(from > this.#base.index && to <= this.lastIndex, 'a slice must be within the log');
    return this.#entries.slice(from - this.#base.index - 1, to - this.#base.index);
  }

  /** Returns as many entries starting at `from` as fit within the limits, but at least one. */
  sliceWithin(from: number, limits: { readonly bytesMax: number; readonly entriesMax: number }): Entry[] {
    const taken: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= this.lastIndex && taken.length < limits.entriesMax; index++) {
      const entry = this.entryAt(index);
      bytes += entrySize(entry);
      if (taken.length > 0 && bytes > limits.bytesMax) break;
      taken.push(entry);
    }
    return taken;
  }

  /** Returns the total size of the entries in (`after`, `through`]. */
  bytesBetween(after: LogIndex, through: LogIndex): number {
    return this.#bytesAt(through) - this.#bytesAt(after);
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, 'I-10: entries must be contiguous');
    assert(entry.term >= this.lastLog.term, 'I-10: terms in a log must not decrease');
    assert(Number.isSafeInteger(entry.index), 'an index must be a safe integer');
    this.#bytesThrough.push(this.#bytesAt(this.lastIndex) + entrySize(entry));
    this.#entries.push(entry);
    // The snapshot already includes configurations up to its index.
    if (entry.kind === 'config' && entry.index > this.latest.index) {
      this.#configurations.push({ index: entry.index, configuration: decodeConfiguration(entry.data) });
    }
  }

  /** Drops the entry at `index` and all later entries. */
  truncateFrom(index: LogIndex): void {
    assert(index > this.#base.index, 'I-21: the compacted prefix must never be truncated');
    this.#entries.length = index - this.#base.index - 1;
    this.#bytesThrough.length = this.#entries.length;
    while (this.#configurations.length > 1 && this.latest.index >= index) this.#configurations.pop();
  }

  /** Records that a snapshot up to `meta.lastLog` is durable, and drops the entries before `firstIndex`. */
  compact(meta: SnapshotMeta, firstIndex: LogIndex): void {
    assert(meta.lastLog.index <= this.lastIndex, 'a snapshot must not extend past the end of the log');
    assert(meta.lastLog.index >= this.snapshotIndex, 'a snapshot must not be older than the previous one');
    this.#snapshot = meta;
    // Keep the entries that the snapshot does not cover, because a follower has no other way to get them.
    this.dropBefore(Math.min(firstIndex, this.snapshotIndex + 1));
  }

  dropBefore(first: number): void {
    if (first <= this.firstIndex) return;
    const base = {
      term: present(this.termAt(first - 1), 'the new base must be within the log'),
      index: (first - 1) as LogIndex,
    };
    const count = base.index - this.#base.index;
    this.#baseBytes = this.#bytesAt(base.index);
    this.#entries.splice(0, count);
    this.#bytesThrough.splice(0, count);
    this.#base = base;
    const governing = this.configurationAt(base.index);
    this.#configurations = this.#configurations.filter((record) => record.index >= governing.index);
  }

  /** Replaces the whole log with this snapshot. */
  resetTo(meta: SnapshotMeta): void {
    this.#entries = [];
    this.#bytesThrough = [];
    this.#startAt(meta);
  }

  /**
   * Returns the highest index at or below `limit` whose term is at most `term`, but never an index below the base
   * (raft.md 5.3).
   */
  lastWithTermAtMost(limit: number, term: Term): LogIndex {
    let low = this.#base.index as number;
    let high = Math.min(limit, this.lastIndex);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (present(this.termAt(middle), 'the search must stay within the log') <= term) low = middle;
      else high = middle - 1;
    }
    return low as LogIndex;
  }

  /** Returns the first index of `term` in this log, or undefined if there is none. */
  firstOfTerm(term: Term): LogIndex | undefined {
    if (this.#base.term === term && this.#base.index > 0) return this.#base.index;
    const candidate = this.lastWithTermAtMost(this.lastIndex, (term - 1) as Term) + 1;
    return this.termAt(candidate) === term ? (candidate as LogIndex) : undefined;
  }

  /**
   * Returns true if `other` is at least as up to date as this log, comparing terms first and then indexes (Raft
   * §5.4.1).
   */
  isMatchedBy(other: LogId): boolean {
    const own = this.lastLog;
    return other.term > own.term || (other.term === own.term && other.index >= own.index);
  }

  #startAt(meta: SnapshotMeta): void {
    this.#snapshot = meta;
    this.#base = meta.lastLog;
    this.#configurations = [{ index: meta.configurationIndex, configuration: meta.configuration }];
  }

  #bytesAt(index: number): number {
    return index <= this.#base.index
      ? this.#baseBytes
      : present(this.#bytesThrough[index - this.#base.index - 1], 'an entry must have a recorded size');
  }
}
