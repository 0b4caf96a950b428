import type { PersistBatch, RecoveredLog, SnapshotMeta } from '../cluster/log.ts';
import type { ClusterId } from '../ids.ts';
import type { DiskSpace } from '../cluster/disk-space.ts';
import type { DraftName, PartRequest } from '../cluster/snapshot-parts.ts';

/**
 * A voter's persistent log. Batches are written one at a time in `batchSeq` order, and each is completed by one
 * successful `fdatasync`. A failed write or sync is fatal, and the node must stop (raft.md 11.6).
 */
export interface LogStore extends AsyncDisposable {
  /** The state found when the store was opened. */
  readonly recovered: RecoveredLog;
  /** Reduces `recovered` to its outline, so that its entries can be freed. */
  releaseRecovered(): void;
  /** The cluster that this directory belongs to, or undefined if it does not belong to one yet. */
  readonly clusterId: ClusterId | undefined;
  /**
   * Sets the listener that is notified when disk space becomes low and when it is sufficient again. There can be only
   * one listener. It is called immediately if space is already low, and also when space becomes available for a
   * previously rejected snapshot. Batches that do not fit wait until there is enough space.
   */
  onDiskSpace(listener: (diskSpace: DiskSpace) => void): void;
  /**
   * Sets the listener that is notified of the first failure, even if no call is pending. There can be only one
   * listener. Nothing is written after a failure.
   */
  onFailure(listener: (error: Error) => void): void;
  /** Makes the cluster ID durable. The ID can be set only once per data directory. */
  identify(clusterId: ClusterId): Promise<void>;
  /**
   * Resolves when the batch is durable. After a failure, this batch and all later ones are rejected with the first
   * error.
   */
  persist(batch: PersistBatch): Promise<void>;
  /**
   * Writes a snapshot and a reference to it, and then deletes old snapshots and the entries before `keepFrom`. This
   * method and `installSnapshot` take ownership of `bytes`, so the caller must not use that memory again. A
   * draft name stands for the snapshot that has been written to that draft.
   */
  saveSnapshot(meta: SnapshotMeta, bytes: Uint8Array | DraftName, keepFrom: number): Promise<void>;
  /**
   * Replaces the whole log with a snapshot received from a leader (raft.md 10.4). If this method or `saveSnapshot`
   * rejects with `StorageFullError`, nothing has changed.
   */
  installSnapshot(meta: SnapshotMeta, bytes: Uint8Array | DraftName): Promise<void>;
  /** Writes or reads part of a large snapshot. It takes ownership of written bytes, and returns those it has read. */
  snapshotPart(request: PartRequest): Promise<Uint8Array>;
}
