/** The contents of a test node's data directory. They are kept in memory and survive node restarts. */
import { type Random, randomBelow } from '../base/random.ts';
import type { ClusterEffect, ClusterInput } from '../core/cluster/messages.ts';
import type { AbandonedCluster } from '../model/cluster/abandoned-cluster.ts';
import type { ClusterId, DataId, LogIndex } from '../model/ids.ts';
import { EMPTY_RECOVERED_LOG, type Entry, type PersistBatch, type RecoveredLog } from '../model/cluster/log.ts';

export type StorageEffect = Extract<
  ClusterEffect,
  { kind: 'persist' | 'saveSnapshot' | 'installSnapshot' | 'identify' | 'resetLog' }
>;

export class NodeData {
  dataId: DataId;
  clusterId: ClusterId | undefined;
  abandonedClusters: readonly AbandonedCluster[] = [];
  readonly #random: Random;
  #state: Omit<RecoveredLog, 'entries'> = EMPTY_RECOVERED_LOG;
  #entries: Entry[] = [];

  constructor(random: Random) {
    this.#random = random;
    this.dataId = this.#newDataId();
  }

  recover(): RecoveredLog {
    return { ...this.#state, entries: [...this.#entries] };
  }

  /** Performs a write, and returns the input that reports it as durable. */
  write(effect: StorageEffect): ClusterInput {
    switch (effect.kind) {
      case 'persist':
        this.#append(effect.batch);
        return { kind: 'persisted', batchSeq: effect.batch.batchSeq };
      case 'saveSnapshot': {
        const { meta, bytes, keepFrom } = effect;
        this.#state = { ...this.#state, snapshot: { meta, bytes } };
        this.#entries = this.#entries.filter(({ index }) => index >= keepFrom);
        return { kind: 'snapshotSaved', meta, firstIndex: keepFrom as LogIndex };
      }
      case 'installSnapshot': {
        const { meta, bytes } = effect;
        const { term } = meta.lastLog;
        const hardState = term > this.#state.hardState.term ? { term, vote: null } : this.#state.hardState;
        this.#state = { ...this.#state, hardState, snapshot: { meta, bytes } };
        this.#entries = [];
        return { kind: 'snapshotInstalled', meta };
      }
      case 'identify':
        this.clusterId = effect.clusterId;
        return { kind: 'identified', clusterId: effect.clusterId };
      case 'resetLog':
        if (effect.abandoned !== undefined) this.abandonedClusters = [...this.abandonedClusters, effect.abandoned];
        this.dataId = this.#newDataId();
        this.clusterId = undefined;
        this.#state = EMPTY_RECOVERED_LOG;
        this.#entries = [];
        return { kind: 'logReset', dataId: this.dataId };
    }
  }

  #append({ hardState, truncateFrom, entries = [], commitHint }: PersistBatch): void {
    this.#state = { ...this.#state, ...(hardState && { hardState }), ...(commitHint !== undefined && { commitHint }) };
    if (truncateFrom !== undefined) this.#entries = this.#entries.filter(({ index }) => index < truncateFrom);
    for (const entry of entries) this.#entries.push(entry);
  }

  #newDataId(): DataId {
    return Array.from({ length: 16 }, () => randomBelow(this.#random, 16).toString(16)).join('') as DataId;
  }
}
