/**
 * The interface implemented by every core. A core is a state machine that does not perform I/O. See
 * docs/internals/architecture.md.
 */

/** A time in milliseconds, possibly fractional, on a monotonic clock. */
export type MonotonicMs = number;

export interface Machine<Input, Effect> {
  /** Processes one input, and appends the resulting effects in the order they must be performed. */
  step(input: Input, now: MonotonicMs, effects: Effect[]): void;
  /** Handles all deadlines that have passed. Calling it early is harmless. */
  tick(now: MonotonicMs, effects: Effect[]): void;
  /** Returns the next time that `tick` must be called, or Infinity if there is no deadline. */
  nextDeadline(): MonotonicMs;
  /** Throws if an invariant is violated. The simulator calls it after every step. */
  check(): void;
}
