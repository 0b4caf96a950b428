/**
 * Carries out the decisions that {@link ClusterIdentity} makes to create, join or abandon a cluster. Each operation
 * completes only after it has been recorded on disk.
 */
import { assert, present, unreachable } from '../../../base/assert.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { EtcdLogConfig } from '../../etcd-backend/config.ts';
import { EtcdLog } from '../../etcd-backend/etcd-backend.ts';
import type { AbandonedCluster } from '../../../model/cluster/abandoned-cluster.ts';
import { formatEndpoint, parseEndpoint } from '../../../model/endpoint.ts';
import { type ClusterId, type MemberId, nodeIdOf } from '../../../model/ids.ts';
import { DEFAULT_SHARD_HASH } from '../../../model/shards/shard-hash.ts';
import type { RecoveredLog } from '../../../model/cluster/log.ts';
import { EMPTY_RECOVERED_LOG } from '../../../model/cluster/log.ts';
import { TAG_EP_SERF } from '../../../model/gossip/tags.ts';
import type { Yielded } from '../../../model/cluster/yielded-cluster.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { PeerResponse } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import { type StandaloneEtcdConfig, ownTiming } from '../config.ts';
import { outlineOf } from '../../../model/cluster/log.ts';
import { notify, warn } from '../effects.ts';
import { OwnMember, type OwnMemberContext } from '../own-member.ts';
import type { ClusterEffect } from '../messages.ts';
import type { NodeLocations } from '../peers/node-locations.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { ConsensusEffect } from '../replica/consensus.ts';
import type { NewCluster } from '../replica/replicated-state.ts';
import { isPlausibleTime } from '../replica/token-floor.ts';
import { TokenLift, type TokenLiftContext } from '../replica/token-lift.ts';
import type { GracefulLeave } from '../voters/graceful-leave.ts';
import { logOfNewCluster, mintBoot, mintClusterId } from './cluster-creation.ts';
import { type ClusterIdentity, isOnlyVoter } from './cluster-identity.ts';
import { conflictAdvice } from './conflict-advice.ts';
import type { StartCheck } from './start-check.ts';

/** The sequence number of the batch that holds a new cluster's first entries. Raft numbers its own batches from 1. */
const CREATION_BATCH = 0;
const HAS_LEFT = 'this node has left that cluster';

type ClusterJoinContext = Pick<BaseContext, 'recovered' | 'router'> &
  Omit<OwnMemberContext & TokenLiftContext, 'ownMember'> & {
    readonly clusterIdentity: Pick<
      ClusterIdentity,
      | 'bind'
      | 'clusterId'
      | 'evaluate'
      | 'evaluateSoon'
      | 'follow'
      | 'forget'
      | 'isBound'
      | 'onAbandoned'
      | 'onClaim'
      | 'onReset'
      | 'setYielded'
    >;
    readonly gracefulLeave: Pick<GracefulLeave, 'onNewOwnMember' | 'phase'>;
    readonly locations: NodeLocations;
    readonly peers: Pick<Peers, 'endpoints' | 'onDiscovered' | 'peer'>;
    readonly startCheck: Pick<StartCheck, 'isWaiting'>;
    ownMember: OwnMember;
  };

export class ClusterJoin {
  /** The creation time in the last creation record that this process has written, if it has written one. */
  createdMs: number | undefined;
  readonly #context: ClusterJoinContext;
  readonly #tokenLift: TokenLift;
  /** The cluster whose ID is being written to disk. `log` is set if this node is creating the cluster. */
  #pending: { readonly clusterId: ClusterId; readonly log: RecoveredLog | undefined } | undefined;
  #isResetting = false;
  #remembered: ClusterId | undefined;
  /** The record to store for the cluster that is being abandoned. It is set only if this node was the only voter. */
  #abandoned: AbandonedCluster | undefined;

  constructor(context: ClusterJoinContext) {
    this.#context = context;
    this.#tokenLift = new TokenLift(context);
  }

