/**
 * Measures stalls, which are periods in which the node's thread does not get to its timers and sockets.
 *
 * A sample covers all the time that the thread was busy since the previous sample, so no stall is missed. An idle node
 * is sampled only when its own timer fires. A busy one is also sampled by a short timer, so that many short tasks in a
 * row are not mistaken for one stall.
 */
import type { LoopStats } from '../model/node/node-stats.ts';

/** The sampling interval of a busy thread, which is also the most by which a stall is overstated. */
const BUSY_INTERVAL_MS = 10;
/** A busy thread counts as idle again if a short interval has less work than this. */
const BUSY_MS = 4;
const LONG_STALL_MS = 50;
/** A stall is reported for five to six minutes. Prometheus requires a shorter scrape interval than that. */
const WINDOW_MS = 60_000;
const WINDOWS = 6;

export interface ThreadTimes {
  /** The monotonic time. */
  now(): number;
  /** The total time that the thread has spent waiting for events. */
  idle(): number;
}

const THIS_THREAD: ThreadTimes = { now: () => performance.now(), idle: () => performance.nodeTiming.idleTime };

export class StallMeter implements Disposable {
  readonly #stats: Pick<LoopStats, 'stallMaxMs' | 'stalls'>;
  readonly #times: ThreadTimes;
  /** The longest stall in each window, newest first. */
  readonly #longest: number[] = [0];
  #windowEndsAt: number;
  /** The total busy time at the last sample. There is no sample during startup. */
  #busyMs: number | undefined;
  #countedAt: number = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  constructor(stats: Pick<LoopStats, 'stallMaxMs' | 'stalls'>, times: ThreadTimes = THIS_THREAD) {
    this.#stats = stats;
    this.#times = times;
    this.#windowEndsAt = times.now() + WINDOW_MS;
  }

  /** Takes a sample. `latenessMs` is how late a timer has fired, which also reveals that the process was suspended. */
  sample(latenessMs: number, busyFromMs: number = BUSY_INTERVAL_MS): void {
    const now = this.#times.now();
    const busyMs = now - this.#times.idle();
    const sinceSampleMs = busyMs - (this.#busyMs ?? busyMs);
    this.#busyMs = busyMs;
    this.#record(Math.max(sinceSampleMs, latenessMs), now);
    if (sinceSampleMs >= busyFromMs) this.expectWork();
  }

  /** Starts sampling at short intervals, until the thread is idle again. */
  expectWork(): void {
    if (this.#timer !== undefined) return;
    const dueAt = this.#times.now() + BUSY_INTERVAL_MS;
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.sample(this.#times.now() - dueAt, BUSY_MS);
    }, BUSY_INTERVAL_MS).unref();
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }

  #record(stallMs: number, now: number): void {
    const longest = this.#longest;
    if (now >= this.#windowEndsAt) {
      this.#windowEndsAt = now + WINDOW_MS;
      if (longest.unshift(0) > WINDOWS) longest.pop();
      this.#stats.stallMaxMs = Math.max(...longest);
    }
    longest[0] = Math.max(longest[0] ?? 0, stallMs);
    this.#stats.stallMaxMs = Math.max(this.#stats.stallMaxMs, stallMs);
    // Two overdue timers fire one after the other, and report the same stall.
    if (stallMs >= LONG_STALL_MS && now - this.#countedAt >= LONG_STALL_MS) {
      this.#stats.stalls += 1;
      this.#countedAt = now;
    }
  }
}
