import type { MonotonicMs } from '../../../base/machine.ts';

/**
 * The maximum number of in-flight messages. A higher limit would not increase throughput, and would only make the nodes
 * process a larger number of smaller entries and messages.
 */
const IN_FLIGHT_MAX = 2;
/** The maximum time that a request is delayed while waiting for slow responses to earlier ones. */
const HOLD_MS = 5;

/**
 * Batches requests while earlier ones are in flight, so that a busy node sends fewer, larger messages. An idle node
 * sends immediately.
 */
export class Pace {
  #lastAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the earliest time that the next requests may be sent, given the number of earlier messages that are still
   * awaiting a response.
   */
  next(inFlight: number): MonotonicMs {
    return inFlight < IN_FLIGHT_MAX ? Number.NEGATIVE_INFINITY : this.#lastAt + HOLD_MS;
  }

  onSent(now: MonotonicMs): void {
    this.#lastAt = now;
  }
}
