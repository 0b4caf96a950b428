/**
 * Lifeguard's local health awareness. The worse this node performs, the longer the timeouts that it applies to other
 * nodes (serf-wire.md 9.5).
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

  /** A positive `delta` makes the health worse. */
  apply(delta: number): void {
    this.#score = Math.min(this.#maxMultiplier - 1, Math.max(0, this.#score + delta));
  }

  scale(durationMs: number): number {
    return durationMs * (this.#score + 1);
  }
}
