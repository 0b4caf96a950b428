/**
 * The log store for `--in-memory`. It has the same interface as the disk store, but does not persist anything. The node
 * gets a new data ID each time it starts.
 */
import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { DraftName, PartRequest } from '../../model/cluster/snapshot-parts.ts';
import { memberId } from '../../model/ids.ts';
import type { ClusterId, NodeId, DataId } from '../../model/ids.ts';
import { EMPTY_RECOVERED_LOG } from '../../model/cluster/log.ts';
import type { PersistBatch, RecoveredLog, SnapshotMeta } from '../../model/cluster/log.ts';
import type { StorageStats } from '../../model/node/node-stats.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { LogStore } from '../../model/ports/log-store.ts';
import { StoreClosedError, StoreRefusedError } from './disk-errors.ts';
import { randomHex } from './node-storage.ts';
import type { NodeStorage } from './node-storage.ts';
import { emptyStorageStats } from './storage-stats.ts';
import type { OwnStorageStats } from './storage-stats.ts';

class MemoryLog implements LogStore {
  readonly recovered: RecoveredLog = EMPTY_RECOVERED_LOG;
  readonly #stats: OwnStorageStats = emptyStorageStats();
  #clusterId: ClusterId | undefined;
  #isClosed = false;

  get clusterId(): ClusterId | undefined {
    return this.#clusterId;
  }

  get stats(): Readonly<StorageStats> {
    return this.#stats;
  }

  /** Never calls the listener, because the process exits when it runs out of memory. */
  onDiskSpace(_listener: (diskSpace: DiskSpace) => void): void {}

  onFailure(_listener: (error: Error) => void): void {}

  async identify(clusterId: ClusterId): Promise<void> {
    this.#throwIfClosed();
    if (this.#clusterId !== undefined && this.#clusterId !== clusterId) {
      throw new StoreRefusedError(`the log is already bound to cluster ${this.#clusterId}`);
    }
    this.#clusterId = clusterId;
  }

  async persist(_batch: PersistBatch): Promise<void> {
    this.#throwIfClosed();
    this.#stats.batches += 1;
  }

  async saveSnapshot(_meta: SnapshotMeta, _bytes: Uint8Array | DraftName, _keepFrom: number): Promise<void> {
    this.#throwIfClosed();
    this.#stats.snapshots += 1;
  }

  async installSnapshot(_meta: SnapshotMeta, _bytes: Uint8Array | DraftName): Promise<void> {
    this.#throwIfClosed();
    this.#stats.snapshots += 1;
  }

  /** A node without a disk only writes parts, and never reads them back. */
  async snapshotPart(_request: PartRequest): Promise<Uint8Array> {
    this.#throwIfClosed();
    // Completing at once would keep the node's thread busy for the whole snapshot.
    await nextTurn();
    return EMPTY_BYTES;
  }

  releaseRecovered(): void {}

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw new StoreClosedError();
  }
}

export interface MemoryStorageOptions {
  /** The node ID. Default: 16 random hex digits. */
  readonly nodeId?: NodeId | undefined;
  /** The prefix for a randomly generated node ID. */
  readonly idPrefix?: string | undefined;
  readonly randomBytes?: (count: number) => Uint8Array;
}

export function openMemoryStorage(options: MemoryStorageOptions = {}): NodeStorage {
  const draw = options.randomBytes ?? randomBytes;
  const dataId = randomHex(draw) as DataId;
  const nodeId = options.nodeId ?? (`${options.idPrefix ?? ''}${randomHex(draw)}` as NodeId);
  const log = new MemoryLog();
  return {
    nodeId,
    dataId,
    memberId: memberId(nodeId, dataId),
    log,
    abandonedClusters: [],
    hasVote: false,
    stats: () => log.stats,
    release: () => log[Symbol.asyncDispose](),
  };
}
