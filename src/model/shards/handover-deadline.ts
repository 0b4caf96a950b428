/** Decides how long a stopping node, or an attached application that is leaving, waits for its shards to move. */
import type { MonotonicMs } from '../../base/machine.ts';

/**
 * Moving the shards takes one map change, or two if another change intervenes. Each may wait for one acknowledgement
 * timeout.
 */
const MARGIN_MS = 500;
const ACK_TIMEOUTS = 2;

export class HandoverDeadline {
  readonly #ackTimeoutMs: number;
  /** The time after which moves no longer extend the deadline. */
  readonly #latest: MonotonicMs;
  #from: MonotonicMs;

  constructor(now: MonotonicMs, ackTimeoutMs: number, releaseTimeoutMs: number) {
    this.#ackTimeoutMs = ackTimeoutMs;
    this.#latest = now + releaseTimeoutMs;
    this.#from = now;
  }

  /** The time by which one map has been acknowledged. */
  get ackedBy(): MonotonicMs {
    return this.#from + this.#ackTimeoutMs;
  }

  get until(): MonotonicMs {
    return this.#from + ACK_TIMEOUTS * this.#ackTimeoutMs + MARGIN_MS;
  }

  /** Restarts the wait, because shards are moving. They may be this owner's, or those of another that came first. */
  onMoving(now: MonotonicMs): void {
    this.#from = Math.min(now, this.#latest);
  }
}
