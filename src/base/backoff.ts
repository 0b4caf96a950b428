/**
 * Returns the exponential back-off delay after `retries` earlier retries. It starts at `minMs` and doubles with each
 * retry, up to `maxMs`.
 */
export function backoffMs(retries: number, minMs: number, maxMs: number): number {
  // After 1,023 retries, the factor would be infinite, and a `minMs` of 0 would give NaN.
  return Math.min(minMs * 2 ** Math.min(retries, 1_023), maxMs);
}

/** Spreads a delay evenly between two multiples of it, so that clients do not retry together. `random` is 0 to 1. */
export function withJitter(
  ms: number,
  random: number,
  { from = 0.5, to = 1.5 }: { readonly from?: number; readonly to?: number } = {},
): number {
  return ms * (from + (to - from) * random);
}
