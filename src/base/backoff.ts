/**
 * Returns the exponential back-off delay after `retries` earlier retries. It starts at `minMs` and doubles with each
 * retry, up to `maxMs`.
 */
export function backoffMs(retries: number, minMs: number, maxMs: number): number {
  return Math.min(minMs * 2 ** retries, maxMs);
}
