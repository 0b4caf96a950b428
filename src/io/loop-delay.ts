/**
 * Measures this process's event loop delay. While the delay is high, the core assumes that the local node is at fault
 * before it suspects other nodes (raft.md 12.3). The measurement uses the node's timer, which fires many times per
 * second anyway.
 */
import type { SystemClock } from './system-clock.ts';

const WINDOW_MS = 10_000;
/** A new node stalls while its code is compiled, which does not mean that its machine is overloaded. */
const WARM_UP_MS = 5_000;

export class LoopDelay implements Disposable {
  readonly #warmUp: NodeJS.Timeout;
  readonly #timer: NodeJS.Timeout;

  /** `report` is called with the 99th percentile of each window, in milliseconds. */
  constructor(clock: Pick<SystemClock, 'takeLateness'>, report: (p99Ms: number) => void) {
    this.#warmUp = setTimeout(() => clock.takeLateness(), WARM_UP_MS);
    this.#warmUp.unref();
    this.#timer = setInterval(() => report(percentile99(clock.takeLateness())), WINDOW_MS);
    this.#timer.unref();
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#warmUp);
    clearInterval(this.#timer);
  }
}

function percentile99(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * 0.99))] ?? 0;
}
