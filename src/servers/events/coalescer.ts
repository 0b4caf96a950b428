/**
 * The timers for a batch of events. The first event opens a window, and every event restarts a shorter timer. The batch
 * is delivered when either timer fires. See serf-wire.md 19.2.
 */
import type { CoalescerTiming } from '../../model/agent-event.ts';

export class Coalescer {
  readonly #timing: CoalescerTiming;
  readonly #flush: () => void;
  #window: NodeJS.Timeout | undefined;
  #quiet: NodeJS.Timeout | undefined;

  constructor(timing: CoalescerTiming, flush: () => void) {
    this.#timing = timing;
    this.#flush = flush;
  }

  /** Must be called for each event that is added to the batch. */
  note(): void {
    this.#window ??= setTimeout(() => this.flush(), this.#timing.windowMs).unref();
    clearTimeout(this.#quiet);
    this.#quiet = setTimeout(() => this.flush(), this.#timing.quietMs).unref();
  }

  /** Delivers the batch now, if there is one. */
  flush(): void {
    if (this.#window === undefined) return;
    this.close();
    this.#flush();
  }

  /** Stops the timers without delivering. */
  close(): void {
    clearTimeout(this.#window);
    clearTimeout(this.#quiet);
    this.#window = undefined;
    this.#quiet = undefined;
  }
}
