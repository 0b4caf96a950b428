/**
 * Lifeguard's local health awareness. The less healthy this node is, the longer it waits for other nodes to respond
 * (serf-wire.md 9.5).
 */

export class Awareness {
  readonly #maxMultiplier: number;
  #score = 0;

  constructor(maxMultiplier: number) {
    this.#maxMultiplier = maxMultiplier;
  }

  /** The health score, where 0 is healthy. */
  get score(): number {
    return this.#score;
  }

  /** Adjusts the score. A positive `delta` means that this node is less healthy. */
  apply(delta: number): void {
    this.#score = Math.min(this.#maxMultiplier - 1, Math.max(0, this.#score + delta));
  }

  scale(durationMs: number): number {
    return durationMs * (this.#score + 1);
  }
}
