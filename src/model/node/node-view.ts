/** The state of a node as an immutable value, which is recreated after changes. */
import type { UnfitReason } from '../cluster/unfit-reason.ts';
import type { Endpoint } from '../endpoint.ts';
import type { FeatureState } from '../cluster/features.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, DataId, Term } from '../ids.ts';
import type { Configuration } from '../cluster/log.ts';
import type { Member } from '../gossip/member.ts';
import type { NodeKind, NodeRole, NodeState } from './node-state.ts';
import type { Pause } from '../cluster/pause.ts';
import type { RestartPermit } from '../cluster/restart-permit.ts';
import type { ShardMap } from '../shards/shard-map.ts';
import type { ShardSettings } from '../shards/shard-settings.ts';
import type { TimingView } from '../cluster/timing.ts';
import type { DiskSpace } from '../cluster/disk-space.ts';

/**
 * A snapshot of everything that a node knows about itself and its cluster. Timestamps are in monotonic milliseconds, on
 * the same clock as `now()`.
 */
export interface NodeView {
  readonly id: NodeId;
  readonly stamp: DataId;
  readonly boot: Boot;
  readonly kind: NodeKind;
  readonly clusterName: string;
  /** The cluster ID, or undefined until the node has created or joined a cluster. */
  readonly clusterId: ClusterId | undefined;
  /** The time at which the cluster was created, in Unix milliseconds. */
  readonly clusterCreatedMs: number | undefined;
  /** The running clusters with the same name that this node ignores. It is absent if there are none. */
  readonly ignoredClusters?: readonly IgnoredCluster[];
  /** Set if the cluster is a restored copy that has recently seen its original running. */
  readonly isBesideOriginal?: boolean;
  /** Set if the cluster has stopped in favor of this one, which has the same name. It then has no leader. */
  readonly supersededBy?: ClusterId;
  readonly state: NodeState;
  /** The time at which the node entered `state`, in monotonic milliseconds. */
  readonly stateSince: number;
  readonly role: NodeRole;
  readonly term: Term;
  /** The leader, or undefined while none is known. A non-member does not track the leader. */
  readonly leader: NodeId | undefined;
  /** All gossip members known to this node, including itself, sorted by name. */
  readonly members: readonly MemberView[];
  /** The latest Raft configuration known to this node. It is empty if the node has not received one. */
  readonly configuration: Configuration;
  /** The cluster's minimum number of voters. It is absent or 0 if there is none. */
  readonly minVoters?: number;
  /**
   * The number of voters before graceful stops shrank the cluster. It is absent or 0 if the cluster has not shrunk, or
   * has grown back.
   */
  readonly shrunkFrom?: number;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The active shard map, or undefined if there is none yet. */
  readonly shardMap: ShardMap | undefined;
  /** The version of a proposed shard map that is not active yet. */
  readonly pendingVersion: LogIndex | undefined;
  /**
   * The operator-defined shard settings that this node has applied. They are undefined until the node has applied the
   * cluster's log, which a non-member normally never does.
   */
  readonly shardSettings?: ShardSettings | undefined;
  /** Whether this node currently holds a lease to serve its shards. */
  readonly holdsLease: boolean;
  /**
   * The restart permit that is in effect according to the log entries that this node has applied, or undefined if there
   * is none.
   */
  readonly restartPermit: RestartPermit | undefined;
  /**
   * The active pauses on voluntary shard moves, with `endsAt` in monotonic milliseconds. The list is absent or empty if
   * there are none.
   */
  readonly pauses?: readonly Pause[];
  /** The cluster's lease, heartbeat interval and election timeout. It is undefined until the node knows them. */
  readonly timing?: TimingView | undefined;
  /**
   * The features that the log may use once all nodes support them. The list is absent or empty until the node knows
   * their state.
   */
  readonly features?: readonly FeatureState[];
  /** What the node is waiting for, if it cannot make progress on its own. */
  readonly waiting: Waiting | undefined;
  /** The state of the free space on the disk that holds the log. It is `enough` on a node without a log. */
  readonly room: DiskSpace;
  /** The reason why this node should not be the leader, or undefined if it is healthy. */
  readonly ailment: UnfitReason | undefined;
  /**
   * Whether an operator has removed this node from the cluster, in which case its view of the cluster is out of date.
   */
  readonly isRemoved?: boolean;
  /** The published endpoints, keyed by tag name, such as `ep.serf` and `ep.raft`. */
  readonly endpoints: ReadonlyMap<string, Endpoint>;
}

/** A gossip member, with its Raft role and the time of this node's last contact with it. */
export interface MemberView extends Member {
  /** The member's role in the latest Raft configuration. */
  readonly raft: 'Voter' | 'Nonvoter' | 'Staging' | '';
  readonly memberId: MemberId | undefined;
  /** The time at which this node first learned of the member, in monotonic milliseconds. */
  readonly knownSince: number;
  /**
   * The time at which the last message from the member arrived, in monotonic milliseconds, or undefined if none has
   * arrived.
   */
  readonly lastHeard: number | undefined;
  /** Whether an operator has removed the member from the cluster while it is still running. `status` is then `left`. */
  readonly isRemoved?: boolean;
}

/** The reason why a node cannot make progress on its own. */
export interface Waiting {
  /**
   * What the node is waiting for. `conflict` means that another cluster has the same name, and both keep running
   * separately until an operator intervenes. `data` means that the node is receiving a snapshot or the log, and
   * `space` that a standalone etcd is full.
   */
  readonly reason: 'quorum' | 'members' | 'leader' | 'conflict' | 'shards' | 'data' | 'space';
  /** The nodes that this node is waiting for, as far as they are known. */
  readonly nodes: readonly NodeId[];
  /** The time at which the wait started, in monotonic milliseconds. */
  readonly since: number;
  /** A one-sentence description of what the operator can do. */
  readonly advice: string;
  /** The part of the advice that says which voters to start, if the quorum is lost. */
  readonly remedy?: string | undefined;
}

/** Another cluster with the same name, which keeps running beside this one. */
export interface IgnoredCluster {
  readonly clusterId: ClusterId;
  /** The gossip address of one of its nodes, as `host:port`. */
  readonly address: string;
}
