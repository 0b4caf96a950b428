/**
 * Returns the exponential back-off delay after `retries` earlier retries. It starts at `minMs` and doubles with each
 * retry, up to `maxMs`.
 */
export function backoffMs(retries: number, minMs: number, maxMs: number): number {
  return Math.min(minMs * 2 ** retries, maxMs);
}

/** Spreads a delay evenly between two multiples of it, so that clients do not retry together. `random` is 0 to 1. */
export function withJitter(
  ms: number,
  random: number,
  { from = 0.5, to = 1.5 }: { readonly from?: number; readonly to?: number } = {},
): number {
  return ms * (from + (to - from) * random);
}
