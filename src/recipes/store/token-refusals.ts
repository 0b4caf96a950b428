/**
 * Decides when to retry a watch whose token was refused. Reads may accept the same token, because a load balancer can
 * send them to another server. A client's watches share this state, since each retry is a new watch.
 */
import { backoffMs } from '../../base/backoff.ts';

const RETRY_MS = 100;
const RETRY_MS_MAX = 2_000;
const RETRIES_MAX = 8;
/** A refusal this long after the last retry starts a new count. */
const FORGET_AFTER_MS = 60_000;

export class TokenRefusals {
  #rounds = 0;
  #retryAt = 0;

  /**
   * Returns the delay before the next attempt, or undefined if there should be none. Watches that are refused during
   * one delay count as one round.
   */
  onRefused(now: number): number | undefined {
    if (now >= this.#retryAt + FORGET_AFTER_MS) this.#rounds = 0;
    if (now >= this.#retryAt) {
      if (this.#rounds === RETRIES_MAX) return undefined;
      this.#retryAt = now + backoffMs(this.#rounds++, RETRY_MS, RETRY_MS_MAX);
    }
    return this.#retryAt - now;
  }

  onAccepted(): void {
    this.#rounds = 0;
  }
}
