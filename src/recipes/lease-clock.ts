/** Tracks how long a lease is guaranteed to remain valid, according to this process's clocks. */
import type { Clock } from '../model/ports/clock.ts';

export type Clocks = Pick<Clock, 'monotonic' | 'wall'>;

/** The fraction by which the lease expires earlier in this process, because clocks run at slightly different rates. */
const MARGIN = 0.02;
/** The tolerance for the fact that the two clocks are not read at the same instant. */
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

  /** Records a renewal. The store starts the TTL no earlier than `asked`, the time at which the request was sent. */
  renewed(asked: Instant, ttlSeconds: number): void {
    this.#renewed = asked;
    this.#validForMs = ttlSeconds * 1_000 * (1 - MARGIN);
  }

  /**
   * Returns the remaining time. If it is not positive, the store may have given whatever is attached to the lease to
   * other processes.
   */
  remainingMs(): number {
    const { monotonic, wall } = this.now();
    // The monotonic clock stops while a machine is suspended, whereas the wall clock jumps ahead.
    const passed = Math.max(monotonic - this.#renewed.monotonic, wall - this.#renewed.wall - NOISE_MS);
    return this.#validForMs - passed;
  }
}
