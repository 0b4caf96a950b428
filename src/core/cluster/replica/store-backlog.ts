/**
 * Applies committed entries to the key-value store in slices of a few milliseconds, one slice per turn. Most entries
 * fit into the turn that delivers them. A write to a million keys does not, and later entries for the store then wait
 * here.
 *
 * All other entries are applied immediately, because they do not depend on the store. A large write therefore never
 * delays a shard map, and no node falls below the floor for its lease (ownership.md O-11). As a result, the store can
 * lag behind the applied index. Code that needs the store as of that index must use {@link StoreBacklog.after} or
 * {@link StoreBacklog.whenIdle}.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Steps, Work } from '../../../base/steps.ts';
import type { Term } from '../../../model/ids.ts';
import type { Entry } from '../../../model/cluster/log.ts';
import { type Kv, SLICE_WORK } from '../../kv/kv.ts';
import type { ClusterEffect } from '../messages.ts';

/** The time from the start of one slice to the start of the next, if no input causes a turn before that. */
const SLICE_INTERVAL_MS = 1;
/** The leader proposes no further writes while entries of this total size are waiting. */
const FULL_BYTES: number = 4 * 1024 * 1024;
/**
 * A replica that is slower than the leader can fall behind without bound, and never be idle for a snapshot. When it is
 * this much further behind than in the turn in which it became busy, it catches up in one turn.
 */
const BEHIND_BYTES_MAX: number = 256 * 1024 * 1024;

/** An entry that takes longer than this is slow, and is remembered for the second duration. */
const SLOW_MS = 250;
const SLOW_MEMORY_MS = 3_000;

export type Continuation = (now: MonotonicMs, effects: ClusterEffect[]) => void;

type OnAbandoned = (effects: ClusterEffect[]) => void;

interface Job {
  readonly entry?: Entry;
  /** Returns what to do afterwards, or undefined if the entry cannot be applied. */
  readonly steps?: Steps<Continuation | undefined>;
  /** Set for a job that only waits for its turn. */
  readonly act?: Continuation;
  readonly survivesSnapshot?: true;
}

export class StoreBacklog {
  /** The work that is left in this turn's slice. */
  readonly work: Work = { left: 0 };
  readonly #kv: Kv;
  readonly #sliceWork: number;
  #jobs: Job[] = [];
  /** The position of the oldest unfinished job. */
  #next = 0;
  #bytes = 0;
  /** The turn in which the store became busy, and the size of its entries. At startup, they are the whole log. */
  #busySince: MonotonicMs = Number.NEGATIVE_INFINITY;
  #initialBytes = 0;
  readonly #awaitingIdle: Map<Continuation, OnAbandoned | undefined> = new Map();
  /** The size of the entries that have been applied while somebody was waiting for an idle store. */
  #bytesWhileAwaited = 0;
  #slicedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The time at which the oldest unfinished job became the oldest. */
  #startedAt: MonotonicMs = 0;
  /** The last time at which the store finished an entry that had taken long, or is still working on one. */
  #slowAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #isHalted = false;

  constructor(kv: Kv, sliceWork: number = SLICE_WORK) {
    this.#kv = kv;
    this.#sliceWork = sliceWork;
  }

  /** Whether the store lags behind the applied index. If so, it may be in the middle of a write. */
  get isBusy(): boolean {
    return this.#next < this.#jobs.length;
  }

