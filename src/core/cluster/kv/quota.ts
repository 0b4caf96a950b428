/**
 * Enforces the operator's quota for keys and values. The quota is lower than the fixed limit that all replicas check.
 * It comes from the leader's own settings, so the leader must reject a write before it enters the log. Entries that are
 * in the log but not yet applied are not counted, so under load the store may exceed the quota by a few MiB.
 */
import { decodeKvItem } from '../../../wire/kv/batch.ts';
import type { ForwardedKvRequest } from '../../../wire/kv/request.ts';
import type { Kv } from '../../kv/kv.ts';
import type { OpenRequest } from './pending-requests.ts';

/** The maximum amount by which a transaction with 128 operations can grow the store beyond the size of its request. */
const OVERHEAD_BYTES_MAX = 16 * 1024;

/** Returns the requests that would exceed the quota. */
export function beyondQuota(
  kv: Kv,
  requests: readonly OpenRequest[],
  bytesMax: number | undefined,
): readonly OpenRequest[] {
  if (bytesMax === undefined) return [];
  let free = bytesMax - kv.stats.bytes;
  // If the store is far from the quota, nothing needs to be decoded.
  const maxGrowth = requests.reduce((sum, { request }) => sum + sizeOf(request) + OVERHEAD_BYTES_MAX, 0);
  if (maxGrowth <= free) return [];
  return requests.filter(({ request }) => {
    const growth = request.kind === 'item' ? kv.growthBy(decodeKvItem(request.item)) : 0;
    if (growth > 0 && growth > free) return true;
    free -= growth;
    return false;
  });
}

function sizeOf(request: ForwardedKvRequest): number {
  return request.kind === 'item' ? request.item.length : 0;
}
