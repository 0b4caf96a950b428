/** Returns the delay of an exponential back-off after `retries` earlier retries: `minMs`, doubled up to `maxMs`. */
export function backoffMs(retries: number, minMs: number, maxMs: number): number {
  return Math.min(minMs * 2 ** retries, maxMs);
}