  /** Whether the leader should wait before it proposes more writes. */
  get isFull(): boolean {
    return this.isBusy && (this.#bytes >= FULL_BYTES || this.#awaitingIdle.size > 0);
  }

  /** Returns true if the store has applied every entry that is committed from the terms before `term`. */
  hasReached(term: Term): boolean {
    for (let at = this.#next; at < this.#jobs.length; at++) {
      const entry = this.#jobs[at]?.entry;
      if (entry !== undefined) return entry.term >= term;
    }
    return true;
  }

  /** Whether an entry could not be applied. No later one may be applied then. */
  get isHalted(): boolean {
    return this.#isHalted;
  }

  /** Returns how long the store has been working on its current entry. */
  busyMs(now: MonotonicMs): number {
    return this.isBusy ? now - this.#startedAt : 0;
  }

  /** Returns true during a large write and shortly after it. The leader is then likely to be slow to respond. */
  wasSlow(now: MonotonicMs): boolean {
    return now - this.#slowAt < SLOW_MEMORY_MS;
  }

  nextDeadline(): MonotonicMs {
    const hasWork = this.isBusy || this.#awaitingIdle.size > 0 || this.#kv.hasGarbage;
    return hasWork && !this.#isHalted ? this.#slicedAt + SLICE_INTERVAL_MS : Number.POSITIVE_INFINITY;
  }

  /** Queues an entry whose `steps` count against {@link work}. If the store is idle, it usually starts now. */
  add(entry: Entry, steps: Steps<Continuation | undefined>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const wasBusy = this.isBusy;
    this.#jobs.push({ entry, steps });
    this.#bytes += entry.data.length;
    if (!wasBusy) this.#busySince = now;
    if (now === this.#busySince) this.#initialBytes = this.#bytes;
    if (wasBusy) return;
    this.#startedAt = now;
    this.#run(now, effects, true);
  }

  /**
   * Calls `act` in a later step, between two entries, when the store has applied the entries that are queued now. The
   * store must be busy.
   */
  after(act: Continuation): void {
    this.#jobs.push({ act, survivesSnapshot: true });
  }

  /** Like `after`, but only if the store then is exactly at the current applied index, and not at a later snapshot. */
  afterUnlessReplaced(act: Continuation): void {
    this.#jobs.push({ act });
  }

  /** Calls `act` once in a later step, when the store has reached the applied index. */
  whenIdle(act: Continuation, onAbandoned?: OnAbandoned): void {
    this.#awaitingIdle.set(act, onAbandoned);
  }

  /** Abandons those who wait for an idle store, because this node has left the cluster. */
  end(effects: ClusterEffect[]): void {
    for (const onAbandoned of this.#awaitingIdle.values()) onAbandoned?.(effects);
    this.#awaitingIdle.clear();
  }

  /** Uses the rest of this turn's slice for waiting entries, and then for freeing compacted history. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#run(now, effects, false);
    if (this.isBusy) return;
    this.#kv.free(this.work);
    if (this.#awaitingIdle.size === 0) return;
    const waiting = [...this.#awaitingIdle.keys()];
    this.#awaitingIdle.clear();
    this.#bytesWhileAwaited = 0;
    for (const act of waiting) act(now, effects);
  }

  /** Applies all waiting entries, however long that takes. */
  finish(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#slicedAt = now;
    this.work.left = Number.POSITIVE_INFINITY;
    this.#run(now, effects, false);
  }

  /** Discards the waiting entries, because a snapshot has replaced the store. */
  onReplaced(): void {
    this.#jobs = this.#jobs.slice(this.#next).filter(({ survivesSnapshot }) => survivesSnapshot);
    this.#next = 0;
    this.#bytes = 0;
  }

  #run(now: MonotonicMs, effects: ClusterEffect[], mustStep: boolean): void {
    const { work } = this;
    if (now !== this.#slicedAt) {
      this.#slicedAt = now;
      const behind = this.#bytes + this.#bytesWhileAwaited - this.#initialBytes;
      work.left = behind > BEHIND_BYTES_MAX ? Number.POSITIVE_INFINITY : this.#sliceWork;
    }
    // Entries that each finish in one step never make the store busy, so a long replay must be cut off here.
    if (mustStep && work.left > -SLICE_WORK) this.#step(now, effects);
    while (this.isBusy && work.left > 0 && !this.#isHalted) this.#step(now, effects);
  }

  #step(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { entry, steps, act } = this.#jobs[this.#next] as Job;
    if (now - this.#startedAt > SLOW_MS) this.#slowAt = now;
    const step = steps?.next();
    if (step?.done === false) return;
    const then = act ?? step?.value;
    // The store stays busy, so that nobody reads or saves a state that lacks the entry.
    if (then === undefined) {
      this.#isHalted = true;
      return;
    }
    const bytes = entry?.data.length ?? 0;
    this.#bytes -= bytes;
    if (this.#awaitingIdle.size > 0) this.#bytesWhileAwaited += bytes;
    this.#next += 1;
    this.#startedAt = now;
    if (this.#next * 2 >= this.#jobs.length) {
      this.#jobs = this.#jobs.slice(this.#next);
      this.#next = 0;
    }
    then(now, effects);
  }
}
