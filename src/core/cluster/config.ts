/** The settings for the node's state machine. */
import type { AbandonedCluster } from '../../model/cluster/abandoned-cluster.ts';
import type { Boot, ClusterId, NodeId, DataId } from '../../model/ids.ts';
import type { AutoCompaction } from '../../model/kv/kv.ts';
import type { NodeKind } from '../../model/node/node-state.ts';
import type { Timing } from '../../model/cluster/timing.ts';
import type { NodeLocation } from '../../model/node/node-location.ts';
import type { Yielded } from '../../model/cluster/yielded-cluster.ts';
import type { ShardHash } from '../../model/shards/shard-hash.ts';
import type { RaftConfig } from '../raft/config.ts';
import type { LivenessConfig } from '../liveness/config.ts';
import type { SerfConfig } from '../serf/config.ts';
import type { ShardingConfig } from '../sharding/config.ts';
import type { CreationMode } from './identity/cluster-creation.ts';
import type { SnapshotPolicy } from './replica/snapshot-schedule.ts';

/** Returns this node's values for the timing settings that must be the same on all nodes in a cluster. */
export function ownTiming({ sharding, raft }: ClusterConfig): Timing {
  const { leaseMs, clockDrift } = sharding;
  return { leaseMs, clockDrift, heartbeatMs: raft.heartbeatMs, electionMs: raft.electionMs };
}

/** The settings for a standalone etcd that stores the log. */
export interface StandaloneEtcdConfig {
  /** The prefix of all of the cluster's keys. */
  readonly prefix: string;
  /** The TTL of the leader's lease, in whole seconds. */
  readonly ttlSeconds: number;
  /** The etcd endpoints, formatted for messages. */
  readonly where: string;
}

