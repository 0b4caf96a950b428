/** etcd's alarm NOSPACE: it follows from how full the store is, so it ends by itself. */
import type { KvStats } from '../../model/kv.ts';
import { KV_REQUEST_BYTES_MAX } from '../../wire/kv/limits.ts';

/** Of a quota that hardly takes one such request. */
const SHORT_PART = 1 / 2;

/** The store has no room for every request that is allowed: some that would add keys or values are refused. Deletions are not. */
export function isShortOfSpace({ bytes, bytesMax = Number.POSITIVE_INFINITY }: KvStats): boolean {
  return bytesMax - bytes < Math.min(KV_REQUEST_BYTES_MAX, bytesMax * SHORT_PART);
}
