/** Statistics for the log store. See `model/node/node-stats.ts`. */
import type { StorageStats } from '../../model/node/node-stats.ts';

/**
 * The histogram's bucket bounds. They range from 0.1 ms, which is typical of a fast disk, to 5 s, at which point a
 * leader steps down (raft.md 12.4).
 */
const SYNC_BOUNDS_MS: readonly number[] = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 500, 1000, 5000];

/** The mutable counters. */
export interface OwnStorageStats extends StorageStats {
  readonly syncBuckets: readonly { readonly le: number; count: number }[];
}

export function emptyStorageStats(): OwnStorageStats {
  return {
    batches: 0,
    bytesWritten: 0,
    syncMsSum: 0,
    syncCount: 0,
    snapshots: 0,
    syncBuckets: SYNC_BOUNDS_MS.map((le) => ({ le, count: 0 })),
  };
}

/** Records a synced write. */
export function recordSync(stats: OwnStorageStats, write: { readonly bytes: number; readonly syncMs: number }): void {
  stats.batches += 1;
  stats.bytesWritten += write.bytes;
  stats.syncMsSum += write.syncMs;
  stats.syncCount += 1;
  for (const bucket of stats.syncBuckets) if (write.syncMs <= bucket.le) bucket.count += 1;
}
