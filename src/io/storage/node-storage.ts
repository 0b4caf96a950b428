/** A node's storage, either in a directory (`data-directory.ts`) or in memory (`memory-log.ts`). */
import type { AbandonedCluster } from '../../model/cluster/abandoned-cluster.ts';
import type { MemberId, NodeId, DataId } from '../../model/ids.ts';
import type { StorageStats } from '../../model/node/node-stats.ts';
import type { LogStore } from '../../model/ports/log-store.ts';

export interface NodeStorage {
  readonly nodeId: NodeId;
  readonly dataId: DataId;
  readonly memberId: MemberId;
  readonly log: LogStore;
  /**
   * Clusters abandoned by members that previously used this storage. Each of those members was the only voter in its
   * cluster.
   */
  readonly abandonedClusters: readonly AbandonedCluster[];
  /** Whether the latest configuration in the log lists this member as a voter. */
  readonly hasVote: boolean;
  stats(): Readonly<StorageStats>;
  release(): Promise<void>;
}

/** Returns 16 random hex digits. */
export function randomHex(draw: (count: number) => Uint8Array): string {
  return Buffer.from(draw(8)).toString('hex');
}
