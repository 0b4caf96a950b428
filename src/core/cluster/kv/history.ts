/**
 * Decides when to compact the store's history. The leader proposes the same `compact` request that an etcd client would
 * send, so all replicas compact at the same position in the log, whatever their versions, clocks and settings are.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { AutoCompaction, HistoryLimits, Revision } from '../../../model/kv/kv.ts';

/** The limits that leave all compactions to the leader and to clients. The log of an older release can have others. */
export const UNLIMITED_HISTORY: HistoryLimits = { revisions: 2 ** 48, ageMs: 0, bytes: 0 };

/**
 * By default, history is kept for at least this long if it fits. Every five minutes, kube-apiserver compacts to the
 * revision that was current five minutes earlier, so it relies on up to ten minutes.
 */
const AGE_MIN_MS = 600_000;
/** By default, history is kept for at most this long, which lets a typical disconnected client resume its watches. */
const AGE_MAX_MS = 3_600_000;
/** The size of the history that is kept beyond the minimum age, and that a full store keeps on top of its quota. */
export const HISTORY_BYTES: number = 32 * 1024 * 1024;
/** The number of revisions that are kept beyond the minimum age. */
export const HISTORY_REVISIONS = 1_000_000;
/** A compaction for lack of space frees this much more than necessary, so that not every write needs another one. */
const SPARE_BYTES: number = HISTORY_BYTES / 8;
const DEFAULT_INTERVAL_MS = 60_000;
/** etcd's interval in `revision` mode, and its longest interval in `periodic` mode. */
const REVISION_INTERVAL_MS = 300_000;
const PERIODIC_INTERVAL_MAX_MS = 3_600_000;
/** The resolution of the marks: so many for the longest age that matters, and one for every so many bytes. */
const MARKS_PER_AGE = 360;
const MARK_BYTES: number = 1024 * 1024;
const MARKS_MAX = 4_096;

/** The figures of the store that the schedule needs. */
export interface StorePosition {
  readonly revision: Revision;
  /** The revision of the empty store. There is nothing to compact up to it. */
  readonly firstRevision: Revision;
  readonly compacted: Revision;
  /** The first revision whose events are still in memory. */
  readonly eventsFrom: Revision;
  /** The size of the current keys and values. */
  readonly bytes: number;
  /** The size of the superseded and deleted versions that are in memory. */
  readonly historyBytes: number;
  /** The total size of all versions that have ever been superseded or deleted. */
  readonly supersededBytes: number;
}

interface Mark {
  readonly revision: Revision;
  /** A time at which the store had already reached the revision. */
  readonly at: MonotonicMs;
  readonly supersededBytes: number;
}

export interface Compaction {
  readonly revision: Revision;
  /** Whether it discards history below the minimum age, because the store has no space for it. */
  readonly isEarly: boolean;
}

/**
 * Every replica observes its store, so that it knows the age of the history if it becomes the leader. History that a
 * node has loaded from a snapshot counts as written at that time.
 */
export class CompactionSchedule {
  readonly #setting: AutoCompaction | undefined;
  readonly #intervalMs: number;
  readonly #markMs: number;
  /** The marks above the compacted revision, oldest first. */
  #marks: Mark[] = [];
  #dueAt: MonotonicMs | undefined;

  /** Without a `setting`, the default policy applies. */
  constructor(setting: AutoCompaction | undefined) {
    this.#setting = setting;
    const isPeriodic = setting?.mode === 'periodic' && setting.retention > 0;
    if (isPeriodic) this.#intervalMs = Math.min(setting.retention, PERIODIC_INTERVAL_MAX_MS);
    else this.#intervalMs = setting === undefined ? DEFAULT_INTERVAL_MS : REVISION_INTERVAL_MS;
    this.#markMs = (isPeriodic ? setting.retention : AGE_MAX_MS) / MARKS_PER_AGE;
  }

  observe({ revision, compacted, supersededBytes }: StorePosition, now: MonotonicMs): void {
    const last = this.#marks.at(-1);
    if (revision <= Math.max(last?.revision ?? 0, compacted)) return;
    const isDue =
      last === undefined || now - last.at >= this.#markMs || supersededBytes - last.supersededBytes >= MARK_BYTES;
    if (!isDue) return;
    this.#marks.push({ revision, at: now, supersededBytes });
    while ((this.#marks[0] as Mark).revision <= compacted) this.#marks.shift();
    if (this.#marks.length > MARKS_MAX) this.#marks = this.#marks.filter((_mark, i) => i % 2 === 0);
    this.#dueAt ??= now + this.#intervalMs;
  }

  /** Returns the compaction that is due, if any. */
  next(store: StorePosition, quotaBytes: number, now: MonotonicMs): Compaction | undefined {
    const excess = store.historyBytes - HISTORY_BYTES - Math.max(0, quotaBytes - store.bytes);
    // The size of the history is known only once the previous compaction has freed its memory.
    if (this.#setting === undefined && excess > 0 && store.eventsFrom >= store.compacted) {
      const revision = this.#revisionFreeing(store, excess + SPARE_BYTES);
      if (revision > oldestRevision(store)) return { revision, isEarly: revision > this.#revisionAt(now - AGE_MIN_MS) };
    }
    if (this.#dueAt === undefined || now < this.#dueAt) return undefined;
    this.#dueAt = now + this.#intervalMs;
    const revision = this.#scheduledRevision(store, now);
    return revision > oldestRevision(store) ? { revision, isEarly: false } : undefined;
  }

  #scheduledRevision(store: StorePosition, now: MonotonicMs): Revision {
    if (this.#setting !== undefined) {
      const { mode, retention } = this.#setting;
      if (retention === 0) return 0;
      return mode === 'revision' ? store.revision - retention : this.#revisionAt(now - retention);
    }
    const excess = store.eventsFrom >= store.compacted ? store.historyBytes - HISTORY_BYTES : 0;
    const bySize = Math.max(excess > 0 ? this.#revisionFreeing(store, excess) : 0, store.revision - HISTORY_REVISIONS);
    return Math.max(this.#revisionAt(now - AGE_MAX_MS), Math.min(bySize, this.#revisionAt(now - AGE_MIN_MS)));
  }

  /** Returns the latest revision that the store is known to have reached by `time`, or 0 if there is none. */
  #revisionAt(time: MonotonicMs): Revision {
    return this.#marks.findLast(({ at }) => at <= time)?.revision ?? 0;
  }

  /** Estimates the revision to compact to in order to free `bytes`, by interpolating between the marks. */
  #revisionFreeing(store: StorePosition, bytes: number): Revision {
    let low = { revision: oldestRevision(store), supersededBytes: store.supersededBytes - store.historyBytes };
    const wanted = low.supersededBytes + bytes;
    for (const high of [...this.#marks, store]) {
      if (high.revision <= low.revision) continue;
      if (high.supersededBytes >= wanted) {
        const share = (wanted - low.supersededBytes) / (high.supersededBytes - low.supersededBytes);
        return low.revision + Math.ceil(share * (high.revision - low.revision));
      }
      low = high;
    }
    return store.revision;
  }
}

function oldestRevision({ compacted, firstRevision }: StorePosition): Revision {
  return Math.max(compacted, firstRevision);
}
