/** The database size that etcd clients see. Tools compare it with the quota, so it is what counts toward the quota. */
import type { KvStats } from '../../model/kv/kv.ts';

/** The size reported for an empty store. It counts the store's revision and limits as if they were one key. */
const EMPTY_STORE_BYTES = 64;

export function databaseSize({ bytes, chargedBytes = bytes }: KvStats): number {
  return EMPTY_STORE_BYTES + chargedBytes;
}
