/**
 * Measures this process's event loop delay. While the delay is high, the core assumes that the local node is at fault
 * before it suspects other nodes (raft.md 12.3). The measurement uses the node's timer, which fires many times per
 * second anyway.
 */
import type { SystemClock } from './system-clock.ts';

const WINDOW_MS = 10_000;

export class LoopDelay implements Disposable {
  readonly #timer: NodeJS.Timeout;

  /** `report` is called with the 99th percentile of each window, in milliseconds. */
  constructor(clock: SystemClock, report: (p99Ms: number) => void) {
    this.#timer = setInterval(() => report(percentile99(clock.takeLateness())), WINDOW_MS);
    this.#timer.unref();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}

function percentile99(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * 0.99))] ?? 0;
}