  /**
   * Whether the node may make decisions about its cluster. It is false while the node is stopping or waiting for the
   * start check. It is also false with a standalone etcd, where the log in etcd determines the cluster.
   */
  get mayDecide(): boolean {
    const { config, gracefulLeave, startCheck } = this.#context;
    return gracefulLeave.phase === undefined && config.etcd === undefined && !startCheck.isWaiting;
  }

  /** Whether this node is writing a new cluster to disk. */
  get isCreating(): boolean {
    return this.#pending?.log !== undefined;
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#pending !== undefined || this.#isResetting) return;
    this.#tokenLift.evaluate(now, effects);
    const { config, clusterIdentity, locations, ownMember, router } = this.#context;
    const { voters, learners } = ownMember.replica.configuration;
    // A node that has always been alone has no cluster to wait for once its data is gone.
    if (voters.length + learners.length > 1) this.#remember(clusterIdentity.clusterId, effects);
    const step = clusterIdentity.evaluate(now);
    if (step === undefined) return;
    switch (step.kind) {
      case 'create':
        this.#create(now, effects);
        return;
      case 'follow':
        clusterIdentity.follow(step.clusterId);
        this.#remember(step.clusterId, effects);
        ownMember.setClusterId(step.clusterId, now, effects);
        return;
      case 'forget':
        clusterIdentity.forget();
        this.#replaceOwnMember(ownMember.self, now, effects);
        return;
      case 'requestClaim':
        this.#requestClaim(step.member, now, effects);
        return;
      case 'yield':
      case 'resume':
        this.#yieldTo(step.kind === 'yield' ? step.yielded : undefined, now, effects);
        return;
      case 'abandon':
        if (step.hasHigherTokens === true) warn(higherTokensText(step.into), effects);
        this.#abandon(step.into, now, effects);
        return;
      case 'queryFormer':
        router.send(step.member, { kind: 'request', id: 0, subject: 'hasAbandoned' }, effects);
        return;
      case 'conflict': {
        const ours = present(ownMember.replica.clusterId, 'a node in a cluster conflict must belong to a cluster');
        const { theirs, node, survivor } = step.conflict;
        const advice = conflictAdvice(step.conflict, { ours, dataDir: config.dataDir, locations });
        notify({ kind: 'clusterConflict', ours, theirs, node, goesOn: survivor, advice }, effects);
        return;
      }
      default:
        unreachable(step);
    }
  }

  /** Saves the cluster's ID, so that the node waits for it instead of creating another after `recover rejoin`. */
  #remember(clusterId: ClusterId | undefined, effects: ClusterEffect[]): void {
    const { kind, followed } = this.#context.config;
    if (kind !== 'voter' || clusterId === undefined || clusterId === (this.#remembered ?? followed)) return;
    this.#remembered = clusterId;
    effects.push({ kind: 'rememberCluster', clusterId });
  }

  onResponse(from: MemberId, response: PeerResponse, now: MonotonicMs): void {
    const { clusterIdentity, peers } = this.#context;
    // Accept claims only from known gossip members with this cluster name.
    const isKnown = peers.peer(nodeIdOf(from))?.member === from;
    if (response.kind === 'abandoned') clusterIdentity.onAbandoned(from, response, now);
    else if (response.kind === 'claim' && isKnown) clusterIdentity.onClaim(response.claim, now);
  }

  /** Sends this cluster's claim and requests the other cluster's. */
  #requestClaim(member: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { router, ownMember } = this.#context;
    const claim = ownMember.claim(now);
    if (claim === undefined) return;
    router.send(member, { kind: 'response', id: 0, response: { kind: 'claim', claim } }, effects);
    router.send(member, { kind: 'request', id: 0, subject: 'claim' }, effects);
  }

