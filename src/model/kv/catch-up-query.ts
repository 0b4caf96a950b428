/** The read with which a node catches up with the cluster before a backup (raft.md 14). */
import { equalBytes } from '../../base/bytes.ts';
import type { RangeQuery } from './kv.ts';

const BOUND: Uint8Array = Uint8Array.of(0xff);

/**
 * Counts the keys in an empty range. A node outside the Raft group gets the read index for this query instead of the
 * result, and waits until it has applied that index. The result's revision would not cover users, leases and settings.
 */
export const CATCH_UP_QUERY: RangeQuery = { key: BOUND, rangeEnd: BOUND, limit: 0, keysOnly: true, countOnly: true };

export function isCatchUpQuery({ key, rangeEnd, countOnly }: RangeQuery): boolean {
  return countOnly && equalBytes(key, BOUND) && equalBytes(rangeEnd, BOUND);
}
