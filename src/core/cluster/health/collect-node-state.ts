/** Collects from the node's components the input from which `node-state.ts` derives its state. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { applicationState, TAG_ATTACHMENT, TAG_HEALTH } from '../../../model/gossip/tags.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterCreation } from '../identity/cluster-creation.ts';
import type { ClusterIdentity } from '../identity/cluster-identity.ts';
import type { Outsiders } from '../identity/outsiders.ts';
import type { Peers } from '../peers/peers.ts';
import type { Features } from '../replica/features.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardHolds } from '../shards/shard-holds.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { ClusterTiming } from '../timing/cluster-timing.ts';
import type { ClusterSize } from '../voters/cluster-size.ts';
import type { GracefulLeave } from '../voters/graceful-leave.ts';
import type { Pauses } from '../voters/pauses.ts';
import type { NodeStateTracker } from './node-state-tracker.ts';
import type { NodeStateInput } from './node-state.ts';

interface NodeStateContext extends Pick<BaseContext, 'config'> {
  readonly clusterCreation: Pick<ClusterCreation, 'expect' | 'initialNodes' | 'mayCreate'>;
  readonly clusterIdentity: Pick<ClusterIdentity, 'awaited' | 'conflict'>;
  readonly gracefulLeave: Pick<GracefulLeave, 'isDraining' | 'phase'>;
  readonly locations: NodeStateInput['locations'];
  readonly nodeState: Pick<NodeStateTracker, 'hasSeenLeader' | 'leader' | 'leaderChangedAt' | 'stateSince'>;
  readonly outsiders: Pick<Outsiders, 'describe'>;
  readonly ownMember: {
    readonly supersededBy: ClusterId | undefined;
    readonly size: Pick<ClusterSize, 'votersMin'>;
    readonly features: Pick<Features, 'requiredUpgrade'>;
    readonly pauses: Pick<Pauses, 'active'>;
    readonly replica: Pick<
      Replica,
      | 'catchUp'
      | 'clusterId'
      | 'configuration'
      | 'isInGroup'
      | 'isLeader'
      | 'isShortOfDiskSpace'
      | 'raft'
      | 'sharedLog'
      | 'state'
    >;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'boot' | 'sharding'>;
    readonly timing: Pick<ClusterTiming, 'current'>;
  };
  readonly peers: Pick<Peers, 'alive' | 'isResponsive' | 'refusals' | 'tags' | 'unreached'>;
  readonly shardHolds: Pick<ShardHolds, 'own'>;
}

export function buildNodeStateInput(
  {
    config,
    ownMember,
    nodeState,
    gracefulLeave,
    clusterIdentity,
    clusterCreation,
    locations,
    outsiders,
    peers,
    shardHolds,
  }: NodeStateContext,
  { isStarted, holdsLease }: Pick<NodeStateInput, 'isStarted' | 'holdsLease'>,
  now: MonotonicMs,
): NodeStateInput {
  const { self, replica, shardingDriver } = ownMember;
  const { sharding } = shardingDriver;
  const { sharedLog } = replica;
  // This object is created in every turn. Avoid spread syntax, which in a literal of this size would account for a
  // fifth of the node's CPU time.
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
    isLeader: replica.isLeader && ownMember.supersededBy === undefined,
    isInGroup: replica.isInGroup(self),
    configuration: replica.configuration,
    hasMap: sharding.activeMap() !== undefined,
    isMapPending: sharding.isResharding(now),
    isInMap: sharding.ownedCount > 0,
    // A node that joins during a pause is assigned shards only after the pause ends, so it does not wait for them.
    ownsShards:
      config.ownsShards &&
      !isAssignedNoShards(config.nodeId, shardingDriver) &&
      (sharding.ownedCount > 0 || ownMember.pauses.active(now).length === 0),
    isApplicationDown: applicationState((name) => peers.tags.get(name)) !== undefined,
    isApplicationAbsent: peers.tags.has(TAG_ATTACHMENT),
    awaitsEndpoint: peers.tags.get(TAG_ATTACHMENT) === 'starting',
    hold: shardHolds.own,
    aliveOthers: () => peers.alive().filter((peer) => peer.member !== self),
    isResponsive: (node) => peers.isResponsive(node),
    isExcluded: replica.state.isExcluded(self),
    requiredVersion: ownMember.features.requiredUpgrade(now),
    etcd: config.etcd && {
      where: config.etcd.where,
      isReachable: sharedLog?.isReachable === true,
      failure: sharedLog?.failure ?? '',
      refusal: sharedLog?.refusal,
      spaceProblem: sharedLog?.spaceProblem,
    },
    catchUp: replica.isShortOfDiskSpace ? undefined : replica.catchUp.progress(now),
    conflict: clusterIdentity.conflict,
    dataDir: config.dataDir,
    locations,
    mayHaveShrunk: !nodeState.hasSeenLeader && ownMember.size.votersMin < replica.configuration.voters.length,
    leaderLostAt: nodeState.leaderChangedAt,
    electionMs: ownMember.timing.current.electionMs,
    syncMs: replica.raft?.latestSyncMs,
    stateSince: nodeState.stateSince,
    startedAt: config.startedAt,
    expect: clusterCreation.expect,
    isZeroconf: config.creation.isZeroconf,
    initialNodes: clusterCreation.initialNodes,
    mayCreate: clusterCreation.mayCreate,
    awaited: clusterIdentity.awaited,
    unreached: () => peers.unreached(),
    refusals: () => peers.refusals(),
    healthTag: () => peers.tags.get(TAG_HEALTH),
    outsiders: () => outsiders.describe(),
  };
}

/**
 * Returns true if an operator has excluded this node, or if the active map lists this node's current boot ID without
 * assigning it any shards.
 */
function isAssignedNoShards(self: NodeId, { sharding, boot }: Pick<ShardingDriver, 'boot' | 'sharding'>): boolean {
  if (sharding.ownedCount > 0) return false;
  if (sharding.settings.excluded.includes(self)) return true;
  return sharding.activeMap()?.owners.some((owner) => owner.node === self && owner.boot === boot) === true;
}
