/** The state and the role that a node reports, as pure functions of what the other parts know in this turn. */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/log.ts';
import type { NodeKind, NodeRole, NodeState } from '../../../model/node-state.ts';
import { TAG_APPLICATION } from '../../../model/tags.ts';
import type { ClusterContext } from '../context.ts';
import type { Conflict } from '../identity/cluster-identity.ts';
import type { ShardHold } from '../shards/shard-holds.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { LeavePhase } from '../voters/leave-steps.ts';

/** A standalone etcd that keeps the log, as this node finds it. */
export interface EtcdStatus {
  /** Its endpoints, for people. */
  readonly where: string;
  readonly isReachable: boolean;
  /** The last error; empty if none. */
  readonly failure: string;
  /** Why etcd refuses the requests of this node; undefined while it does not. */
  readonly refusal: string | undefined;
}

export interface NodeStateInput {
  readonly now: MonotonicMs;
  readonly self: MemberId;
  readonly kind: NodeKind;
  /** The node has opened its log, if it came with one. */
  readonly isStarted: boolean;
  /** Undefined while the node is not stopping. */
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
  /** False if the node is to own none: started with `--no-shards`, excluded by the shard settings, or one node more than there are shards. */
  readonly ownsShards: boolean;
  readonly holdsLease: boolean;
  /** The application beside this node fails its check. */
  readonly isApplicationDown: boolean;
  /** The leader gives this node no shards for a while, since it failed repeatedly; undefined if the leader has not said so. */
  readonly hold: ShardHold | undefined;
  /** All other nodes of this cluster's name that are alive. */
  readonly aliveOthers: () => readonly {
    readonly node: NodeId;
    readonly member: MemberId;
    readonly kind?: NodeKind;
    readonly clusterId: ClusterId | undefined;
  }[];
  /** The node is alive, and gossip does not suspect otherwise. */
  readonly answers: (node: NodeId) => boolean;
  /** An operator removed this member. */
  readonly isExcluded: boolean;
  /** The version that this node needs to read the log of its cluster; undefined if it has that, as far as it knows. */
  readonly lackingVersion: string | undefined;
  readonly etcd: EtcdStatus | undefined;
  readonly conflict: Conflict | undefined;
  /** For people; undefined when the node keeps its data in memory. */
  readonly dataDir: string | undefined;
  readonly leaderLostAt: MonotonicMs;
  readonly startedAt: MonotonicMs;
  readonly stateSince: MonotonicMs;
  /** `--bootstrap-expect`; 0 when it was not given. */
  readonly expect: number;
  /** `--initial-cluster`; empty when it was not given. */
  readonly founders: readonly NodeId[];
  /** Options let this node create a cluster. */
  readonly mayCreate: boolean;
  /** The cluster that this node followed before it was restarted, while none of its nodes is found. */
  readonly awaited: ClusterId | undefined;
  /** Each name of `--join` that has not answered, with the reason. */
  readonly unreached: () => readonly string[];
  /** Each address that answered and refused to gossip with this node, with the reason. */
  readonly refusals: () => readonly string[];
}

export function inputOf(
  { config, ownMember, nodeState, gracefulLeave, clusterIdentity, clusterCreation, peers, shardHolds }: ClusterContext,
  { isStarted, holdsLease }: Pick<NodeStateInput, 'isStarted' | 'holdsLease'>,
  now: MonotonicMs,
): NodeStateInput {
  const { self, replica, shardingDriver } = ownMember;
  const { sharding } = shardingDriver;
  const { sharedLog } = replica;
  // Made in every turn. With a spread in a literal of this size, it alone takes a fifth of the node's processor time.
  return {
    isStarted,
    holdsLease,
    now,
    self,
    kind: config.kind,
    leavePhase: gracefulLeave.phase,
    isDraining: gracefulLeave.isDraining,
    clusterId: replica.clusterId,
    leader: nodeState.leader,
    isLeader: replica.isLeader,
    isInGroup: replica.isInGroup(self),
    configuration: replica.configuration,
    hasMap: sharding.activeMap() !== undefined,
    isMapPending: sharding.pendingVersion !== undefined,
    isInMap: sharding.ownedCount > 0,
    // A newcomer during a pause gets its shards afterwards, and does not wait for them.
    ownsShards:
      config.ownsShards && !isLeftEmpty(config.nodeId, shardingDriver) && ownMember.pauses.active(now).length === 0,
    isApplicationDown: peers.tags.has(TAG_APPLICATION),
    hold: shardHolds.own,
    aliveOthers: () => peers.alive().filter((peer) => peer.member !== self),
    answers: (node) => peers.answers(node),
    isExcluded: replica.state.isExcluded(self),
    lackingVersion: ownMember.features.lacking(now),
    etcd: config.etcd && {
      where: config.etcd.where,
      isReachable: sharedLog?.isReachable === true,
      failure: sharedLog?.failure ?? '',
      refusal: sharedLog?.refusal,
    },
    conflict: clusterIdentity.conflict,
    dataDir: config.dataDir,
    leaderLostAt: nodeState.leaderChangedAt,
    stateSince: nodeState.stateSince,
    startedAt: config.startedAt,
    expect: clusterCreation.expect,
    founders: clusterCreation.founders,
    mayCreate: clusterCreation.mayCreate,
    awaited: clusterIdentity.awaited,
    unreached: () => peers.unreached(),
    refusals: () => peers.refusals(),
  };
}

/** Operators exclude this node, or the active map names this process and has no shard for it. */
function isLeftEmpty(self: NodeId, { sharding, boot }: ShardingDriver): boolean {
  if (sharding.ownedCount > 0) return false;
  if (sharding.settings.excluded.includes(self)) return true;
  return sharding.activeMap()?.owners.some((owner) => owner.node === self && owner.boot === boot) === true;
}

export function stateOf(input: NodeStateInput): NodeState {
  if (input.leavePhase !== undefined) return input.leavePhase === 'draining' ? 'Draining' : 'Stopping';
  if (!input.isStarted) return 'Starting';
  if (input.isDraining) return 'Draining';
  if (input.kind === 'non-member') {
    return input.aliveOthers().some((other) => other.clusterId !== undefined) ? 'Operational' : 'Joining';
  }
  if (input.clusterId === undefined) return 'Joining';
  // This cluster has yielded to another one: no node of it may serve.
  if (input.conflict?.goesOn === 'theirs') return 'Voting';
  if (input.leader === undefined) return input.hasMap || input.configuration.voters.length > 0 ? 'Voting' : 'Joining';
  if (!input.hasMap || input.isMapPending) return 'Resharding';
  if (!input.ownsShards) return 'Operational';
  if (!input.isInMap) return 'Joining';
  // Without a lease nobody has confirmed lately that the known leader still leads.
  return input.holdsLease ? 'Operational' : 'Voting';
}

export function roleOf(input: NodeStateInput): NodeRole {
  if (input.kind === 'non-member') return 'NonMember';
  if (input.isLeader) return 'Leader';
  const { voters, votersOutgoing } = input.configuration;
  if (input.isInGroup && (voters.includes(input.self) || votersOutgoing.includes(input.self))) return 'Follower';
  return input.clusterId === undefined ? 'Unknown' : 'NonVoter';
}
