/**
 * Detects whether the leader's clock and this node's clock run at rates that differ by more than the allowed drift
 * (ownership.md sections 1 and 8). Each grant carries the leader's time at some instant between the request and
 * the response, which gives lower and upper bounds on the offset between the clocks. Comparing two such measurements,
 * taken a minute apart, gives bounds on the difference in rate. A slow network only widens the bounds, so it does not
 * cause false alarms.
 */
import type { Term } from '../../../model/ids.ts';

/** The time between the two measurements that are compared. */
const APART_MS = 60_000;
/** Of all responses within this period, only the one with the narrowest bounds is kept. */
const BUCKET_MS = 5_000;
const BUCKETS: number = APART_MS / BUCKET_MS;

interface Bounds {
  /** The leader's clock minus this node's clock was between `low` and `high`. */
  readonly low: number;
  readonly high: number;
  readonly at: number;
}

export class ClockRates {
  /** One bucket per `BUCKET_MS`, oldest first. The last one is still open. */
  readonly #buckets: Bounds[] = [];
  #bucketFrom = Number.NEGATIVE_INFINITY;
  #term: Term | undefined;
  #heardAt = Number.NEGATIVE_INFINITY;
  #isApart = false;

  /** Whether the rates definitely differ by more than the allowed drift, which makes leases unsafe. */
  get isApart(): boolean {
    return this.#isApart;
  }

  /** Returns true if `isApart` has changed. `drift` is the allowed rate error of each clock. */
  onGrant(
    grant: { readonly term: Term; readonly sentAt: number; readonly receivedAt: number; readonly leaderNow: number },
    drift: number,
  ): boolean {
    const { term, sentAt, receivedAt: at, leaderNow } = grant;
    const maxRateRatio = (1 + drift) / (1 - drift);
    // After a long gap between grants, one of the machines may have been suspended, so earlier measurements cannot be
    // used to compare the rates.
    const silenceMs = ((maxRateRatio - 1) * APART_MS) / 2;
    if (term !== this.#term || at - this.#heardAt > silenceMs) this.forget();
    this.#term = term;
    this.#heardAt = at;
    const isFull = this.#note({ low: leaderNow - at, high: leaderNow - sentAt, at });
    if (!isFull) return false;
    const first = this.#buckets[0] as Bounds;
    const last = this.#buckets[BUCKETS] as Bounds;
    const passed = last.at - first.at;
    const isFast = passed + last.low - first.high > passed * maxRateRatio;
    const isSlow = passed + last.high - first.low < passed / maxRateRatio;
    const wasApart = this.#isApart;
    this.#isApart = isFast || isSlow;
    this.#buckets.shift();
    return this.#isApart !== wasApart;
  }

  /**
   * Discards the measurements, which are invalid after a local clock jump or a leader change. `isApart` keeps its value
   * until there are enough new ones.
   */
  forget(): void {
    this.#buckets.length = 0;
    this.#bucketFrom = Number.NEGATIVE_INFINITY;
  }

  /** Records a measurement. Returns true once there are two measurements that are `APART_MS` apart. */
  #note(bounds: Bounds): boolean {
    const { at } = bounds;
    const last = this.#buckets.at(-1);
    if (last !== undefined && at - this.#bucketFrom < BUCKET_MS) {
      if (bounds.high - bounds.low < last.high - last.low) this.#buckets[this.#buckets.length - 1] = bounds;
      return false;
    }
    const isFull = this.#buckets.length > BUCKETS;
    this.#buckets.push(bounds);
    this.#bucketFrom = at;
    return isFull;
  }
}
