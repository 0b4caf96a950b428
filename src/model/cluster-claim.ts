/**
 * The claim that a cluster sends to another cluster with the same name. Each side compares the two claims to decide
 * which cluster continues.
 */
import type { ClusterId } from './ids.ts';

export interface ClusterClaim {
  readonly clusterId: ClusterId;
  /** Whether the cluster has a leader. No cluster yields to one without a leader, which may never elect one. */
  readonly isLed: boolean;
  /** The number of configured voters, whether or not they are running. */
  readonly voters: number;
  readonly learners: number;
  /** Whether the cluster has keys or shard settings, which would be lost with its data. */
  readonly hasKeys: boolean;
  /** The highest fencing token that the cluster has issued. */
  readonly highestEpoch: number;
  /** The lowest fencing token that any of the cluster's shards has now or will have. */
  readonly lowestEpoch: number;
  /** The clusters that an operator has replaced with this one (`funknode recover force-new-cluster`). */
  readonly replaces: readonly ClusterId[];
  /** The cluster that this one has yielded to, if any. A cluster that has yielded serves nothing. */
  readonly yieldsTo: ClusterId | undefined;
}

/** The maximum length of `replaces`. The oldest entries are dropped. */
export const REPLACED_MAX = 16;
