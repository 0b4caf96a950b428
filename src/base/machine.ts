/** The interface of every core, which is a state machine that performs no I/O. See docs/architecture.md. */

/** A time in milliseconds, possibly fractional, on a monotonic clock. */
export type MonotonicMs = number;

export interface Machine<Input, Effect> {
  /** Processes one input, and appends effects in the order in which they must be performed. */
  step(input: Input, now: MonotonicMs, effects: Effect[]): void;
  /** Acts on all deadlines that are due. Calling it early is harmless. */
  tick(now: MonotonicMs, effects: Effect[]): void;
  /** Returns the time at which `tick` must next be called, or Infinity if there is no deadline. */
  nextDeadline(): MonotonicMs;
  /** Throws if an invariant is violated. The simulator calls it after every step. */
  check(): void;
}
