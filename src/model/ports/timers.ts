/**
 * Timers and their clock. A node normally uses the process's timers. A node in a test cluster uses the cluster's
 * timers, which are not affected by fake timers.
 */
export interface Timers {
  /** Returns monotonic milliseconds from an arbitrary origin. */
  now(): number;
  /** Works like `setTimeout`. */
  after(ms: number, callback: () => void): Timer;
  /** Works like `setImmediate`. */
  soon(callback: () => void): Timer;
}

export interface Timer {
  cancel(): void;
  /** Sets whether the timer keeps the process alive. By default, it does. */
  keepAlive(isWanted: boolean): void;
}
