/** Decides when a snapshot is due, and how many earlier entries the log retains (raft.md 10.1). */
import type { Random } from '../../../base/random.ts';
import { randomBelow } from '../../../base/random.ts';
import { type LogIndex, NO_INDEX } from '../../../model/ids.ts';

export interface SnapshotPolicy {
  /**
   * The number of entries between snapshots. Up to 10% is added at random, so that voters do not write their snapshots
   * at the same time.
   */
  readonly entries: number;
  /**
   * The total size of new entries that triggers an early snapshot, with up to 50% added at random. It also roughly
   * limits the size of the entries retained before a snapshot, and of the applied entries in memory.
   */
  readonly bytes: number;
  /** The number of entries retained before a snapshot, so that a slow peer can catch up without the snapshot. */
  readonly trailing: number;
  /** The number of entries between state digests. Defaults to 64. */
  readonly digests?: number;
  /** The size of the parts in which large snapshots are handled. Defaults to 256 KiB. */
  readonly partBytes?: number;
}

export const DEFAULT_SNAPSHOT_POLICY: SnapshotPolicy = { entries: 10_000, bytes: 32 * 1024 * 1024, trailing: 5_000 };

/**
 * Above this size, the snapshot interval grows in proportion to the state. Otherwise, snapshots would account for most
 * disk writes.
 */
const LARGE_STATE_BYTES: number = 160 * 1024 * 1024;
/**
 * While the store is below its quota, there is memory for replaying a longer log, so the interval starts to grow at
 * this size already. It does not exceed the interval of a full store.
 */
const MEDIUM_STATE_BYTES: number = 48 * 1024 * 1024;
/**
 * The maximum factor by which the interval grows. It is limited because the entries since the last snapshot are
 * replayed at startup.
 */
const INTERVAL_FACTOR_MAX = 12;
/** The approximate space that a small entry takes in a standalone etcd. */
const SHARED_ENTRY_BYTES = 256;
/** The entries that a snapshot's receiver needs are kept up to this multiple of `bytes`, or the state size. */
const NEEDED_FACTOR_MIN = 4;
const MARKS_MAX = 2_048;
/**
 * The factor by which the byte threshold's jitter exceeds the entry threshold's. A 10% jitter would be too small,
 * because a busy cluster writes that much in less time than a snapshot takes.
 */
const BYTES_SPREAD = 5;
/** The granularity of size-based log compaction, as a fraction of `bytes`. */
const MARK_FRACTION: number = 1 / 16;

/** An entry's index, and the total size of all entries applied before it. */
interface Mark {
  readonly index: LogIndex;
  readonly bytesBefore: number;
}

export class SnapshotSchedule {
  readonly #policy: SnapshotPolicy;
  readonly #random: Random;
  readonly #quotaBytes: number;
  #index: LogIndex = NO_INDEX;
  #entryThreshold: number;
  #byteThreshold: number;
  #bytesSince = 0;
  #bytesApplied = 0;
  /** The marks, oldest first. They cover only as much of the log as could be retained. */
  readonly #marks: Mark[] = [];
  #isPending = false;
  /** Set when the disk is nearly full. The next snapshot is then due immediately, and retains no earlier entries. */
  #isUrgent = false;

  constructor(policy: SnapshotPolicy, random: Random, quotaBytes = 0) {
    this.#quotaBytes = quotaBytes;
    this.#policy = policy;
    this.#random = random;
    [this.#entryThreshold, this.#byteThreshold] = this.#randomThresholds();
  }

  /** The last index in the latest snapshot. */
  get index(): LogIndex {
    return this.#index;
  }

  set index(index: LogIndex) {
    this.#index = index;
  }

  /** Returns true if the result of {@link firstInMemory} may have changed. */
  onEntry(index: LogIndex, bytes: number): boolean {
    const marks = this.#marks;
    const bytesBefore = this.#bytesApplied;
    this.#bytesSince += bytes;
    this.#bytesApplied += bytes;
    if (bytesBefore - (marks.at(-1)?.bytesBefore ?? 0) < this.#policy.bytes * MARK_FRACTION) return false;
    marks.push({ index, bytesBefore });
    if (marks.length > MARKS_MAX) marks.shift();
    return true;
  }

  /** Returns the first entry to keep in memory. `needed` is the first one that the receiver of a snapshot needs. */
  firstInMemory(needed: number, stateBytes: number): number {
    const { bytes } = this.#policy;
    const limit = this.#firstOfLast(Math.max(bytes * NEEDED_FACTOR_MIN, stateBytes));
    return Math.max(limit, Math.min(needed, this.#firstOfLast(bytes)));
  }

  /** Returns the latest index from which the applied entries add up to `bytes`, or 0 if they are smaller. */
  #firstOfLast(bytes: number): number {
    return this.#marks.findLast(({ bytesBefore }) => this.#bytesApplied - bytesBefore >= bytes)?.index ?? 0;
  }

  /** Makes a snapshot due immediately, because the disk is nearly full. */
  markUrgent(): void {
    this.#isUrgent = true;
  }

  /**
   * Returns true if a snapshot should be taken now. `stateBytes` is its approximate size. A standalone etcd (`isShared`)
   * keeps old snapshots in its history, so they should take no more space there than the entries between them.
   */
  isDue(applied: LogIndex, stateBytes: number, isShared = false): boolean {
    if (this.#isPending) return false;
    const entries = applied - this.#index;
    const times = intervalFactor(stateBytes, this.#quotaBytes);
    const sharedTimes = isShared
      ? Math.min(INTERVAL_FACTOR_MAX, stateBytes / SHARED_ENTRY_BYTES / this.#policy.entries)
      : 1;
    const isOverThreshold =
      entries >= this.#entryThreshold * Math.max(times, sharedTimes) || this.#bytesSince >= this.#byteThreshold * times;
    return isOverThreshold || (this.#isUrgent && entries > 0);
  }

  /** Records that a snapshot at `applied` is being written. Returns the index of the first entry to retain. */
  begin(applied: LogIndex): number {
    const trailing = this.#isUrgent ? 0 : this.#policy.trailing;
    this.#isPending = true;
    this.#isUrgent = false;
    this.#bytesSince = 0;
    [this.#entryThreshold, this.#byteThreshold] = this.#randomThresholds();
    return Math.max(applied - trailing, this.#firstOfLast(this.#policy.bytes) || Number.NEGATIVE_INFINITY);
  }

  /** Records that a snapshot was saved, either by this node or, if the log is shared, by another node. */
  onSaved(index: LogIndex): void {
    if (!this.#isPending) this.#bytesSince = 0;
    this.#isPending = false;
    this.#index = index;
  }

  /**
   * Records that the snapshot could not be written. The next one is due after a tenth of the usual number of entries.
   */
  onRefused(applied: LogIndex): void {
    this.#isPending = false;
    this.#entryThreshold = applied - this.#index + Math.ceil(this.#policy.entries / 10);
  }

  #randomThresholds(): [entries: number, bytes: number] {
    const { entries, bytes } = this.#policy;
    const more = randomBelow(this.#random, Math.ceil(entries / 10));
    return [entries + more, bytes * (1 + (BYTES_SPREAD * more) / entries)];
  }
}

function intervalFactor(stateBytes: number, quotaBytes: number): number {
  const belowQuota = Math.min(stateBytes / MEDIUM_STATE_BYTES, quotaBytes / LARGE_STATE_BYTES);
  return Math.min(INTERVAL_FACTOR_MAX, Math.max(1, belowQuota, stateBytes / LARGE_STATE_BYTES));
}
