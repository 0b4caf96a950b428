/** Counts the calls to one method, for metrics. */
import { Histogram } from '../../base/histogram.ts';
import { STATUS } from './status.ts';

/** The default buckets of Prometheus clients, in seconds. */
const BUCKETS: readonly number[] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export class CallTally {
  started = 0;
  /** The number of finished calls, indexed by status code. */
  readonly finished: Float64Array = new Float64Array(Object.keys(STATUS).length);
  readonly seconds: Histogram = new Histogram(BUCKETS);

  /** Counts a finished call. `startedAt` is on the `performance.now()` clock. */
  finish(code: number, startedAt: number): void {
    this.finished[code] = (this.finished[code] ?? 0) + 1;
    this.seconds.observe((performance.now() - startedAt) / 1_000);
  }
}
