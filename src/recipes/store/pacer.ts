/**
 * Spreads the start of queued requests over turns of the event loop, in order. Otherwise, hundreds of responses would
 * each start a request in one turn, and their responses would arrive together again. A lease renewal needs several
 * turns, so such long turns can cost a process with little CPU its lease.
 */
import type { Timers } from '../../model/ports/timers.ts';

const STARTS_PER_TURN = 16;

export class Pacer {
  readonly #waiting: (() => void)[] = [];
  readonly #timers: Timers;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** `start` must not call this method synchronously. */
  add(start: () => void): void {
    if (!this.hasWaiting) this.#startSoon();
    this.#waiting.push(start);
  }

  #startSoon(): void {
    this.#timers.soon(() => {
      for (const start of this.#waiting.splice(0, STARTS_PER_TURN)) start();
      if (this.hasWaiting) this.#startSoon();
    });
  }
}
