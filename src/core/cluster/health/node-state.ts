/**
 * Derives the state and role that a node reports, as pure functions of the other components' state in the current turn.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/cluster/log.ts';
import type { MergeStatus } from '../../../model/cluster/merge-status.ts';
import type { NodeKind, NodeRole, NodeState } from '../../../model/node/node-state.ts';
import type { Conflict } from '../identity/cluster-identity.ts';
import type { OutsiderWait } from '../identity/outsiders.ts';
import type { NodeLocations } from '../peers/node-locations.ts';
import type { CatchUpProgress } from '../replica/catch-up.ts';
import type { LeavePhase } from '../voters/leave-steps.ts';

/** This node's view of the standalone etcd that stores the log. */
export interface EtcdStatus {
  /** The etcd endpoints, formatted for messages. */
  readonly where: string;
  readonly isReachable: boolean;
  /** The last error, or an empty string if there was none. */
  readonly failure: string;
  /** Set while etcd is full. */
  readonly spaceProblem?: string | undefined;
  /** The reason why etcd rejects this node's requests, or undefined if it accepts them. */
  readonly refusal: string | undefined;
}

export interface NodeStateInput {
  readonly now: MonotonicMs;
  readonly self: MemberId;
  readonly kind: NodeKind;
  /** Whether the node has opened its log, if it started with one. */
  readonly isStarted: boolean;
  /** The phase of the graceful stop, or undefined if the node is not stopping. */
  readonly leavePhase: LeavePhase | undefined;
  readonly isDraining: boolean;
  readonly clusterId: ClusterId | undefined;
  readonly leader: NodeId | undefined;
  readonly isLeader: boolean;
  readonly isInGroup: boolean;
  readonly configuration: Configuration;
  readonly hasMap: boolean;
  readonly isMapPending: boolean;
  readonly isInMap: boolean;
  /**
   * False if the node should not own any shards, because it was started with `--no-shards`, the shard settings exclude
   * it, or there are more nodes than shards.
   */
  readonly ownsShards: boolean;
  readonly holdsLease: boolean;
  /** Whether the application that runs with this node is failing its health check. */
  readonly isApplicationDown: boolean;
  /** Whether this node takes no shards because no application is attached to it. */
  readonly isApplicationAbsent?: boolean;
  /** Whether this node takes no shards because the application that embeds it has not published an endpoint. */
  readonly awaitsEndpoint?: boolean;
  /**
   * Set if the leader has announced that it is temporarily withholding shards from this node after repeated failures.
   */
  readonly hold: ShardHold | undefined;
  /** Returns all other live nodes with this cluster name. */
  readonly aliveOthers: () => readonly {
    readonly node: NodeId;
    readonly member: MemberId;
    readonly kind?: NodeKind;
    readonly merge?: MergeStatus;
    readonly clusterId: ClusterId | undefined;
  }[];
  /** Returns true if the node is alive and gossip does not suspect it. */
  readonly isResponsive: (node: NodeId) => boolean;
  /** Whether an operator has removed this member. */
  readonly isExcluded: boolean;
  /**
   * The funknode version that this node needs in order to read its cluster's log, or undefined if it is not known to
   * need a newer one.
   */
  readonly requiredVersion: string | undefined;
  /** Set while the node is behind and is receiving what it lacks. */
  readonly catchUp?: CatchUpProgress | undefined;
  readonly etcd: EtcdStatus | undefined;
  readonly conflict: Conflict | undefined;
  /** The data directory, for use in messages, or undefined if the node keeps its data in memory. */
  readonly dataDir: string | undefined;
  readonly locations: Pick<NodeLocations, 'awaitedBy' | 'describe' | 'hostNameOf' | 'management'>;
  /** Whether this node has not seen a leader since it started, and the cluster may have shrunk while it was down. */
  readonly mayHaveShrunk?: boolean;
  readonly leaderLostAt: MonotonicMs;
  /** The cluster's election timeout. */
  readonly electionMs?: number;
  /** How long the latest sync of this node's log took, or has taken so far. */
  readonly syncMs?: number | undefined;
  readonly startedAt: MonotonicMs;
  readonly stateSince: MonotonicMs;
  /** The number of new nodes that must find each other, or 0 if the options do not specify it. */
  readonly expect: number;
  readonly isZeroconf?: boolean;
  /** The nodes in `--initial-cluster`, or an empty list if it is not set. */
  readonly initialNodes: readonly NodeId[];
  /** Whether the options allow this node to create a cluster. */
  readonly mayCreate: boolean;
  /**
   * The cluster that this node followed before it restarted. It is set only until a node from that cluster is found.
   */
  readonly awaited: ClusterId | undefined;
  /** Returns each `--join` name that has not responded, with the reason. */
  readonly unreached: () => readonly string[];
  /** Returns each address that responded but refused to gossip with this node, with the reason. */
  readonly refusals: () => readonly string[];
  /** Returns the node's own `fn.health` tag. */
  readonly healthTag?: () => string | undefined;
  /** Describes the discovered nodes that this node cannot join, if there are any. */
  readonly outsiders?: () => OutsiderWait | undefined;
}

export function deriveNodeState(input: NodeStateInput): NodeState {
  if (input.leavePhase !== undefined) return input.leavePhase === 'draining' ? 'Draining' : 'Stopping';
  if (!input.isStarted) return 'Starting';
  if (input.isDraining) return 'Draining';
  if (input.kind === 'non-member') {
    return input.aliveOthers().some((other) => other.clusterId !== undefined) ? 'Operational' : 'Joining';
  }
  if (input.clusterId === undefined) return 'Joining';
  // This cluster has yielded to another one, so none of its nodes may serve shards.
  if (input.conflict?.survivor === 'theirs') return 'Voting';
  if (input.leader === undefined) return input.hasMap || input.configuration.voters.length > 0 ? 'Voting' : 'Joining';
  if (!input.hasMap || input.isMapPending) return 'Resharding';
  if (!input.ownsShards) return 'Operational';
  if (!input.isInMap) return 'Joining';
  // Without a lease, there is no recent confirmation that the known leader is still the leader.
  return input.holdsLease ? 'Operational' : 'Voting';
}

export function deriveNodeRole(input: NodeStateInput): NodeRole {
  if (input.kind === 'non-member') return 'NonMember';
  if (input.isLeader) return 'Leader';
  const { voters, votersOutgoing } = input.configuration;
  if (input.isInGroup && (voters.includes(input.self) || votersOutgoing.includes(input.self))) return 'Follower';
  return input.clusterId === undefined ? 'Unknown' : 'NonVoter';
}

export interface ShardHold {
  /** The number of recent failures. */
  readonly deaths: number;
  readonly until: MonotonicMs;
}
