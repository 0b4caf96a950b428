/**
 * Enforces the operator's quota for keys and values. The quota is lower than the fixed limit that all replicas check.
 * It comes from the leader's own settings, so the leader must reject a write before it enters the log. Entries that are
 * in the log but not yet applied are not counted, so under load the store may exceed the quota by a few MiB.
 */
import type { StoreOperation } from '../../../model/kv.ts';
import { decodeKvItem, isEtcd35Item, type KvItem } from '../../../wire/kv/batch.ts';
import type { ForwardedKvRequest } from '../../../wire/kv/request.ts';
import { KEY_OVERHEAD_BYTES, type Kv } from '../../kv/kv.ts';
import type { OpenRequest } from './pending-requests.ts';

/** The maximum amount by which a transaction with 128 operations can grow the store beyond the size of its request. */
const OVERHEAD_BYTES_MAX = 16 * 1024;

/**
 * Returns the requests that would exceed the quota. If `historyBytes` is given, the history counts toward the quota, so
 * replacing a value does not free any space.
 */
export function beyondQuota(
  kv: Kv,
  requests: readonly OpenRequest[],
  bytesMax: number,
  historyBytes?: number,
): readonly OpenRequest[] {
  const { bytes, bytesMax: fixedLimit = bytesMax } = kv.stats;
  // The replicas enforce the fixed limit exactly, and with a more specific error.
  if (historyBytes === undefined && bytesMax >= fixedLimit) return [];
  let free = bytesMax - bytes - (historyBytes ?? 0);
  // If the store is far from the quota, nothing needs to be decoded.
  const maxGrowth = requests.reduce((sum, { request }) => sum + sizeOf(request) + OVERHEAD_BYTES_MAX, 0);
  if (maxGrowth <= free) return [];
  return requests.filter(({ request }) => {
    if (request.kind !== 'item') return false;
    const item = decodeKvItem(request.item);
    const growth = (historyBytes === undefined ? kv.growthBy(item) : undefined) ?? writtenBy(item);
    if (growth > 0 && growth > free) return true;
    free -= growth;
    return false;
  });
}

/** Returns the size of the versions that a request adds. For a transaction, it assumes the larger branch. */
function writtenBy(item: KvItem): number {
  if (item.kind === 'mutate') return putBytes(item.mutation);
  return item.kind === 'store' ? putBytes(item.operation) : 0;
}

function putBytes(operation: StoreOperation): number {
  if (operation.kind === 'put') return operation.key.length + operation.value.length + KEY_OVERHEAD_BYTES;
  if (operation.kind !== 'txn') return 0;
  const sum = (branch: readonly StoreOperation[]): number => branch.reduce((total, part) => total + putBytes(part), 0);
  return Math.max(sum(operation.success), sum(operation.failure));
}

function sizeOf(request: ForwardedKvRequest): number {
  if (request.kind !== 'item') return 0;
  // A transaction with more operations has more overhead, so it must always be measured.
  return isEtcd35Item(request.item) ? Number.POSITIVE_INFINITY : request.item.length;
}
