/**
 * The interface of a simulated data directory. simulated-directory.ts implements it as a simple model, and
 * disk-directory.ts runs the production code on a simulated disk.
 */
import type { ClusterEffect, ClusterInput } from '../../../src/core/cluster/messages.ts';
import type { AbandonedCluster } from '../../../src/model/cluster/abandoned-cluster.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { ClusterId, LogIndex, NodeId, DataId, Term } from '../../../src/model/ids.ts';
import type { Entry, HardState, RecoveredLog, SnapshotMeta } from '../../../src/model/cluster/log.ts';
import type { DiskSpace } from '../../../src/model/cluster/disk-space.ts';
import type { NodeLocation } from '../../../src/model/node/node-location.ts';
import type { Yielded } from '../../../src/model/cluster/yielded-cluster.ts';
import type { Chance } from './chance.ts';

export type DiskEffect = Extract<
  ClusterEffect,
  { kind: 'persist' | 'saveSnapshot' | 'installSnapshot' | 'identify' | 'resetLog' }
>;

/** The written or the durable image of a log. Entries are contiguous from `firstIndex`. */
export class LogImage {
  dataId: DataId;
  clusterId: ClusterId | undefined;
  hardState: HardState = { term: 0 as Term, vote: null };
  snapshot: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array } | undefined;
  entries: Entry[] = [];
  commitHint: LogIndex = 0 as LogIndex;
  /** The abandoned clusters, which are kept when the data is set aside. */
  abandonedClusters: readonly AbandonedCluster[] = [];

  constructor(dataId: DataId) {
    this.dataId = dataId;
  }

  get firstIndex(): number {
    return this.entries[0]?.index ?? (this.snapshot?.meta.lastLog.index ?? 0) + 1;
  }

  get lastIndex(): number {
    return this.firstIndex + this.entries.length - 1;
  }

  entryAt(index: number): Entry | undefined {
    return this.entries[index - this.firstIndex];
  }

  copy(): LogImage {
    const copy = new LogImage(this.dataId);
    copy.clusterId = this.clusterId;
    copy.hardState = this.hardState;
    copy.snapshot = this.snapshot;
    copy.entries = [...this.entries];
    copy.commitHint = this.commitHint;
    copy.abandonedClusters = this.abandonedClusters;
    return copy;
  }

  apply(effect: DiskEffect, freshDataId: DataId): void {
    if (effect.kind === 'identify') {
      if (this.clusterId !== undefined && this.clusterId !== effect.clusterId)
        throw new Error(`a directory of ${this.clusterId} is to be bound to ${effect.clusterId}`);
      this.clusterId = effect.clusterId;
    } else if (effect.kind === 'persist') {
      this.#write(effect.batch);
    } else if (effect.kind === 'saveSnapshot') {
      this.snapshot = { meta: effect.meta, bytes: effect.bytes };
      this.entries = this.entries.filter((entry) => entry.index >= effect.keepFrom);
    } else if (effect.kind === 'installSnapshot') {
      this.snapshot = { meta: effect.meta, bytes: effect.bytes };
      this.entries = [];
      const { term } = effect.meta.lastLog;
      // As in io/storage/disk-log-wal.ts, a node has not voted in a term that it has never seen.
      if (term > this.hardState.term) this.hardState = { term, vote: null };
    } else {
      if (effect.abandoned !== undefined) this.abandonedClusters = [...this.abandonedClusters, effect.abandoned];
      this.#reset(freshDataId);
    }
  }

  #write(batch: Extract<DiskEffect, { kind: 'persist' }>['batch']): void {
    if (batch.hardState !== undefined) this.hardState = batch.hardState;
    if (batch.truncateFrom !== undefined) this.entries.length = Math.max(0, batch.truncateFrom - this.firstIndex);
    for (const entry of batch.entries ?? []) {
      if (entry.index !== this.lastIndex + 1)
        throw new Error(`entry ${entry.index} is written after ${this.lastIndex}`);
      this.entries.push(entry);
    }
    if (batch.commitHint !== undefined) this.commitHint = batch.commitHint;
  }

  #reset(dataId: DataId): void {
    this.dataId = dataId;
    this.clusterId = undefined;
    this.hardState = { term: 0 as Term, vote: null };
    this.snapshot = undefined;
    this.entries = [];
    this.commitHint = 0 as LogIndex;
  }
}

export interface Operation {
  readonly effect: DiskEffect;
  readonly freshDataId: DataId;
  readonly done: (input: ClusterInput) => void;
}

export interface DirectoryHost {
  readonly nodeId: NodeId;
  after(delayMs: number, act: () => void): void;
  latencyMs(): number;
  readonly chance: Chance;
  /** Whether all data is lost when the process exits. */
  readonly isInMemory: boolean;
}

export interface Directory {
  /** The contents as the process sees them. `durable` holds the contents that a restart would find. */
  written: LogImage;
  readonly durable: LogImage;
  /** Whether the directory belongs to a cluster or has followed one. */
  readonly hasCluster: boolean;
  peers: readonly Endpoint[];
  locations: readonly NodeLocation[];
  followed: ClusterId | undefined;
  yielded: Yielded | undefined;
  /** Opens the directory as a starting node does, and returns the recovered log or the reason for the failure. */
  open(): RecoveredLog | NotOpened;
  /** Sets rejected data aside as an operator would, so that the node next starts as a new member. */
  setAside(): void;
  submit(effect: DiskEffect, done: (input: ClusterInput) => void): void;
  /**
   * Simulates the end of the process. Pending requests are lost, and the write in progress may or may not reach the
   * disk.
   */
  crash(how: ProcessExitKind): void;
  /** Replaces the disk with an empty one. */
  wipe(): void;

  /** Notifies the process that has the directory open when the free space changes. */
  onRoom: ((room: DiskSpace) => void) | undefined;
  onFailure: ((reason: string) => void) | undefined;
  readonly room: DiskSpace;
  setFreeSpace(room: DiskSpace): void;
  /** Stalls or resumes the disk. While it is stalled, writes neither complete nor fail. */
  setStalled(isStalled: boolean): void;
  /** Whether a write has failed since the directory was opened. */
  readonly hasFailed: boolean;
  /** Makes the next write fail, leaving an unknown part of it on the disk (raft.md 11.6). */
  failNext(): void;
  /** Restores free space and lets writes succeed again. Earlier failures are not undone. */
  mend(): void;
  /** Corrupts a sector of durable data. Returns false if no sector is eligible. */
  rot(chance: Chance): boolean;
  /** Whether any data has been corrupted since the directory was opened. */
  readonly isRotten: boolean;
}

/**
 * The reason why a directory could not be opened. `damaged` is permanent, whereas a disk that `failed` or was full may
 * work on a later attempt.
 */
export interface NotOpened {
  readonly why: 'damaged' | 'failed';
  readonly text: string;
}

export type ProcessExitKind = 'killed' | 'poweredOff' | 'stopped';

export function respondTo({ effect, freshDataId }: Operation): ClusterInput {
  switch (effect.kind) {
    case 'persist':
      return { kind: 'persisted', batchSeq: effect.batch.batchSeq };
    case 'saveSnapshot':
      return { kind: 'snapshotSaved', meta: effect.meta, firstIndex: effect.keepFrom };
    case 'installSnapshot':
      return { kind: 'snapshotInstalled', meta: effect.meta };
    case 'identify':
      return { kind: 'identified', clusterId: effect.clusterId };
    case 'resetLog':
      return { kind: 'logReset', dataId: freshDataId };
  }
}
