/** Settings of a node. */
import type { AbandonedCluster } from '../../model/abandoned-cluster.ts';
import type { ClusterId, NodeId, DataId } from '../../model/ids.ts';
import type { NodeKind } from '../../model/node-state.ts';
import type { Timing } from '../../model/timing.ts';
import type { Yielded } from '../../model/yielded-cluster.ts';
import type { RaftConfig } from '../raft/config.ts';
import type { LivenessConfig } from '../liveness/config.ts';
import type { SerfConfig } from '../serf/config.ts';
import type { ShardingConfig } from '../sharding/config.ts';
import type { CreationMode } from './identity/cluster-creation.ts';
import type { SnapshotPolicy } from './replica/snapshot-schedule.ts';
import type { Seekers } from './identity/start-check.ts';

/** The options of this node for times that all nodes of a cluster must share. */
export function ownTiming({ sharding, raft }: ClusterConfig): Timing {
  const { leaseMs, clockDrift } = sharding;
  return { leaseMs, clockDrift, heartbeatMs: raft.heartbeatMs, electionMs: raft.electionMs };
}

/** A standalone etcd that keeps the log. */
export interface EtcdPlace {
  /** All keys of the cluster lie below it. */
  readonly prefix: string;
  /** Of the leader's lease, in whole seconds. */
  readonly ttlSeconds: number;
  /** The endpoints of etcd, for people. */
  readonly where: string;
}

export interface ClusterConfig {
  readonly nodeId: NodeId;
  /** Of the data directory; with the node id it makes the member id. */
  readonly dataId: DataId;
  /** Clusters that earlier runs on this data directory abandoned as their only voter. */
  readonly abandoned?: readonly AbandonedCluster[];
  /** The cluster that this node followed when it last ran (`rememberCluster`). */
  readonly followed?: ClusterId | undefined;
  /** Set if the cluster of this node had yielded to another one when the node last ran (`rememberYielded`). */
  readonly yielded?: Yielded | undefined;
  /** For people; undefined when the node keeps its data in memory. */
  readonly dataDir?: string | undefined;
  readonly clusterName: string;
  readonly kind: NodeKind;
  readonly creation: CreationMode;
  /** The searches for other nodes that will run; none when it is not given. */
  readonly seekers?: Seekers;
  /** Nodes become voters automatically, and spare nodes take over the votes of nodes that stop. */
  readonly isAutoJoin: boolean;
  /** Voters to grow to: 1, 3, 5 or 7. */
  readonly votersWanted: number;
  /** The minimum number of voters that this node's options declare; undefined if they declare none. */
  readonly votersMin?: number | undefined;
  /** From -100 to 100: a voter of a higher priority is preferred as leader. */
  readonly leaderPriority: number;
  /** False with `--no-shards`. */
  readonly ownsShards: boolean;
  /** The data directory is locked by this process (O-13); false in memory. */
  readonly isDirectoryLocked: boolean;
  /** Other nodes on this machine can run this voter from its directory after it has stopped (raft.md 9.7). */
  readonly hasStandIns?: boolean;
  /** The application is asked before shards are released. */
  readonly hasReleaseHook: boolean;
  /** The application is told which shards it gets. Without this hook, state that former owners send is dropped. */
  readonly hasAcquireHook: boolean;
  /** Unix milliseconds at the monotonic instant `startedAt`. */
  readonly startedWallMs: number;
  readonly startedAt: number;
  readonly serf: SerfConfig;
  readonly raft: RaftConfig;
  /** Default: every 10,000 entries or 32 MiB, 5,000 entries kept. */
  readonly snapshots?: SnapshotPolicy;
  /** The highest feature of the log that this node reads (model/features.ts). Default: the last; less makes it a node of an older version, for tests. */
  readonly reads?: number;
  /** A leader may serve reads under its lease: the operator has said that no host is ever suspended (raft.md 7.2). */
  readonly hasLeaseReads?: boolean;
  /** As the leader, this node refuses writes that would make keys and values larger. Default: the limit of the store itself. */
  readonly quotaBytes?: number | undefined;
  /** The most keys that this node returns in one result, and the most leases that it grants as the leader. Default: 1,000,000. */
  readonly resultKeysMax?: number;
  /** How long a request for keys and values waits for a leader. Default: 4 s, longer than two elections. */
  readonly requestPatienceMs?: number;
  /** Set when a standalone etcd keeps the log; then no node votes. */
  readonly etcd?: EtcdPlace | undefined;
  readonly sharding: ShardingConfig;
  readonly liveness: LivenessConfig;
}
