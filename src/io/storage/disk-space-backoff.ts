/** The maximum back-off between two attempts, as a number of free-space checks. */
const BACKOFF_CHECKS_MAX = 64;

/** Backs off exponentially when attempts fail even though there appears to be space, as happens with a disk quota. */
export class DiskSpaceBackoff {
  #checks = 0;
  #backoffChecks = 1;

  /** Returns true if the next attempt is due. Call it on every check that finds space. */
  isDue(): boolean {
    this.#checks += 1;
    if (this.#checks < this.#backoffChecks) return false;
    this.#checks = 0;
    this.#backoffChecks = Math.min(this.#backoffChecks * 2, BACKOFF_CHECKS_MAX);
    return true;
  }

  /** Resets the back-off after an attempt has succeeded, or when the next one is likely to succeed. */
  reset(): void {
    this.#checks = 0;
    this.#backoffChecks = 1;
  }
}
