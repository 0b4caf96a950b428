/** Tracks how long a lease is guaranteed to remain valid, according to this process's clocks. */
import type { Clock } from '../model/ports/clock.ts';

export type Clocks = Pick<Clock, 'monotonic' | 'wall'>;

/**
 * The safety margin, as a fraction of the TTL. This process treats the lease as expiring that much earlier, because
 * clocks run at slightly different rates.
 */
const MARGIN = 0.02;
/** The tolerance for comparing the two clocks, which are not read at the same instant. */
const NOISE_MS = 5;

export interface Instant {
  readonly monotonic: number;
  readonly wall: number;
}

export class LeaseClock {
  readonly #clocks: Clocks;
  #renewed: Instant;
  #validForMs = 0;

  constructor(clocks: Clocks) {
    this.#clocks = clocks;
    this.#renewed = this.now();
  }

  now(): Instant {
    return { monotonic: this.#clocks.monotonic(), wall: this.#clocks.wall() };
  }

  /** Records a renewal. The store starts the TTL no earlier than `sentAt`, the time at which the request was sent. */
  renewed(sentAt: Instant, ttlSeconds: number): void {
    this.#renewed = sentAt;
    this.#validForMs = ttlSeconds * 1_000 * (1 - MARGIN);
  }

  /**
   * Returns the lease's remaining time. If it is zero or negative, other processes may already have acquired the locks
   * and keys that were attached to the lease.
   */
  remainingMs(): number {
    const { monotonic, wall } = this.now();
    // The monotonic clock stops while a machine is suspended, whereas the wall clock jumps ahead.
    const passed = Math.max(monotonic - this.#renewed.monotonic, wall - this.#renewed.wall - NOISE_MS);
    return this.#validForMs - passed;
  }
}
