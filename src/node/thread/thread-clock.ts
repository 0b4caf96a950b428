/**
 * Estimates the node thread's monotonic clock from the application's thread. In Node.js, all threads share one clock.
 * In Bun and Deno, each thread's clock starts at zero, so the offset is measured. The estimate is never behind the
 * node's clock, so a lease can appear to expire early, but never late.
 */
import type { RuntimeName } from '../../io/runtime.ts';
import type { ReadableClock } from '../../io/system-clock.ts';

/**
 * A sample of the node's clock. `nodeMs` was read at some point between `beforeMs` and `afterMs` on the application's
 * clock.
 */
export interface ClockSample {
  readonly beforeMs: number;
  readonly nodeMs: number;
  readonly afterMs: number;
}

/** The offset is remeasured until it is known with this precision. */
const PRECISION_MS = 2;
const SAMPLES_PER_ROUND = 3;
const ROUND_INTERVAL_MS = 100;

export class ThreadClock implements ReadableClock {
  readonly #own: ReadableClock;
  readonly #readNodeClock: () => number | undefined;
  #offsetMin = Number.NEGATIVE_INFINITY;
  #offsetMax = Number.POSITIVE_INFINITY;
  #latest = Number.NEGATIVE_INFINITY;
  #nextRoundAt = Number.NEGATIVE_INFINITY;

  /** `readNodeClock` blocks, and returns undefined if the node's thread does not respond. */
  constructor(
    own: ReadableClock,
    readNodeClock: () => number | undefined,
    first: ClockSample,
    runtime: RuntimeName | undefined,
  ) {
    this.#own = own;
    this.#readNodeClock = readNodeClock;
    this.#narrow(first);
    if (runtime === 'Node.js' && this.#offsetMin <= 0 && this.#offsetMax >= 0) {
      this.#offsetMin = 0;
      this.#offsetMax = 0;
    }
  }

  monotonic(): number {
    if (!this.#isPrecise() && this.#own.monotonic() >= this.#nextRoundAt) this.#measure();
    // Refining the estimate can only lower it, so make sure that the clock does not run backward.
    this.#latest = Math.max(this.#latest, this.#own.monotonic() + this.#offsetMax);
    return this.#latest;
  }

  wall(): number {
    return this.#own.wall();
  }

  #isPrecise(): boolean {
    return this.#offsetMax - this.#offsetMin <= PRECISION_MS;
  }

  #measure(): void {
    for (let count = 0; count < SAMPLES_PER_ROUND && !this.#isPrecise(); count++) {
      const beforeMs = this.#own.monotonic();
      const nodeMs = this.#readNodeClock();
      if (nodeMs === undefined) break;
      this.#narrow({ beforeMs, nodeMs, afterMs: this.#own.monotonic() });
    }
    this.#nextRoundAt = this.#own.monotonic() + ROUND_INTERVAL_MS;
  }

  #narrow({ beforeMs, nodeMs, afterMs }: ClockSample): void {
    this.#offsetMin = Math.max(this.#offsetMin, nodeMs - afterMs);
    this.#offsetMax = Math.min(this.#offsetMax, nodeMs - beforeMs);
  }
}
