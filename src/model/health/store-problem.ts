/** Assesses whether the store can accept more data. */
import type { StoreProblem } from './health-report.ts';
import type { KvStats } from '../kv/kv.ts';

/** The free space that a request of the default maximum size needs. */
const FREE_BYTES_MIN = 1_536 * 1024;
const NEARLY_FULL_FRACTION = 0.8;
export function storeProblem(stats: KvStats): StoreProblem | undefined {
  const { bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY, alarms = [] } = stats;
  if (alarms.length > 0) return 'alarm';
  if (isShortOfSpace(stats)) return 'full';
  return chargedBytes > NEARLY_FULL_FRACTION * bytesMax ? 'low' : undefined;
}

/**
 * Returns whether the store has no space for the write that it last rejected. Without a recent one, it must have no space
 * for a maximum-size request, and be at least 90% full. Deletions are always accepted.
 */
export function isShortOfSpace(stats: KvStats): boolean {
  const { bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY, rejectedBytes = bytesMax / 10 } = stats;
  return bytesMax - chargedBytes < Math.min(rejectedBytes, FREE_BYTES_MIN);
}

/**
 * Returns true if a node with memory for `capacityBytes` must not become a voter. A full store can exceed its quota,
 * and a node that is as large as the voters must still be able to replace one.
 */
export function isTooSmallToVote(capacityBytes: number, quotaBytes: number, chargedBytes: number): boolean {
  return capacityBytes < quotaBytes && capacityBytes <= chargedBytes;
}
