/** Assesses whether the store can accept more data. */
import type { StoreProblem } from './health-report.ts';
import type { KvStats } from '../kv/kv.ts';

/** The free space that a request of the default maximum size needs. */
const FREE_BYTES_MIN = 1_536 * 1024;
const NEARLY_FULL_FRACTION = 0.8;
/**
 * Caps the free-space threshold at this fraction of the quota. This matters for quotas that barely fit one maximum-size
 * request.
 */
const THRESHOLD_FRACTION_MAX = 1 / 2;

export function storeProblem(stats: KvStats): StoreProblem | undefined {
  const { bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY, alarms = [] } = stats;
  if (alarms.length > 0) return 'alarm';
  if (isShortOfSpace(stats)) return 'full';
  return chargedBytes > NEARLY_FULL_FRACTION * bytesMax ? 'low' : undefined;
}

/**
 * Returns whether the store is too full to accept a maximum-size request. In that state, some requests that add keys or
 * values are rejected, but deletions are still accepted.
 */
export function isShortOfSpace({ bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY }: KvStats): boolean {
  return bytesMax - chargedBytes < Math.min(FREE_BYTES_MIN, bytesMax * THRESHOLD_FRACTION_MAX);
}

/**
 * Returns true if a node with memory for `capacityBytes` must not become a voter. A full store can exceed its quota,
 * and a node that is as large as the voters must still be able to replace one.
 */
export function isTooSmallToVote(capacityBytes: number, quotaBytes: number, chargedBytes: number): boolean {
  return capacityBytes < quotaBytes && capacityBytes <= chargedBytes;
}
