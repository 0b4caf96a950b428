/**
 * The summary that a cluster sends to another cluster with the same name. Each side compares the two summaries to
 * decide which cluster keeps running.
 */
import type { ClusterId } from '../ids.ts';

export interface ClusterClaim {
  readonly clusterId: ClusterId;
  /**
   * Whether the cluster has a leader. A cluster never yields to a leaderless cluster, because that cluster may never
   * elect a leader.
   */
  readonly isLed: boolean;
  /** The number of configured voters, whether or not they are running. */
  readonly voters: number;
  readonly learners: number;
  /** Whether the cluster has keys or shard settings that would be lost if its data were discarded. */
  readonly hasKeys: boolean;
  /**
   * What the cluster has to lose: its `data`, only the service of its `shards`, or nothing because it is empty and
   * `new`.
   */
  readonly contents?: (typeof CLUSTER_CONTENTS)[number] | undefined;
  /** The log index of the active shard map, which shows how long the cluster has been in use. */
  readonly mapIndex: number;
  /** The highest shard epoch that the cluster has issued. */
  readonly highestEpoch: number;
  /** The revision of the store, which no lock's token exceeds, or 0 if the store is unused or it is unknown. */
  readonly revision: number;
  /** The lowest fencing token that any of the cluster's shards has now or can have in the future. */
  readonly lowestEpoch: number;
  /** The clusters that an operator has replaced with this one (`force-new-cluster` or `restore --replace`). */
  readonly replaces: readonly ClusterId[];
  /** The cluster that this one has yielded to, if any. A cluster stops serving once it has yielded. */
  readonly yieldsTo: ClusterId | undefined;
}

export type IssuedTokens = Pick<ClusterClaim, 'highestEpoch' | 'revision'>;

export const NO_TOKENS: IssuedTokens = { highestEpoch: 0, revision: 0 };

export function higherTokens(one: IssuedTokens, other: IssuedTokens): IssuedTokens {
  return {
    highestEpoch: Math.max(one.highestEpoch, other.highestEpoch),
    revision: Math.max(one.revision, other.revision),
  };
}

/** The maximum length of `replaces`. The oldest entries are dropped. */
export const REPLACED_MAX = 16;

/** The order is part of the wire format. */
export const CLUSTER_CONTENTS = ['new', 'shards', 'data'] as const;
