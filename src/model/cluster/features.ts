/**
 * Features are entry types that may appear in a cluster's log only once all nodes can read them. A node stops at an
 * entry that it cannot read, so the leader enables a feature with a dedicated entry when every node runs a version that
 * supports it. Feature numbers are never removed or reused, and each version supports all features up to its highest
 * number.
 */
import type { NodeId } from '../ids.ts';

/**
 * The names of the features. `store` covers etcd client requests to the key-value store, including history, leases and
 * nested transactions. `pause` covers pausing voluntary shard moves (pause.ts).
 * `large-store` lets the store grow beyond 512 MiB.
 * `etcd-3.5` covers raised alarms, and requests that exceed etcd's default size and transaction limits.
 * `timing` covers changes of the lease, the heartbeat interval and the election timeout (timing.ts).
 * `load` covers shard settings that select placement by load, and the load reports between nodes (shard-load.ts).
 * `applications` lets a leader grant a lease to its attached application, which every successor must wait for (O-36).
 * `murmur3` makes that the cluster's shard hash. Only the entry that creates the cluster enables it.
 * `long-selectors` covers avoid rules whose selector is too long for a node ID (node-selector.ts).
 * `resize` covers the commit that gives every shard a new epoch at the end of a resize (O-40).
 * `pipelining` covers forwarded writes that name earlier writes (raft.md 6.4). It adds nothing to the log, so it is
 * never enabled.
 * `default-timing` is never enabled either. A leader without it would make an adaptive cluster faster than the default.
 * `token-floor` covers the entries that raise the fencing tokens: when a cluster is created, or another yields to it.
 * `task-table` covers maps that bind tasks to shards (task-table.ts). A cluster that raises its tokens starts with it.
 */
export type FeatureName =
  | 'store'
  | 'pause'
  | 'large-store'
  | 'etcd-3.5'
  | 'timing'
  | 'load'
  | 'applications'
  | 'murmur3'
  | 'long-selectors'
  | 'resize'
  | 'pipelining'
  | 'default-timing'
  | 'token-floor'
  | 'task-table';

export interface Feature {
  readonly name: FeatureName;
  readonly number: number;
  /** The first version that supports the feature. */
  readonly since: string;
}

export const FEATURES: readonly Feature[] = [
  { name: 'store', number: 1, since: '0.2.0' },
  { name: 'pause', number: 2, since: '0.2.0' },
  { name: 'large-store', number: 3, since: '0.3.0' },
  { name: 'etcd-3.5', number: 4, since: '0.3.0' },
  { name: 'timing', number: 5, since: '0.3.0' },
  { name: 'load', number: 6, since: '0.5.0' },
  { name: 'applications', number: 7, since: '0.5.0' },
  { name: 'murmur3', number: 8, since: '0.6.0' },
  { name: 'long-selectors', number: 9, since: '0.6.0' },
  { name: 'resize', number: 10, since: '0.6.0' },
  { name: 'pipelining', number: 11, since: '0.7.0' },
  { name: 'default-timing', number: 12, since: '0.8.0' },
  { name: 'token-floor', number: 13, since: '0.11.0' },
  { name: 'task-table', number: 14, since: '0.11.0' },
];

/** The highest feature number that this version supports. Version 0.1.0 supports none. */
export const LAST_FEATURE: number = FEATURES.length;

export function featureNumber(name: FeatureName): number {
  return (FEATURES.find((feature) => feature.name === name) as Feature).number;
}

/** The state of a feature in a cluster, as one node sees it. */
export interface FeatureState {
  readonly name: string;
  /** The first version that supports the feature. */
  readonly since: string;
  readonly isOn: boolean;
  /**
   * The nodes that run older versions. While the feature is disabled, they prevent it from being enabled. Once it is
   * enabled, they cannot participate in the cluster.
   */
  readonly lagging: readonly NodeId[];
}
