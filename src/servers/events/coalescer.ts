/**
 * Timers of a batch of events. The first event starts a window, every event restarts a shorter timer; when either ends, the batch is delivered.
 * serf-wire.md 19.2.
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

  /** Call it for each event that was added to the batch. */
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