  /**
   * Stops this cluster, so that it does not grant leases, move shards or accept writes. Clients see no leader, and get
   * only stale reads. If `yielded` is undefined, the cluster resumes instead.
   */
  #yieldTo(yielded: Yielded | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { clusterIdentity, ownMember } = this.#context;
    const { replica, shardingDriver } = ownMember;
    clusterIdentity.setYielded(yielded, now);
    replica.yieldsTo = yielded?.to;
    shardingDriver.step({ kind: 'suspended', active: yielded !== undefined }, now, effects);
    effects.push({ kind: 'rememberYielded', yielded });
    ownMember.setClusterId(replica.clusterId, now, effects);
  }

  #abandon(into: ClusterId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver, self } = this.#context.ownMember;
    const ours = present(replica.clusterId, 'an abandoned cluster must have an id');
    // Stop all writes to the old log, because its files are about to be moved.
    shardingDriver.step({ kind: 'stopping', isReplaced: true }, now, effects);
    replica.shutDownRaft('this node is abandoning its cluster', now, effects);
    notify({ kind: 'clusterDissolved', ours, into }, effects);
    this.#abandoned = isOnlyVoter(replica.configuration, self) ? { clusterId: ours, member: self } : undefined;
    this.startOver(effects);
  }

  /** Quarantines the node's data. Once that is done, the node continues as a new member without a cluster. */
  startOver(effects: ClusterEffect[]): void {
    this.#isResetting = true;
    effects.push({ kind: 'resetLog', abandoned: this.#abandoned });
  }

  /**
   * Binds this node to the cluster of a leader that has added it and is sending it Raft messages. Returns false if this
   * node cannot become a member of that cluster.
   */
  bind(clusterId: ClusterId, leader: Peer | undefined, effects: ClusterEffect[]): boolean {
    const { config, clusterIdentity } = this.#context;
    const mayBind =
      this.mayDecide &&
      config.kind === 'voter' &&
      !clusterIdentity.isBound &&
      !this.#isResetting &&
      (clusterIdentity.clusterId ?? clusterId) === clusterId &&
      // The first message from a new cluster's creator may arrive before its cluster ID tag.
      leader !== undefined &&
      (leader.clusterId ?? clusterId) === clusterId;
    if (!mayBind) return false;
    if (this.#pending !== undefined) return true;
    this.#pending = { clusterId, log: undefined };
    effects.push({ kind: 'identify', clusterId });
    return true;
  }

  onIdentified(clusterId: ClusterId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const pending = present(this.#pending, 'a cluster id must not be persisted unless a write was requested');
    assert(pending.clusterId === clusterId, 'the persisted cluster id must match the requested one');
    this.#context.clusterIdentity.bind(clusterId);
    if (pending.log === undefined) {
      this.#pending = undefined;
      this.#open(clusterId, EMPTY_RECOVERED_LOG, now, effects);
      notify({ kind: 'clusterJoined', clusterId }, effects);
      return;
    }
    const { hardState, entries } = pending.log;
    effects.push({
      kind: 'persist',
      batch: { batchSeq: CREATION_BATCH, underTerm: hardState.term, hardState, entries },
    });
  }

  /**
   * Returns true if the batch held the first entries of a new cluster, in which case Raft did not request the write.
   */
  onPersisted(batchSeq: number, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const pending = this.#pending;
    if (batchSeq !== CREATION_BATCH || pending?.log === undefined) return false;
    this.#pending = undefined;
    notify({ kind: 'clusterFounded', clusterId: pending.clusterId }, effects);
    this.#context.ownMember.hash.onCreated(effects);
    this.#open(pending.clusterId, pending.log, now, effects);
    return true;
  }

  /** Called when the old data has been quarantined. `self` is the new member ID. */
  onLogReset(self: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#isResetting = false;
    this.#context.clusterIdentity.onReset(this.#abandoned);
    this.#abandoned = undefined;
    this.#replaceOwnMember(self, now, effects);
  }

  #replaceOwnMember(self: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const context = this.#context;
    context.ownMember.kv.end(HAS_LEFT, now, effects);
    context.ownMember.watches.end(HAS_LEFT, effects);
    context.ownMember.replica.snapshots.end(effects);
    context.ownMember = new OwnMember(context, self, mintBoot(context.random), now);
    context.livenessWatch.refreshSoon();
    context.gracefulLeave.onNewOwnMember(now, effects);
    context.ownMember.setClusterId(undefined, now, effects);
    context.clusterIdentity.evaluateSoon(now);
  }

  /** Opens the log that the node starts with, which is either its own or the one in a standalone etcd. */
  openInitialLog(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, ownMember, recovered } = this.#context;
    const silentMs = now - (config.lockedAt ?? config.startedAt);
    if (config.etcd === undefined) ownMember.replica.open(ownMember.self, recovered, now, effects, silentMs);
    else if (config.kind !== 'non-member') this.#openShared(config.etcd, now, effects);
    this.#context.recovered = outlineOf(recovered);
  }

  /**
   * Opens the log in a standalone etcd, which also determines the cluster. No part of it is stored on the local disk.
   */
  #openShared(etcd: StandaloneEtcdConfig, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, peers, random, ownMember } = this.#context;
    const { self, replica } = ownMember;
    const newCluster = (): ReturnType<EtcdLogConfig['newCluster']> =>
      this.#findClockProblem(now) ?? {
        clusterId: mintClusterId(random),
        command: encodeCommand({ kind: 'create', ...this.#creationRecord(now) }),
      };
    const mayLead = (): boolean => config.kind === 'voter' && !replica.state.isExcluded(self);
    const onFound = (address: string, at: MonotonicMs): void => {
      const endpoint = parseEndpoint(address);
      if (endpoint !== undefined) peers.onDiscovered({ gossip: [endpoint], searched: false }, at);
    };
    const ownAddress: EtcdLogConfig['ownAddress'] = {
      address: () => formatEndpoint(peers.endpoints.get(TAG_EP_SERF) ?? config.serf.swim.advertise),
      onOther: onFound,
      onLeader: onFound,
    };
    const logConfig = { ...etcd, clockDrift: config.sharding.clockDrift, ownAddress, mayLead, newCluster };
    replica.openShared(self, new EtcdLog(logConfig, self, random), now, effects);
  }

  /** Called when the shared log has identified the cluster. */
  onClusterIdentified(
    { clusterId, isCreator }: Extract<ConsensusEffect, { kind: 'belongs' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    this.#context.clusterIdentity.follow(clusterId);
    this.#context.ownMember.setClusterId(clusterId, now, effects);
    notify({ kind: isCreator ? 'clusterFounded' : 'clusterJoined', clusterId }, effects);
    if (isCreator) this.#context.ownMember.hash.onCreated(effects);
  }

  #creationRecord(now: MonotonicMs): NewCluster {
    const { config } = this.#context;
    const { clusterName, sharding, shardHash = DEFAULT_SHARD_HASH } = config;
    const createdMs = Math.round(this.#context.wallMs(now));
    this.createdMs = createdMs;
    const { raisesTokens } = config.creation;
    return {
      clusterName,
      createdMs,
      shardCount: sharding.shardCount,
      shardHash,
      raisesTokens,
      timing: ownTiming(config),
    };
  }

  /** Returns the reason to stop, if the tokens of a cluster that this node creates could be lower than earlier ones. */
  #findClockProblem(now: MonotonicMs): string | undefined {
    const { config } = this.#context;
    if (config.creation.raisesTokens !== true || isPlausibleTime(this.#context.wallMs(now))) return undefined;
    return (
      "a new cluster derives its fencing tokens from the current time, but this machine's clock is wrong: set the " +
      'clock and start again, or pass --raise-tokens=false to start the tokens at 1'
    );
  }

  #create(now: MonotonicMs, effects: ClusterEffect[]): void {
    const reason = this.#findClockProblem(now);
    if (reason !== undefined) return void effects.push({ kind: 'stop', reason, exitCode: 78 });
    const log = logOfNewCluster(this.#context.ownMember.self, this.#creationRecord(now));
    const clusterId = mintClusterId(this.#context.random);
    this.#pending = { clusterId, log };
    effects.push({ kind: 'identify', clusterId });
  }

  #open(clusterId: ClusterId, log: RecoveredLog, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember } = this.#context;
    ownMember.setClusterId(clusterId, now, effects);
    ownMember.replica.open(ownMember.self, log, now, effects);
  }
}

function higherTokensText(winner: ClusterId): string {
  return (
    `this node has issued higher fencing tokens than cluster ${winner}, which has not raised its own in time. If a ` +
    "database has seen them and now rejects that cluster's writes, upgrade all nodes and force-create a new cluster from it"
  );
}
