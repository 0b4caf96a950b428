/** Implements etcd's NOSPACE alarm. The alarm is derived from how full the store is, so it clears automatically. */
import type { KvStats } from '../../model/kv.ts';
import { KV_REQUEST_BYTES_MAX } from '../../wire/kv/limits.ts';

/**
 * Caps the free-space threshold at this fraction of the quota. This matters for quotas that barely fit one maximum-size
 * request.
 */
const THRESHOLD_FRACTION_MAX = 1 / 2;

/**
 * Returns whether the store is too full to accept a maximum-size request. In that state, some requests that add keys or
 * values are rejected, but deletions are still accepted.
 */
export function isShortOfSpace({ bytes, chargedBytes = bytes, bytesMax = Number.POSITIVE_INFINITY }: KvStats): boolean {
  return bytesMax - chargedBytes < Math.min(KV_REQUEST_BYTES_MAX, bytesMax * THRESHOLD_FRACTION_MAX);
}
