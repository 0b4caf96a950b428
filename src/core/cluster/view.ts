/** Builds the view and the statistics that a node reports about itself. */
import type { MonotonicMs } from '../../base/machine.ts';
import type { LogIndex } from '../../model/ids.ts';
import { dataIdOf, NO_INDEX, NO_TERM } from '../../model/ids.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView, Waiting } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import type { ClusterContext } from './context.ts';
import type { NodeStateInput } from './health/node-state.ts';
import { deriveWaiting } from './health/waiting.ts';
import type { OwnMember } from './own-member.ts';

export function buildView(context: ClusterContext, input: NodeStateInput, now: MonotonicMs): NodeView {
  const { config, gossip, peers, nodeState, ownMember } = context;
  const { self, replica, shardingDriver, features, supersededBy } = ownMember;
  const { sharding } = shardingDriver;
  const { configuration } = replica;
  const known = replica.knownLeader(self, now);
  const hasSettings = replica.state.creation !== undefined && !context.startCheck.isReplaying;
  const { ignored, own } = context.boundary;
  return {
    id: config.nodeId,
    stamp: dataIdOf(self),
    boot: shardingDriver.boot,
    kind: config.kind,
    clusterName: config.clusterName,
    clusterId: replica.clusterId,
    clusterCreatedMs: replica.state.creation?.createdMs,
    ...(ignored.length > 0 && { ignoredClusters: ignored }),
    ...(own.status.profile?.isBesideOriginal && { isBesideOriginal: true }),
    ...(supersededBy !== undefined && { supersededBy }),
    state: nodeState.state,
    stateSince: nodeState.stateSince,
    role: nodeState.role,
    term: known.term,
    leader: shownLeader(context, now),
    members: gossip.views.list(now),
    configuration,
    minVoters: ownMember.size.replicatedVotersMin,
    shrunkFrom: ownMember.size.shrunkFrom,
    commitIndex: (replica.isInGroup(self) ? replica.raft?.commitIndex : undefined) ?? replica.state.appliedIndex,
    appliedIndex: replica.state.appliedIndex,
    shardMap: shownMap(context),
    pendingVersion: sharding.pendingVersion,
    shardSettings: hasSettings ? sharding.settings : undefined,
    holdsLease: input.holdsLease,
    restartPermit: replica.state.permit,
    pauses: context.ownMember.pauses
      .active(now)
      .map((pause) => ({ ...pause, endsAt: pause.endsAt - context.wallMs(0) })),
    timing: replica.state.creation === undefined ? undefined : ownMember.timing.view,
    features: features.states(),
    waiting: withCause(deriveWaiting(input), peers.addressLost),
    room: context.diskSpace.state,
    ailment: context.leaderHealth.problem,
    isRemoved: replica.state.hasRemoved(self),
    endpoints: peers.endpoints,
  };
}

/**
 * A node that has lost its address cannot find other nodes, so the lost address is reported as the reason that it is
 * waiting.
 */
function withCause(waiting: Waiting | undefined, addressLost: string | undefined): Waiting | undefined {
  return waiting === undefined || addressLost === undefined
    ? waiting
    : { ...waiting, advice: addressLost, remedy: undefined };
}

export function buildStats({
  serf,
  livenessWatch,
  ownMember,
}: ClusterContext): Pick<NodeStats, 'swim' | 'serf' | 'raft' | 'kv' | 'sharding' | 'liveness'> {
  const { replica, shardingDriver, kv } = ownMember;
  const { raft, configuration, state } = replica;
  return {
    swim: serf.swimStats,
    serf: serf.stats,
    raft:
      raft === undefined
        ? undefined
        : {
            ...raft.stats,
            term: raft.term ?? NO_TERM,
            isLeader: replica.isLeader && ownMember.supersededBy === undefined,
            commitIndex: raft.commitIndex ?? NO_INDEX,
            appliedIndex: state.appliedIndex,
            lastIndex: raft.lastIndex,
            snapshotIndex: replica.snapshots.index,
            voters: configuration.voters.length,
            learners: configuration.learners.length,
            messagesSent: replica.messagesSent,
            messagesReceived: replica.messagesReceived,
            messagesDropped: replica.messagesDropped,
          },
    kv: kv.stats,
    sharding: {
      ...shardingDriver.sharding.stats,
      ...shardingDriver.stateTransfer.stats,
      loadReported: ownMember.loadReports.total,
      load: shardingDriver.sharding.load(),
    },
    liveness: livenessWatch.liveness.stats,
  };
}

export function shardMapStatus(
  { replica, shardingDriver }: OwnMember,
  version: LogIndex,
): { readonly success: boolean; readonly currentIndex: number } {
  const pending = shardingDriver.sharding.pendingVersion;
  const success = replica.isLeader && pending === version;
  return { success, currentIndex: pending ?? shardingDriver.sharding.activeMap()?.version ?? 0 };
}

/** A cluster that has yielded to another does not own any shards, so clients must not be routed to its nodes. */
export function shownMap({ ownMember, startCheck }: ClusterContext): ShardMap | undefined {
  if (ownMember.supersededBy !== undefined || startCheck.isReplaying) return undefined;
  return ownMember.hash.addTo(ownMember.shardingDriver.sharding.activeMap());
}

export function shownLeader({ ownMember }: ClusterContext, now: MonotonicMs): NodeView['leader'] {
  return ownMember.supersededBy === undefined ? ownMember.replica.knownLeader(ownMember.self, now).leader : undefined;
}
