/** Metrics for the write-ahead log and the disk. They have no samples on a node that does not store data on disk. */
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { Families } from './families.ts';

const DISK_SPACE_VALUES: Readonly<Record<DiskSpace, number>> = { enough: 2, low: 1, full: 0 };

export function registerStorage(families: Families): void {
  families.counter(
    'funknode_storage_batches_total',
    'Batches written to the log.',
    ({ stats }) => stats.storage?.batches,
  );
  families.counter(
    'funknode_storage_written_bytes_total',
    'Bytes written to the log.',
    ({ stats }) => stats.storage?.bytesWritten,
  );
  families.counter('funknode_storage_snapshots_total', 'Snapshots written.', ({ stats }) => stats.storage?.snapshots);
  families.gauge(
    'funknode_storage_room',
    'Free space for the log: 2 = sufficient, 1 = low (cannot create a segment), 0 = full (entries are rejected).',
    ({ stats, view }) => (stats.storage === undefined ? undefined : DISK_SPACE_VALUES[view.room]),
  );
  families.histogram(
    'funknode_storage_sync_duration_seconds',
    'Time to write a batch and sync it with fdatasync.',
    ({ stats: { storage } }) =>
      storage === undefined
        ? undefined
        : {
            buckets: storage.syncBuckets.map(({ le, count }) => ({ le: le / 1_000, count })),
            sum: storage.syncMsSum / 1_000,
            count: storage.syncCount,
          },
  );
}
