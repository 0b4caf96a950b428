/** Implements etcd's NOSPACE alarm. The alarm is derived from how full the store is, so it clears automatically. */
import type { KvStats } from '../../model/kv.ts';
import { KV_REQUEST_BYTES_MAX } from '../../wire/kv/limits.ts';

/** The threshold as a fraction of the quota, for quotas that barely fit one request of the maximum size. */
const SHORT_PART = 1 / 2;

/**
 * Returns whether the store is too full for a request of the maximum size, so that some requests that add keys or
 * values are rejected. Deletions are still accepted.
 */
export function isShortOfSpace({ bytes, bytesMax = Number.POSITIVE_INFINITY }: KvStats): boolean {
  return bytesMax - bytes < Math.min(KV_REQUEST_BYTES_MAX, bytesMax * SHORT_PART);
}
