/**
 * A monotonic clock with two readings. Leases use `now`, which is the actual time. Elections use `healthyMs`, which
 * counts only a small part of any pause of this process, so that a node that was paused for three seconds does not
 * conclude that its leader was silent for three seconds (raft.md 4.1 and 12.3).
 *
 * Each call advances healthy time by at most the planned sleep plus a margin. A distant timer therefore needs no
 * intermediate wake-ups, and yet a pause alone never makes it fire. Sleeps end early (see `sleepFor`), and the
 * remainder is slept in short steps, between which the loop reads its sockets.
 */
import type { MonotonicMs } from '../../base/machine.ts';

/** A call can always advance healthy time by this much, regardless of the planned sleep. */
const STEP_MAX_MS = 50;
/** A wake-up can be this late and still count in full. */
const LATENESS_MS = 25;
const SHORT_SLEEP_MS = 25;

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

  advance(now: MonotonicMs): void {
    if (now <= this.#now) return;
    const allowedMs = Math.max(STEP_MAX_MS, this.#plannedWake - this.#now + LATENESS_MS);
    this.#healthyMs += Math.min(now - this.#now, allowedMs);
    this.#now = now;
  }

  /** Called at the end of each step with the next deadline. */
  plan(wakeAt: MonotonicMs): void {
    this.#plannedWake = wakeAt;
  }

  /**
   * Returns how long to sleep when a deadline is `leftMs` of healthy time away. The node sleeps until `marginMs` before
   * the deadline, and then in short steps.
   */
  sleepFor(leftMs: number, marginMs: number): number {
    return Math.max(Math.min(leftMs, SHORT_SLEEP_MS), leftMs - marginMs);
  }
}
