import type { MonotonicMs } from '../../base/machine.ts';

export interface Clock {
  /**
   * Returns the monotonic time in fractional milliseconds. The value never decreases, and has the same origin in all
   * threads of a process.
   */
  monotonic(): MonotonicMs;
  /** Returns the wall-clock time in Unix milliseconds. The value may jump in either direction. */
  wall(): number;
  /** Calls `turn` once, at or after `at`. Each call replaces the previous one, and Infinity cancels it. */
  wakeAt(at: MonotonicMs, turn: () => void): void;
}
