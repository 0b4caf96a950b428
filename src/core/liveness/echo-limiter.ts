/**
 * Limits the rate of echoes per source. A forged packet can make two echo endpoints respond to each other indefinitely,
 * and dropping a single response breaks the loop. Sources share a fixed number of buckets, so a flood of forged sources
 * does not use extra memory and barely affects real ones.
 */
import type { MonotonicMs } from '../../base/machine.ts';

const BUCKETS = 4_096;
const WINDOW_MS = 1_000;

export class EchoLimiter {
  readonly #perSourceMax: number;
  readonly #counts: Uint16Array = new Uint16Array(BUCKETS);
  #windowEnd: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(perSourceMax: number) {
    this.#perSourceMax = perSourceMax;
  }

  /** Counts one echo to `source`. Returns false if it would exceed the limit. */
  admit(source: string, now: MonotonicMs): boolean {
    if (now >= this.#windowEnd) {
      this.#counts.fill(0);
      this.#windowEnd = now + WINDOW_MS;
    }
    const bucket = bucketOf(source);
    const count = this.#counts[bucket] ?? 0;
    if (count >= this.#perSourceMax) return false;
    this.#counts[bucket] = count + 1;
    return true;
  }
}

/** Hashes the source with FNV-1a (Fowler, Noll, Vo). */
function bucketOf(source: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < source.length; i++) hash = Math.imul(hash ^ source.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % BUCKETS;
}
