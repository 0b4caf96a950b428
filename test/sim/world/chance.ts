/**
 * Named random streams derived from one seed, so that adding a draw in one place does not change the draws elsewhere
 * (testing.md 2).
 */
import { SeededRandom } from '../../../src/base/random.ts';

/** Creates a generator seeded with the FNV-1a hash of the seed and the name. */
export function createRandomStream(seed: number, name: string): SeededRandom {
  let hash = 0x811c9dc5 ^ seed;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return new SeededRandom(hash ^ (hash >>> 15));
}

export class Chance {
  readonly #random: SeededRandom;

  constructor(seed: number, name: string) {
    this.#random = createRandomStream(seed, name);
  }

  next(): number {
    return this.#random.next();
  }

  isHit(probability: number): boolean {
    return probability > 0 && this.#random.next() < probability;
  }

  between(low: number, high: number): number {
    return low + this.#random.next() * (high - low);
  }

  below(bound: number): number {
    return Math.floor(this.#random.next() * bound);
  }

  exponential(mean: number): number {
    return -Math.log(1 - this.#random.next()) * mean;
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items[this.below(items.length)];
  }

  /** Returns a shuffled copy. */
  shuffled<T>(items: readonly T[]): T[] {
    const copy = [...items];
    for (let i = copy.length - 1; i > 0; i--) {
      const j = this.below(i + 1);
      const kept = copy[i] as T;
      copy[i] = copy[j] as T;
      copy[j] = kept;
    }
    return copy;
  }

  hex(digits: number): string {
    let text = '';
    for (let i = 0; i < digits; i++) text += this.below(16).toString(16);
    return text;
  }
}
