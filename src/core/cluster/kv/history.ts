import type { HistoryLimits } from '../../../model/kv.ts';

/**
 * The amount of history that a cluster keeps, starting with the first request from an etcd client. By default, etcd
 * keeps all history until it is compacted, and eventually fills up. One hour is enough for a typical disconnected
 * client to resume its watches. The byte limit bounds memory use and snapshot size under heavy write load, and lets a
 * watch resume after missing up to 100,000 writes of 256 bytes.
 */
export const HISTORY: HistoryLimits = { revisions: 1_000_000, ageMs: 3_600_000, bytes: 32 * 1024 * 1024 };
