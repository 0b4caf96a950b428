/**
 * Lets a process's transactions that conflict over one key retry one at a time. If they all retried together, only one
 * would succeed in each round, so the work would grow with the square of their number.
 */
import type { Context } from './context.ts';

/** A turn ends after this time, because a transaction's function may be slow, or wait for another transaction. */
const TURN_MS_MAX = 2_000;

export class RetryTurns {
  readonly #context: Context;
  readonly #onUnused: () => void;
  #last: Promise<void> = Promise.resolve();
  #users = 0;

  constructor(context: Context, onUnused: () => void) {
    this.#context = context;
    this.#onUnused = onUnused;
  }

  /** Resolves when it is the caller's turn, with a function that ends the turn. */
  async take(): Promise<() => void> {
    const previous = this.#last;
    let passOn = (): void => undefined;
    this.#users += 1;
    this.#last = new Promise<void>((resolve) => {
      passOn = resolve;
    }).then(() => {
      if (--this.#users === 0) this.#onUnused();
    });
    await previous;
    const { store, timers } = this.#context;
    // In an outage, the transactions would otherwise fail one turn after the other.
    if ((store.silence?.().ms ?? 0) >= TURN_MS_MAX / 2) passOn();
    const timer = timers.after(TURN_MS_MAX, passOn);
    return () => {
      timer.cancel();
      passOn();
    };
  }
}
