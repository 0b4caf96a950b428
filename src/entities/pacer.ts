/**
 * Keeps a loop of calls from starving timers and I/O. A call to this process that saves nothing needs only microtasks,
 * so the event loop would never get a turn.
 */
import type { Timers } from '../model/ports/timers.ts';

/** Watching for the next turn costs an immediate, which is not worth it for each call. */
const UNWATCHED_CALLS = 4;
const TURN_MS_MAX = 5;
/** Calls are counted too, because the clock of a test cluster stands still during a turn. */
const TURN_CALLS_MAX = 100;

export class Pacer {
  readonly #timers: Timers;
  #calls = 0;
  #since = 0;
  readonly #deferred: (() => void)[] = [];

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Calls `settle` now, or in the next turn of the event loop if this one has been long. The order is preserved. */
  pass(settle: () => void): void {
    this.#calls += 1;
    if (this.#calls === UNWATCHED_CALLS) {
      this.#since = this.#timers.now();
      this.#timers.soon(() => this.flush());
    }
    const isLate = this.#calls > UNWATCHED_CALLS && this.#timers.now() - this.#since > TURN_MS_MAX;
    if (isLate || this.#calls > TURN_CALLS_MAX) this.#deferred.push(settle);
    else settle();
  }

  flush(): void {
    this.#calls = 0;
    for (const settle of this.#deferred.splice(0)) settle();
  }
}
