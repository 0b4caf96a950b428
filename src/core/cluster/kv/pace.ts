import type { MonotonicMs } from '../../../base/machine.ts';

/**
 * More in-flight messages would not increase throughput. The nodes would only process more and smaller entries and
 * messages.
 */
const IN_FLIGHT_MAX = 2;
/** The maximum time that a request is held back for earlier ones when responses are slow. */
const HOLD_MS = 5;

/**
 * Batches requests while earlier ones are in flight, so that a busy node sends fewer, fuller messages. An idle node
 * sends immediately.
 */
export class Pace {
  #lastAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the earliest time at which the next requests may be sent, given the number of earlier messages that await a
   * response.
   */
  next(inFlight: number): MonotonicMs {
    return inFlight < IN_FLIGHT_MAX ? Number.NEGATIVE_INFINITY : this.#lastAt + HOLD_MS;
  }

  onSent(now: MonotonicMs): void {
    this.#lastAt = now;
  }
}
