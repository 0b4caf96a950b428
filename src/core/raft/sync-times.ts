/**
 * Measures how long this node's disk takes to make a batch durable. All times are healthy time, so that a pause of the
 * process is not blamed on the disk (raft.md 4.1).
 */

/** The number of syncs that are remembered. */
const SYNCS_KEPT = 3;

export class SyncTimes {
  readonly #recentMs: number[] = Array.from({ length: SYNCS_KEPT }, () => 0);
  /** The time at which the disk started on the oldest pending batch, if there is one. */
  #startedAt: number | undefined;
  #persistedAt: number | undefined;

  /** The shortest of the last few syncs, which a single outlier does not affect. */
  get sustainedMs(): number {
    return Math.min(...this.#recentMs);
  }

  /** Returns the duration of the last sync, or of the current one if it has already taken longer. */
  latestMs(healthyMs: number): number {
    return Math.max(this.#recentMs.at(-1) ?? 0, healthyMs - (this.#startedAt ?? healthyMs));
  }

  onSubmitted(healthyMs: number): void {
    this.#startedAt ??= healthyMs;
  }

  onPersisted(healthyMs: number, hasMore: boolean): void {
    // Batches that are reported together have shared one sync.
    if (healthyMs !== this.#persistedAt) {
      this.#recentMs.shift();
      this.#recentMs.push(healthyMs - (this.#startedAt ?? healthyMs));
    }
    this.#persistedAt = healthyMs;
    this.#startedAt = hasMore ? healthyMs : undefined;
  }
}