export interface ClusterConfig {
  readonly nodeId: NodeId;
  /** The ID of the data directory. Together with the node ID, it forms the member ID. */
  readonly dataId: DataId;
  /**
   * The clusters that this node abandoned in earlier runs from this data directory. In each case, it was the only
   * voter.
   */
  readonly abandoned?: readonly AbandonedCluster[];
  /** The host name of this node's machine. */
  readonly hostName?: string | undefined;
  /** Where the other nodes were when this node last ran (`rememberPeers`). */
  readonly locations?: readonly NodeLocation[] | undefined;
  /** The cluster that this node followed when it last ran (`rememberCluster`). */
  readonly followed?: ClusterId | undefined;
  /** Set if this node's cluster had yielded to another one when the node last ran (`rememberYielded`). */
  readonly yielded?: Yielded | undefined;
  /** The data directory, for use in messages, or undefined if the node keeps its data in memory. */
  readonly dataDir?: string | undefined;
  readonly clusterName: string;
  readonly kind: NodeKind;
  readonly creation: CreationMode;
  /** The discovery mechanisms that will run. Default: none. */
  readonly discovery?: DiscoveryMethods;
  /** Whether the node has no Raft port, like a service node or a seed. It can read only the security state. */
  readonly isServiceNode?: boolean;
  /** Whether nodes are promoted to voters automatically, and spare nodes replace voters that stop. */
  readonly isAutoJoin: boolean;
  /** The target number of voters: 1, 3, 5 or 7. */
  readonly votersWanted: number;
  /** The minimum number of voters according to this node's options, or undefined if they do not specify one. */
  readonly votersMin?: number | undefined;
  /**
   * Whether `votersMin` is only an initial size below three. It is not published, because the cluster's default minimum
   * must still apply once it has grown.
   */
  readonly isVotersMinProvisional?: boolean | undefined;
  /** The number of voters that this node's options declare the cluster with, or undefined if they do not. */
  readonly declaredSize?: number | undefined;
  /** How long a stopping voter waits for a spare node if the quorum depends on it (raft.md 9.6). */
  readonly replacementTimeoutMs?: number | undefined;
  /** A priority from -100 to 100. A voter with a higher priority is preferred as the leader. */
  readonly leaderPriority: number;
  /** Whether the node may own shards. It is false with `--no-shards`. */
  readonly ownsShards: boolean;
  /** Whether this process has locked the data directory. It is false for an in-memory node. */
  readonly isDirectoryLocked: boolean;
  /** The time since which it has held the lock, if that is before `startedAt`. */
  readonly lockedAt?: number;
  /** An earlier process that held the same lock, and has therefore exited (O-13). */
  readonly exitedBoot?: Boot | undefined;
  /**
   * Whether other nodes on this machine can run this voter from its data directory after it has stopped (raft.md 9.7).
   */
  readonly hasStandIns?: boolean;
  /** Whether the application has a hook that is called before shards are released. */
  readonly hasReleaseHook: boolean;
  /**
   * Whether the application has a hook that is called when shards are acquired. Without it, any state sent by previous
   * owners is discarded.
   */
  readonly hasAcquireHook: boolean;
  /** The Unix time in milliseconds that corresponds to the monotonic time `startedAt`. */
  readonly startedWallMs: number;
  readonly startedAt: number;
  readonly serf: SerfConfig;
  readonly raft: RaftConfig;
  /** Whether a cluster that this node creates adapts its timing automatically. Default: false. */
  readonly isTimingAdaptive?: boolean;
  /** The hash of a cluster that this node creates, or undefined if the operator has not chosen one. */
  readonly shardHash?: ShardHash | undefined;
  /** The snapshot policy. Default: a snapshot every 10,000 entries or 32 MiB, with 5,000 entries retained. */
  readonly snapshots?: SnapshotPolicy;
  /**
   * The highest log feature that this node can read (model/cluster/features.ts). Default: the latest. Tests use a lower
   * value to simulate an older version.
   */
  readonly reads?: number;
  /**
   * The highest log feature of the oldest node that is admitted. Default: that of the oldest peer. Tests use a lower value,
   * so that there are features that an admitted node can lack.
   */
  readonly oldestPeerReads?: number;
  /** Whether to enable the task table before any task is declared. A test cluster does, as a new real one would. */
  readonly bindsTasks?: boolean;
  /**
   * Whether a leader may serve reads under its lease. The operator must have confirmed that no host is ever suspended
   * (raft.md 7.2).
   */
  readonly hasLeaseReads?: boolean;
  /**
   * The storage quota. While this node is the leader, it rejects writes that would increase the total size of keys and
   * values beyond this limit. Default: 512 MiB.
   */
  readonly quotaBytes?: number | undefined;
  /** The largest quota that this node has the memory for, if it is below the maximum. The leader does not exceed it. */
  readonly capacityBytes?: number | undefined;
  /** The history retention that this node enforces as the leader. Default: the policy in kv/history.ts. */
  readonly autoCompaction?: AutoCompaction | undefined;
  /** The maximum size of an encoded write from this node's etcd clients. Default and minimum: 1.5 MiB. */
  readonly requestBytesMax?: number | undefined;
  /** The maximum number of operations in a transaction from this node's etcd clients. Default: 128. */
  readonly txnPartsMax?: number | undefined;
  /**
   * The maximum number of keys that this node returns in one result. It also limits the number of leases that the node
   * grants as the leader. Default: 1,000,000.
   */
  readonly resultKeysMax?: number;
  /** The work that the store does in one turn. Default: about 4 ms. Tests use small values to split every write. */
  readonly sliceWork?: number | undefined;
  /** How long a key-value request waits for a leader. Default: 4 s, which is longer than two elections. */
  readonly requestWaitMs?: number;
  /** Set if the log is stored in a standalone etcd, in which case there are no voters. */
  readonly etcd?: StandaloneEtcdConfig | undefined;
  readonly sharding: ShardingConfig;
  readonly liveness: LivenessConfig;
}

/** Together with the time to leave gossip, this fits Kubernetes' default grace period of 30 s. */
export const REPLACEMENT_TIMEOUT_MS = 20_000;

/** The discovery mechanisms that will report other nodes to this one. */
interface DiscoveryMethods {
  /** Whether an mDNS search runs. It ends with a `discovered` input that has `searched` set. */
  readonly zeroconf: boolean;
  /** Whether `--join` is used. Its addresses arrive in the first `discovered` input that has `named`. */
  readonly join: boolean;
  /** Whether the node also contacts the members that it knew before a restart. */
  readonly remembersPeers?: boolean;
}
