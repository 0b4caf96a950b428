/** Limits hedges or retries to a share of the successful requests, so that they cannot overload a slow store. */

const EARNED_PER_RESPONSE = 0.1;
/** The budget also grows with time, so that a client recovers although none of its requests succeeds. */
const EARNED_PER_MS = 0.01;

export class RetryBudget {
  readonly #burst: number;
  #left: number;
  #earnedAt: number = performance.now();

  constructor(burst: number) {
    this.#burst = burst;
    this.#left = burst;
  }

  onResponse(): void {
    this.#left += EARNED_PER_RESPONSE;
  }

  /** Returns false if the budget is exhausted. */
  spend(): boolean {
    const now = performance.now();
    this.#left = Math.min(this.#burst, this.#left + (now - this.#earnedAt) * EARNED_PER_MS);
    this.#earnedAt = now;
    if (this.#left < 1) return false;
    this.#left -= 1;
    return true;
  }
}
