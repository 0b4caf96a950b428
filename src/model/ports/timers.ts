/** Timers and their clock. A node normally uses those of the process; a node of a test cluster uses the cluster's, which fake timers do not affect. */
export interface Timers {
  /** Monotonic milliseconds from an arbitrary origin. */
  now(): number;
  /** Like `setTimeout`. */
  after(ms: number, callback: () => void): Timer;
  /** Like `setImmediate`. */
  soon(callback: () => void): Timer;
}

export interface Timer {
  cancel(): void;
  /** Sets whether the timer keeps the process alive, which a new one does. */
  keepAlive(isWanted: boolean): void;
}
