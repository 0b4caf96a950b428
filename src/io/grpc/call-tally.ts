/** Counts the calls to one method, for metrics. */
import { Histogram } from '../../base/histogram.ts';
import { STATUS } from './status.ts';

/** The default buckets of Prometheus clients, in seconds. */
const BUCKETS: readonly number[] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

const BATCH_MAX = 64;
const RESOLVED: Promise<void> = Promise.resolve();

export class CallTally {
  started = 0;
  /** The number of finished calls, indexed by status code. */
  readonly finished: Float64Array = new Float64Array(Object.keys(STATUS).length);
  readonly seconds: Histogram = new Histogram(BUCKETS);
  /** The first `#untimed` entries are the start times of calls whose duration has not been recorded yet. */
  readonly #startedAt: Float64Array = new Float64Array(BATCH_MAX);
  #untimed = 0;

  /** Counts a finished call. `startedAt` is on the `performance.now()` clock. */
  finish(code: number, startedAt: number): void {
    this.finished[code] = (this.finished[code] ?? 0) + 1;
    // `queueMicrotask` would create an `AsyncResource` each time.
    if (this.#untimed === 0) void RESOLVED.then(this.#recordDurations);
    this.#startedAt[this.#untimed++] = startedAt;
    if (this.#untimed === BATCH_MAX) this.#recordDurations();
  }

  /** Calls that finish together share one reading of the clock, which would otherwise slow small reads measurably. */
  readonly #recordDurations = (): void => {
    const now = performance.now();
    for (let i = 0; i < this.#untimed; i++) this.seconds.observe((now - (this.#startedAt[i] as number)) / 1_000);
    this.#untimed = 0;
  };
}
