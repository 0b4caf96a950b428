/** When a snapshot is due, and how many entries the log keeps below it. raft.md 10.1. */
import type { Random } from '../../../base/random.ts';
import { randomBelow } from '../../../base/random.ts';
import { type LogIndex, NO_INDEX } from '../../../model/ids.ts';

export interface SnapshotPolicy {
  /** Entries between two snapshots. Up to a tenth is added at random, so that voters do not write theirs at the same time. */
  readonly entries: number;
  /** Bytes of entries that make a snapshot due earlier, with up to a half added at random. About as many are kept below a snapshot at most. */
  readonly bytes: number;
  /** Entries kept below a snapshot, so that a slow peer does not need the snapshot. */
  readonly trailing: number;
  /** Entries between two digests of the state; 64 by default. */
  readonly digests?: number;
}

export const DEFAULT_SNAPSHOT_POLICY: SnapshotPolicy = { entries: 10_000, bytes: 32 * 1024 * 1024, trailing: 5_000 };

/** Above it snapshots are as much rarer as the state is larger: else most of what is written to the disk would be snapshots. */
const LARGE_STATE_BYTES: number = 160 * 1024 * 1024;
/** The entries since the last snapshot are in memory, and read at a start. */
const RARER_MAX = 4;
/** What is drawn counts so many times for bytes, of which a busy cluster writes a tenth in less time than a snapshot takes. */
const BYTES_SPREAD = 5;
/** The log is cut by bytes in steps of this part of `bytes`. */
const MARK_PART: number = 1 / 16;

/** An entry, and the bytes of all that were applied before it. */
interface Mark {
  readonly index: LogIndex;
  readonly bytesBefore: number;
}

export class SnapshotSchedule {
  readonly #policy: SnapshotPolicy;
  readonly #random: Random;
  #index: LogIndex = NO_INDEX;
  #after: number;
  #bytesAfter: number;
  #bytesSince = 0;
  #bytesApplied = 0;
  /** Oldest first; none is further back than the log could be kept. */
  readonly #marks: Mark[] = [];
  #isPending = false;
  /** The disk is nearly full: the next snapshot is due at once, and no entries are kept below it. */
  #isUrgent = false;

  constructor(policy: SnapshotPolicy, random: Random) {
    this.#policy = policy;
    this.#random = random;
    [this.#after, this.#bytesAfter] = this.#draw();
  }

  /** The last index in the newest snapshot. */
  get index(): LogIndex {
    return this.#index;
  }

  set index(index: LogIndex) {
    this.#index = index;
  }

  onEntry(index: LogIndex, bytes: number): void {
    const marks = this.#marks;
    const bytesBefore = this.#bytesApplied;
    this.#bytesSince += bytes;
    this.#bytesApplied += bytes;
    if (bytesBefore - (marks.at(-1)?.bytesBefore ?? 0) < this.#policy.bytes * MARK_PART) return;
    marks.push({ index, bytesBefore });
    if (marks.length > 1 + RARER_MAX / MARK_PART) marks.shift();
  }

  /** The disk is nearly full. */
  hasten(): void {
    this.#isUrgent = true;
  }

  /** `stateBytes`: about the size that the snapshot would have. */
  isDue(applied: LogIndex, stateBytes: number): boolean {
    if (this.#isPending) return false;
    const entries = applied - this.#index;
    const times = rarerBy(stateBytes);
    const isLongAgo = entries >= this.#after * times || this.#bytesSince >= this.#bytesAfter * times;
    return isLongAgo || (this.#isUrgent && entries > 0);
  }

  /** A snapshot at `applied` is being written. Returns the first entry to keep. */
  begin(applied: LogIndex, stateBytes: number): number {
    const trailing = this.#isUrgent ? 0 : this.#policy.trailing;
    this.#isPending = true;
    this.#isUrgent = false;
    this.#bytesSince = 0;
    [this.#after, this.#bytesAfter] = this.#draw();
    const keptBytes = this.#policy.bytes * rarerBy(stateBytes);
    const enough = this.#marks.findLast(({ bytesBefore }) => this.#bytesApplied - bytesBefore >= keptBytes);
    return Math.max(applied - trailing, enough?.index ?? Number.NEGATIVE_INFINITY);
  }

  /** By this node, or by another one where all share a log. */
  onSaved(index: LogIndex): void {
    if (!this.#isPending) this.#bytesSince = 0;
    this.#isPending = false;
    this.#index = index;
  }

  /** It could not be written: the next one is due after a tenth of the usual number of entries. */
  onRefused(applied: LogIndex): void {
    this.#isPending = false;
    this.#after = applied - this.#index + Math.ceil(this.#policy.entries / 10);
  }

  #draw(): [entries: number, bytes: number] {
    const { entries, bytes } = this.#policy;
    const more = randomBelow(this.#random, Math.ceil(entries / 10));
    return [entries + more, bytes * (1 + (BYTES_SPREAD * more) / entries)];
  }
}

function rarerBy(stateBytes: number): number {
  return Math.min(RARER_MAX, Math.max(1, stateBytes / LARGE_STATE_BYTES));
}
