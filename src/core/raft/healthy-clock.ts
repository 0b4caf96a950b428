/**
 * A monotonic clock with two readings. Leases use `now`, which is the actual time. Elections use `healthyMs`, called
 * "healthy time", which excludes most of the time that this process was paused. A node that was paused for three
 * seconds therefore does not conclude that its leader was silent for three seconds (raft.md 4.1 and 12.3).
 *
 * Each call advances healthy time by at most the planned sleep plus a margin. A long timer therefore does not need
 * periodic wake-ups, and a pause alone can never make it fire. To achieve this, the node wakes up shortly before the
 * deadline (see `sleepFor`) and waits out the rest in short steps, reading its sockets in between. After a pause, more
 * time remains (see `advance`), because the leader may have been paused as well.
 */
import type { MonotonicMs } from '../../base/machine.ts';

/** A call can always advance healthy time by this much, regardless of the planned sleep. */
const STEP_MAX_MS = 50;
/** A wake-up can be this late without the delay being treated as a pause. */
const LATENESS_MS = 25;
const SHORT_SLEEP_MS = 25;
/** A long sleep ends this long before the deadline. It exceeds `LATENESS_MS`, so a pause cannot reach the deadline. */
const EARLY_MS = 40;

export class HealthyClock {
  #now: MonotonicMs;
  #healthyMs = 0;
  #plannedWake: MonotonicMs;

  constructor(now: MonotonicMs) {
    this.#now = now;
    this.#plannedWake = now;
  }

  get now(): MonotonicMs {
    return this.#now;
  }

  get healthyMs(): number {
    return this.#healthyMs;
  }

  /** Returns true if the planned wake-up is so late that the process must have been paused. */
  wasPaused(now: MonotonicMs): boolean {
    return now > this.#plannedWake + LATENESS_MS;
  }

  /** `plannedMaxMs` limits how much of the planned sleep counts. */
  advance(now: MonotonicMs, plannedMaxMs: number = Number.POSITIVE_INFINITY): void {
    if (now <= this.#now) return;
    const allowedMs = Math.max(STEP_MAX_MS, Math.min(this.#plannedWake - this.#now, plannedMaxMs) + LATENESS_MS);
    this.#healthyMs += Math.min(now - this.#now, allowedMs);
    this.#now = now;
  }

  /** Called at the end of each step with the next deadline. */
  plan(wakeAt: MonotonicMs): void {
    this.#plannedWake = wakeAt;
  }

  /**
   * Returns how long to sleep when a deadline is `leftMs` of healthy time away. The first sleep is as long as possible,
   * because Node.js wakes up for it even if a heartbeat has postponed the deadline.
   */
  sleepFor(leftMs: number): number {
    return Math.max(Math.min(leftMs, SHORT_SLEEP_MS), leftMs - EARLY_MS);
  }
}
