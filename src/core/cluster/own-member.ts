/**
 * Represents this node as a member of one cluster, including its copy of the log, its shards, and the components that
 * run while it is the leader. The whole object is replaced when the node leaves the cluster, because it can rejoin only
 * as a different member.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { ClusterClaim } from '../../model/cluster/cluster-claim.ts';
import { type Boot, type ClusterId, dataIdOf, type LogIndex, type MemberId, type RequestId } from '../../model/ids.ts';
import type { BacklogChange } from '../../model/cluster/link-backlog.ts';
import type { Entry } from '../../model/cluster/log.ts';
import {
  TAG_CLUSTER_ID,
  TAG_DATA_ID,
  TAG_FEATURES,
  TAG_CAPACITY,
  TAG_MIN_VOTERS,
  TAG_REMOVED,
  TAG_YIELDS,
} from '../../model/gossip/tags.ts';
import { REJOIN_ADVICE } from '../../model/text/recovery-advice.ts';
import type { RaftEvent, RaftOutcome } from '../raft/messages.ts';
import { Sharding } from '../sharding/sharding.ts';
import { nextEpoch } from '../sharding/sharding.ts';
import type { BaseContext } from './base-context.ts';
import { warn } from './effects.ts';
import type { LivenessWatch } from './health/liveness-watch.ts';
import type { ClusterBoundary } from './identity/cluster-boundary.ts';
import type { ClusterIdentity } from './identity/cluster-identity.ts';
import { KvService, type KvServiceContext } from './kv/kv-service.ts';
import { KvWatches, type KvWatchesContext } from './kv/kv-watches.ts';
import type { ClusterEffect } from './messages.ts';
import type { Gossip } from './peers/gossip.ts';
import { Features, type FeaturesContext } from './replica/features.ts';
import { NumberRecords, type NumberRecordsContext } from './replica/number-records.ts';
import { Proposals, type ProposalsContext } from './replica/proposals.ts';
import { Replica, type ReplicaContext } from './replica/replica.ts';
import type { Applied } from './replica/replicated-state.ts';
import type { Requests } from './requests.ts';
import { LoadReports, type LoadReportsContext } from './shards/load-reports.ts';
import type { ShardHolds } from './shards/shard-holds.ts';
import { ShardingDriver, type ShardingDriverContext } from './shards/sharding-driver.ts';
import { ClusterTiming, type ClusterTimingContext } from './timing/cluster-timing.ts';
import { TimingChanges, type TimingChangesContext } from './timing/timing-changes.ts';
import { Autopilot, type AutopilotContext } from './voters/autopilot.ts';
import { ClusterSize, type ClusterSizeContext } from './voters/cluster-size.ts';
import { Pauses, type PausesContext } from './voters/pauses.ts';
import { RestartPermits, type RestartPermitsContext } from './voters/restart-permits.ts';
import { ClusterHash, type ClusterHashContext } from './shards/cluster-hash.ts';

const DATA_LOST = `this node may have lost votes and entries that it acknowledged. ${REJOIN_ADVICE}`;

export type OwnMemberContext = Pick<BaseContext, 'config' | 'hasChanged' | 'random' | 'wallMs'> &
  AutopilotContext &
  ClusterHashContext &
  ClusterSizeContext &
  ClusterTimingContext &
  FeaturesContext &
  KvServiceContext &
  KvWatchesContext &
  LoadReportsContext &
  NumberRecordsContext &
  PausesContext &
  ProposalsContext &
  ReplicaContext &
  RestartPermitsContext &
  ShardingDriverContext &
  TimingChangesContext & {
    readonly boundary: Pick<ClusterBoundary, 'own'>;
    readonly clusterIdentity: Pick<ClusterIdentity, 'supersededBy'>;
    readonly gossip: Pick<Gossip, 'changeTags' | 'onRemovals'>;
    readonly livenessWatch: Pick<LivenessWatch, 'refreshSoon'>;
    readonly requests: Pick<Requests, 'onRaftReply'>;
    readonly shardHolds: Pick<ShardHolds, 'onRoleChanged'>;
  };

export class OwnMember {
  readonly self: MemberId;
  readonly replica: Replica;
  readonly proposals: Proposals;
  readonly features: Features;
  readonly hash: ClusterHash;
  readonly records: NumberRecords;
  readonly autopilot: Autopilot;
  readonly size: ClusterSize;
  readonly permits: RestartPermits;
  readonly pauses: Pauses;
  readonly timing: ClusterTiming;
  readonly timingChanges: TimingChanges;
  readonly kv: KvService;
  readonly watches: KvWatches;
  readonly loadReports: LoadReports;
  readonly #context: OwnMemberContext;
  #shardingDriver: ShardingDriver;

  constructor(context: OwnMemberContext, self: MemberId, boot: Boot, now: MonotonicMs) {
    this.#context = context;
    this.self = self;
    this.replica = new Replica(context);
    this.proposals = new Proposals(context);
    this.hash = new ClusterHash(context);
    this.features = new Features(context);
    this.records = new NumberRecords(context);
    this.autopilot = new Autopilot(context);
    this.size = new ClusterSize(context);
    this.permits = new RestartPermits(context);
    this.pauses = new Pauses(context);
    this.timing = new ClusterTiming(context);
    this.timingChanges = new TimingChanges(context);
    this.kv = new KvService(context);
    this.watches = new KvWatches(context);
    this.loadReports = new LoadReports(context);
    this.#shardingDriver = this.#createShardingDriver(boot, now);
  }

  get shardingDriver(): ShardingDriver {
    return this.#shardingDriver;
  }

  /**
   * Set if the cluster has stopped in favor of another. Raft keeps running, so that stale reads and their authorization
   * work after a restart, but its leader is hidden from clients.
   */
  get supersededBy(): ClusterId | undefined {
    return this.#context.clusterIdentity.supersededBy;
  }

  #createShardingDriver(boot: Boot, now: MonotonicMs): ShardingDriver {
    const { config, random } = this.#context;
    const wallOffsetMs = this.#context.wallMs(0);
    const identity = { node: config.nodeId, boot, exitedBoot: config.exitedBoot, wallOffsetMs };
    return new ShardingDriver(this.#context, new Sharding(config.sharding, identity, random, now));
  }

  /**
   * Releases this node's shards and requests them again under a new boot ID, as if it had restarted, so that they are
   * reassigned with higher fencing tokens.
   */
  renewOwnership(boot: Boot, now: MonotonicMs, effects: ClusterEffect[]): void {
    const before = this.#shardingDriver;
    before.step({ kind: 'stopping', isReplaced: true }, now, effects);
    this.#shardingDriver = this.#createShardingDriver(boot, now);
    this.#shardingDriver.step(this.timing.shardingInput, now, effects);
    this.#shardingDriver.continueFrom(before, now, effects);
  }

  /** Sets or clears the node's cluster, and publishes the change in its tags. */
  setClusterId(clusterId: ClusterId | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.replica.clusterId = clusterId;
    this.#context.gossip.changeTags(this.tags(), now, effects);
  }

  /** Returns the tags that identify this member and its cluster to other nodes. */
  tags(): ReadonlyMap<string, string | undefined> {
    const { reads } = this.features;
    const { votersMin, isVotersMinProvisional } = this.#context.config;
    return new Map<string, string | undefined>([
      [TAG_DATA_ID, dataIdOf(this.self)],
      [TAG_CLUSTER_ID, this.replica.clusterId],
      [TAG_YIELDS, this.replica.yieldsTo],
      [TAG_REMOVED, this.replica.state.hasRemoved(this.self) ? 'yes' : undefined],
      [TAG_FEATURES, reads === 0 ? undefined : String(reads)],
      [TAG_MIN_VOTERS, isVotersMinProvisional === true ? undefined : votersMin?.toString()],
      [TAG_CAPACITY, this.#context.config.capacityBytes?.toString()],
    ]);
  }

  /**
   * Returns the claim that this node presents to another cluster with the same name, or undefined if the node has no
   * cluster.
   */
  claim(now: MonotonicMs): ClusterClaim | undefined {
    const { raft, clusterId, configuration, state, yieldsTo } = this.replica;
    if (clusterId === undefined) return undefined;
    const { sharding } = this.#shardingDriver;
    const map = sharding.activeMap();
    const lastIndex = Math.max(raft?.lastIndex ?? 0, state.appliedIndex);
    return {
      clusterId,
      isLed: this.replica.knownLeader(this.self, now).leader !== undefined,
      voters: configuration.voters.length,
      learners: configuration.learners.length,
      // Entries that have not been applied yet may contain keys.
      hasKeys: lastIndex > state.appliedIndex || !state.isStoreEmpty || sharding.settings.version > 0,
      contents: this.#context.boundary.own.contents,
      mapIndex: map?.version ?? 0,
      highestEpoch: map?.committedAt ?? 0,
      revision: state.isStoreEmpty ? 0 : state.kv.revision,
      // If there is no map yet, the first one will be committed after the current end of the log.
      lowestEpoch:
        map?.epochs.reduce((least, epoch) => Math.min(least, epoch), map.committedAt) ??
        nextEpoch(map, lastIndex + 1, state.epochFloor),
      replaces: state.replaces,
      yieldsTo,
    };
  }

  onPeerBacklog(peer: MemberId, change: BacklogChange, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.replica.onPeerBacklog(peer, change, now, effects);
    if (change === 'advanced') this.kv.onBacklogAdvanced(now, effects);
  }

  // Callbacks from the replica.

  onRaftEvent(event: RaftEvent, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#context.hasChanged = true;
    this.#shardingDriver.onRaftEvent(event, now, effects);
    this.#context.livenessWatch.refreshSoon();
    if (event.kind === 'becameLeader' || event.kind === 'steppedDown') {
      this.autopilot.onRoleChanged(event.kind === 'becameLeader', now, effects);
      this.permits.onRoleChanged(event.kind === 'becameLeader', now, effects);
      this.#context.shardHolds.onRoleChanged();
    } else if (event.kind === 'learnerCaughtUp') this.autopilot.evaluateSoon(now);
    else if (event.kind === 'commitStalled') warn(`this node is stepping down as leader: ${event.reason}`, effects);
    else if (event.kind === 'dataLost')
      effects.push({ kind: 'stop', reason: `${event.reason}: ${DATA_LOST}`, exitCode: 65 });
    else if (event.kind === 'configurationChanged') this.autopilot.onConfiguration(event, now, effects);
  }

  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.kv.onRaftReply(requestId, outcome, now)) return;
    this.#context.hasChanged = true;
    if (this.features.onRaftReply(requestId, outcome)) return;
    if (this.proposals.onRaftReply(requestId, outcome, now, effects)) return;
    if (this.autopilot.onRaftReply(requestId, outcome, now, effects)) return;
    this.#context.requests.onRaftReply(requestId, outcome, effects);
  }

  /** Called in the step that applied `entry`, before the next entry is applied. */
  onCommand(entry: Entry, applied: Applied, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (applied.kind !== 'kv') this.#context.hasChanged = true;
    if (applied.kind === 'created' || applied.kind === 'timing' || applied.kind === 'exclusions')
      this.timing.adopt(now, effects);
    if (applied.kind === 'shard') this.#shardingDriver.onShardCommand(entry, applied.bytes, now, effects);
    else if (applied.kind === 'kv') this.kv.onReplies(entry, applied.replies, now);
    else if (applied.kind === 'permit') this.permits.onApplied(now, effects);
    else if (applied.kind === 'exclusions' || applied.kind === 'configured')
      this.#context.gossip.onRemovals(now, effects);
  }

  /** Called when all entries in a batch have been applied, up to and including `index`. */
  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#shardingDriver.onApplied(index, now, effects);
    this.kv.onApplied(index, now);
    this.proposals.onApplied(now, effects);
  }

  /**
   * Called when a snapshot has replaced the state up to and including `index`. `shardImage` is the snapshot's sharding
   * state.
   */
  onSnapshot(index: LogIndex, shardImage: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#context.hasChanged = true;
    this.timing.adopt(now, effects);
    this.#shardingDriver.step({ kind: 'imageInstalled', index, image: shardImage }, now, effects);
    this.kv.onSnapshot(index, now);
    this.proposals.onApplied(now, effects);
    this.#context.gossip.onRemovals(now, effects);
  }
}
