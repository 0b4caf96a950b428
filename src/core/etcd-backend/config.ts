/** The settings for using a standalone etcd as the consensus backend. */
import type { ClusterId } from '../../model/ids.ts';
import type { OwnAddressConfig } from './own-address.ts';

export interface EtcdLogConfig {
  /** The prefix of all keys, `/funknode/<cluster>`, without a trailing slash. */
  readonly prefix: string;
  /**
   * The TTL of the leader's lease, in whole seconds from 2 to 60. Failover after a leader dies takes about this long.
   */
  readonly ttlSeconds: number;
  /** The maximum rate error of any clock, where 0.02 means 2%. */
  readonly clockDrift: number;
  /**
   * Options for publishing this node's gossip address in etcd, where another process with the same node ID can find it.
   * If undefined, the address is not published.
   */
  readonly ownAddress?: OwnAddressConfig;
  /** Returns true if this node is currently allowed to be the leader. */
  mayLead(): boolean;
  /**
   * Returns the ID for a new cluster and the first command in its log. It is called if there is no log under the
   * prefix. If it returns a string instead, the node stops with that reason.
   */
  newCluster(): { readonly clusterId: ClusterId; readonly command: Uint8Array } | string;
  /** The etcd endpoints, for use in messages. */
  readonly where: string;
}
