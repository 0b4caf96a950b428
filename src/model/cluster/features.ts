/**
 * Features are entry types that may appear in a cluster's log only once all nodes can read them. A node stops at an
 * entry that it cannot read, so the leader enables a feature with a dedicated entry when every node runs a version that
 * supports it. Feature numbers are never removed or reused, and each version supports all features up to its highest
 * number.
 */
import type { NodeId } from '../ids.ts';

/**
 * The names of the features. Every node supports those up to {@link BASE_FEATURE}, so they are never refused, and only
 * these are still written to the log:
 *
 * - `pause` and `timing`, because a state image has those sections only if a feature is enabled.
 * - `large-store` raises the size limit that all replicas enforce above 512 MiB.
 * - `murmur3` makes that the cluster's shard hash. Only the entry that creates the cluster enables it.
 *
 * `token-floor` covers the entries that raise the fencing tokens: when a cluster is created, or another yields to it.
 * `task-table` covers maps that bind tasks to shards (task-table.ts). A cluster that raises its tokens starts with it.
 * `long-keys` covers requests from `node.kv` whose keys exceed 16 KiB, which only etcd clients could use before.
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
  | 'task-table'
  | 'long-keys';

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
  { name: 'long-keys', number: 15, since: '0.11.0' },
];

/** The highest feature number that this version supports. */
export const LAST_FEATURE: number = FEATURES.length;

/** The oldest version that can run in a cluster with this one. */
export const OLDEST_PEER_VERSION = '0.11.0';
/** The highest feature number that {@link OLDEST_PEER_VERSION} supports. A node that advertises less is refused. */
export const OLDEST_PEER_FEATURE = 15;
/** The features up to this one can be used without being enabled. An upgraded cluster may lack the later ones. */
export const BASE_FEATURE = 12;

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
