/**
 * One node's copy of a cluster's replicated state, which is sufficient to create a new cluster. See raft.md 14, R-5.
 */
import type { LogIndex, NodeId, Term } from '../ids.ts';
import type { SnapshotMeta } from './log.ts';
import type { ImageInParts } from './snapshot-parts.ts';

export interface StateCopy {
  /** The snapshot metadata, which identifies the cluster and the last included entry. */
  readonly meta: SnapshotMeta;
  /** The state after the last included entry has been applied. */
  readonly image: Uint8Array;
  /** The node's term. It is at least the term of the last entry. */
  readonly term: Term;
  /**
   * The leader at the time of the copy. It is empty if the node did not know of a leader, in which case other nodes may
   * have newer entries.
   */
  readonly ledBy: NodeId | '';
  /**
   * The number of included entries that are not known to be committed. It is 0 unless the copy was taken from a stopped
   * node.
   */
  readonly uncertain: number;
  readonly clusterName: string;
  /** The time at which the cluster was created, in Unix milliseconds. */
  readonly createdMs: number;
  readonly shardCount: number;
  /** The version of the active shard map, or 0 if there is none yet. */
  readonly mapVersion: LogIndex;
}

export interface Backup extends StateCopy {
  readonly takenBy: NodeId;
  /** The time at which the backup was taken, in Unix milliseconds according to the source node's clock. */
  readonly takenAt: number;
}

/** An image that is serialized from the live store as it is read. The store retains its data until it is closed. */
export interface OpenParts extends ImageInParts {
  /** Whether the store has changed so much that the reader must give up, to free the old versions. */
  readonly isOutdated: boolean;
  close(): void;
}

export interface BackupInParts extends Omit<Backup, 'image'> {
  readonly image: OpenParts;
}
