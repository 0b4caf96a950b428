/**
 * Times the calls to an embedded node. The node responds to every request in bounded time, so an attempt is abandoned
 * only if the store has been silent for the call's whole limit. Time during which the event loop was blocked does not
 * count, because a response may have been waiting to be read.
 */
import { withoutContext } from '../../io/no-context.ts';
import type { Timers } from '../../model/ports/timers.ts';
import type { Silence } from './store.ts';

const TICK_MS = 100;
/** A longer time between two ticks means that the event loop was blocked. */
const TICK_MS_MAX = 2 * TICK_MS;
/** An outage is forgotten if there has been no call for this long. */
const FORGET_AFTER_MS = 5_000;

export interface Deadline {
  readonly limitMs: number;
  readonly startedAt: number;
  /** The time that is left for retries. */
  leftMs: number;
  onExpired: ((reason: string) => void) | undefined;
}

export class CallDeadlines {
  readonly #timers: Timers;
  readonly #open: Set<Deadline> = new Set();
  #isTicking = false;
  #tickedAt = 0;
  #hasResponded = false;
  #silentMs = 0;
  #reason: string | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  get silence(): Silence {
    if (!this.#isTicking && this.#timers.now() - this.#tickedAt >= FORGET_AFTER_MS) this.onOutcome(undefined);
    return { ms: this.#silentMs, reason: this.#reason };
  }

  start(limitMs: number): Deadline {
    if (!this.#isTicking) {
      this.#hasResponded = this.silence.ms === 0;
      withoutContext(() => this.#tickLater());
    }
    const deadline = { limitMs, startedAt: this.#timers.now(), leftMs: limitMs, onExpired: undefined };
    this.#open.add(deadline);
    return deadline;
  }

  end(deadline: Deadline): void {
    this.#open.delete(deadline);
  }

  /** `failure` is undefined if the store has responded. */
  onOutcome(failure: string | undefined): void {
    this.#reason = failure;
    if (failure !== undefined) return;
    this.#hasResponded = true;
    this.#silentMs = 0;
  }

  expireAll(reason: string): void {
    for (const deadline of this.#open) {
      deadline.leftMs = 0;
      deadline.onExpired?.(reason);
    }
  }

  #tickLater(): void {
    this.#isTicking = true;
    this.#tickedAt = this.#timers.now();
    this.#timers.after(TICK_MS, () => this.#tick()).keepAlive(false);
  }

  #tick(): void {
    const now = this.#timers.now();
    const passedMs = Math.min(now - this.#tickedAt, TICK_MS_MAX);
    if (this.#open.size > 0 && !this.#hasResponded) this.#silentMs += passedMs;
    this.#hasResponded = false;
    for (const deadline of this.#open) {
      deadline.leftMs -= Math.min(passedMs, now - deadline.startedAt);
      if (deadline.leftMs <= 0 && this.#silentMs + TICK_MS_MAX >= deadline.limitMs)
        deadline.onExpired?.(this.#reason ?? 'the request timed out');
    }
    this.#isTicking = false;
    if (this.#open.size > 0) this.#tickLater();
  }
}
