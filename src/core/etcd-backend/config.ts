/** Settings of agreement through a standalone etcd. */
import type { ClusterId } from '../../model/ids.ts';
import type { OwnAddressConfig } from './own-address.ts';

export interface EtcdLogConfig {
  /** The prefix of all keys: `/funknode/<cluster>`, without a slash at its end. */
  readonly prefix: string;
  /** The leader's lease: after the death of a leader it takes about this long until the next one. Whole seconds, 2 to 60. */
  readonly ttlSeconds: number;
  /** Largest rate error of a clock: 0.02 is 2 %. */
  readonly clockDrift: number;
  /** The gossip address of this node, which another process of the same name then finds in etcd. Not written if undefined. */
  readonly ownAddress?: OwnAddressConfig;
  /** Whether this node may become the leader at present. */
  mayLead(): boolean;
  /** For an empty prefix: the id of a new cluster, and the first command of its log. */
  newCluster(): { readonly clusterId: ClusterId; readonly command: Uint8Array };
  /** The endpoints of etcd, for messages. */
  readonly where: string;
}
