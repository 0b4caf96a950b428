/**
 * Decides which writes may use the reserve, which is the space above the quota. It lets a full store keep granting
 * locks and delivering queue items, so that consumers can free space. Nothing that adds application data may use it.
 */
import { binaryText } from '../../../base/bytes.ts';
import { NO_LEASE } from '../../../model/kv.ts';
import type { WriteChanges } from '../../kv/kv.ts';

const MIB = 1024 * 1024;
export const RESERVE_BYTES_MAX: number = 16 * MIB;
/** Keys without a lease do not expire, so they leave the rest of the reserve to those that do. */
const DURABLE_SHARE = 3 / 4;
const LEASED_VALUE_BYTES_MAX = 1024;

/** The recipes' keys (src/recipes). `once` is left out, because it would run a job whose result it cannot record. */
const RECIPE_KEY = /\/\.(?!once\/)[a-z-]+\//;
const PROGRESS_KEY = /\/\.(schedule|queue\/[^/]*\/(attempts|errors|failed))\//;
const QUEUE_ITEM_KEY = /^(.*?\/\.queue\/[^/]*\/)items\/(.*)$/s;

export function reserveBytes(quotaBytes: number): number {
  return Math.min(RESERVE_BYTES_MAX, Math.max(MIB, Math.floor(quotaBytes / 16)));
}

/** Returns the fraction of the reserve up to which a write with these changes is accepted. */
export function reserveShare({ puts, deletions }: WriteChanges): number {
  let share = 1;
  for (const { put } of puts) {
    const key = binaryText(put.key);
    // etcd's own locks are leased keys with empty values.
    const valueBytesMax = RECIPE_KEY.test(key) ? LEASED_VALUE_BYTES_MAX : 0;
    if ((put.lease ?? NO_LEASE) !== NO_LEASE && put.value.length <= valueBytesMax) continue;
    if (!PROGRESS_KEY.test(key) && !isMovedItem(key, deletions)) return 0;
    share = DURABLE_SHARE;
  }
  return share;
}

/** Returns true if a delayed or failed item is being moved to the back of its queue. */
function isMovedItem(key: string, deletions: WriteChanges['deletions']): boolean {
  const [, queue, id] = QUEUE_ITEM_KEY.exec(key) ?? [];
  return queue !== undefined && (deletions.has(`${queue}delayed/${id}`) || deletions.has(`${queue}failed/${id}`));
}
