/**
 * The whole node as one pure state machine: gossip, the replicated log, shard ownership and liveness.
 *
 *   gossip (Serf over SWIM) ── members ──► cluster identity ── create, join, abandon ──► replica (Raft, or a voter's stream)
 *        ▲                                   autopilot ── one membership change at a time ──►  │ committed entries
 *        └── tags ── this node ── graceful leave     sharding driver (leases, shard map) ◄─────┘
 *
 * Invariants: a turn never calls itself; entries are applied in log order in the turn that brought them; each request gets exactly one
 * reply; no shard is served without a lease. The parts are in `context.ts`, the node's state is derived in `health/node-state.ts`.
 */
import { InvariantError, unreachable } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { type ClusterId, type LogIndex, type MemberId, memberId, type NodeId, type ShardId } from '../../model/ids.ts';
import type { AuthView } from '../../model/auth.ts';
import type { Revision } from '../../model/kv.ts';
import type { RecoveredLog } from '../../model/log.ts';
import type { NodeStats } from '../../model/node-stats.ts';
import type { NodeView } from '../../model/node-view.ts';
import type { ServingEdition } from '../../model/shard-map.ts';
import type { WatchId } from '../kv/messages.ts';
import type { RaftReadings } from '../raft/messages.ts';
import type { ClusterConfig } from './config.ts';
import { ClusterContext } from './context.ts';
import { warn } from './effects.ts';
import { inputOf, type NodeStateInput } from './health/node-state.ts';
import { isUnwritten } from './identity/cluster-creation.ts';
import type { ClusterEffect, ClusterInput, StorageInput } from './messages.ts';
import { makeStats, makeView, shardMapStatus } from './view.ts';

export { mintClusterId } from './identity/cluster-creation.ts';
export { copyOfLog, forcedState, logOfCopy, recoveredState } from './replica/recovered-state.ts';
export type { ForcedState, RecoveredState } from './replica/recovered-state.ts';
export { FLOOR_TIME_MAX_MS, FLOOR_TIME_MIN_MS, firstTimeAbove } from './replica/token-floor.ts';
export { creationIn } from './replica/replicated-state.ts';

/** While nothing but routine goes on, the parts look at each other this rarely: what the mere passing of time changes shows so much later. */
const UPDATE_PARTS_MS = 250;

export class Cluster {
  readonly #context: ClusterContext;
  /** The process before this one stopped between writing the id of its cluster and the first entry: it has promised nothing to anybody. */
  readonly #isLogMissing: boolean;
  #isStarted = false;
  /** The next deadline of the parts that `#updateParts` drives, as of its last run. */
  #partsDueAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** Until then turns of mere routine do without `#updateParts`. */
  #steadyUntil: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(config: ClusterConfig, recovered: RecoveredLog, clusterId: ClusterId | undefined, random: Random) {
    this.#context = new ClusterContext(config, recovered, random);
    this.#isLogMissing = clusterId !== undefined && isUnwritten(recovered);
    if (clusterId === undefined || this.#isLogMissing) return;
    this.#context.clusterIdentity.bind(clusterId);
    this.#context.ownMember.replica.clusterId = clusterId;
  }

  /**
   * Takes what has come since the last turn, in order, and acts on deadlines that have passed. Then the parts look at what has changed in the others,
   * once for all of it. Returns the next deadline.
   */
  turn(inputs: readonly ClusterInput[], now: MonotonicMs, effects: ClusterEffect[]): MonotonicMs {
    this.#context.ownMember.kv.beginTurn(now);
    for (const input of inputs) this.#onInput(input, now, effects);
    if (!this.#isStarted) return Number.POSITIVE_INFINITY;
    this.#actOnDeadlines(now, effects);
    const next = this.#nextDeadline();
    if (next > now) return next;
    // A part has begun something on account of another: it leaves in the same turn.
    this.#actOnDeadlines(now, effects);
    return this.#nextDeadline();
  }

  #actOnDeadlines(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, livenessWatch } = this.#context;
    gossip.tick(now, effects);
    livenessWatch.tick(now, effects);
    const { kv, watches, replica, shardingDriver } = this.#context.ownMember;
    kv.flush(now, effects);
    replica.tick(now, effects);
    kv.flushAnswers(effects);
    watches.tick(now, effects);
    if (!this.#isSteady(now) || now >= shardingDriver.nextDeadline()) shardingDriver.tick(now, effects);
    if (this.#isSteady(now)) shardingDriver.refresh(now, effects);
    // The refresh may have gained or lost the lease.
    if (!this.#isSteady(now)) this.#updateParts(now, effects);
  }

  #isSteady(now: MonotonicMs): boolean {
    const { hasChanged, ownMember } = this.#context;
    return !hasChanged && now < this.#steadyUntil && ownMember.replica.stopReason === undefined;
  }

  #nextDeadline(): MonotonicMs {
    const { ownMember, livenessWatch, gossip } = this.#context;
    const { kv, watches, replica, shardingDriver } = ownMember;
    return Math.min(
      kv.nextDeadline(),
      watches.nextDeadline(),
      replica.nextDeadline(),
      shardingDriver.nextDeadline(),
      livenessWatch.liveness.nextDeadline(),
      gossip.nextDeadline(),
      this.#partsDueAt,
    );
  }

  #partsDeadline(): MonotonicMs {
    const { ownMember, gossip, gracefulLeave, clusterIdentity, clusterJoin } = this.#context;
    const { replica, autopilot, permits, pauses } = ownMember;
    let next = Math.min(
      autopilot.nextDeadline(),
      permits.nextDeadline(),
      pauses.nextDeadline(),
      gossip.rememberAt,
      gracefulLeave.nextDeadline(),
    );
    if (clusterJoin.mayDecide) next = Math.min(next, clusterIdentity.nextDeadline());
    if (gracefulLeave.phase === undefined) {
      const { peers, leaderHealth, startCheck } = this.#context;
      next = Math.min(next, peers.nextDeadline(), leaderHealth.nextDeadline(), startCheck.nextDeadline());
    }
    return this.#isFollowing ? Math.min(next, replica.nextFollowDeadline()) : next;
  }

  check(): void {
    this.#context.check();
  }

  // Readings. They hold for the turn in which they are taken.

  view(now: MonotonicMs): NodeView {
    return makeView(this.#context, this.#stateInput(now), now);
  }

  stats(): Pick<NodeStats, 'swim' | 'serf' | 'raft' | 'kv' | 'sharding' | 'liveness'> {
    return makeStats(this.#context);
  }

  /** Until when this node may serve, by the monotonic clock; the reader subtracts what the wall clock jumped ahead. */
  get mayServeUntil(): MonotonicMs {
    const { startCheck, ownMember } = this.#context;
    return startCheck.isHeldBack ? Number.NEGATIVE_INFINITY : ownMember.shardingDriver.sharding.leaseUntil;
  }

  /** The epoch under which this node owns `shard`, whether it has a lease or not (O-1); undefined when it does not own it. */
  serving(shard: ShardId): LogIndex | undefined {
    const { gracefulLeave, ownMember } = this.#context;
    return gracefulLeave.hasReleased ? undefined : ownMember.shardingDriver.sharding.serving(shard);
  }

  /** The application state that the former owner sent for a shard that has started here. Each is returned once. */
  takeState(shard: ShardId, epoch: LogIndex): Uint8Array | undefined {
    return this.#context.ownMember.shardingDriver.stateTransfer.fetch(shard, epoch);
  }

  /** Another object whenever an answer of `serving` may have changed; undefined when nothing is served any more. */
  get servingEdition(): ServingEdition | undefined {
    const { gracefulLeave, ownMember } = this.#context;
    return gracefulLeave.hasReleased ? undefined : ownMember.shardingDriver.sharding.servingEdition;
  }

  get clusterId(): ClusterId | undefined {
    return this.#context.ownMember.replica.clusterId;
  }

  /** Those by which gossip is encrypted, the primary first; empty: it is not. */
  get gossipKeys(): readonly Uint8Array[] {
    return this.#context.serf.keyring.keys;
  }

  /** An operator has taken the node out of the cluster, and it has not come back with other data. */
  isRemoved(node: NodeId): boolean {
    const { state } = this.#context.ownMember.replica;
    const peer = this.#context.peers.peer(node);
    return peer === undefined ? state.hasExcluded(node) : state.isExcluded(peer.member);
  }

  /** Undefined outside of the Raft group. */
  get raftStatus(): RaftReadings | undefined {
    return this.#context.ownMember.replica.raft;
  }

  /** The revision of the key-value store here. */
  get revision(): Revision {
    return this.#context.ownMember.replica.state.kv.revision;
  }

  /** Users and roles as this node has them: the same object until they change. */
  get auth(): AuthView {
    return this.#context.ownMember.replica.state.kv.auth;
  }

  /** A watch has all events up to this revision; undefined if there is no such watch. */
  progressOf(watch: WatchId): Revision | undefined {
    return this.#context.ownMember.watches.progressOf(watch);
  }

  /** The answer to clusterfunk's `ConfirmShardMap`. After a success the input `confirmed` follows. */
  shardMapStatus(version: LogIndex): { readonly success: boolean; readonly currentIndex: number } {
    return shardMapStatus(this.#context.ownMember, version);
  }

  /** The Raft member this node is. */
  get self(): MemberId {
    return this.#context.ownMember.self;
  }

  // Inputs.

  #onInput(input: ClusterInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, ownMember, peers, clusterIdentity } = this.#context;
    const { replica, shardingDriver, kv } = ownMember;
    if (!isRoutine(input)) this.#context.hasChanged = true;
    switch (input.kind) {
      case 'start':
        this.#start(input, now, effects);
        return;
      case 'datagram':
      case 'streamBytes':
        this.#onPacket(input, now, effects);
        return;
      case 'streamAccepted':
      case 'streamOpened':
      case 'streamClosed':
      case 'portAsked':
      case 'keyringSaved':
        gossip.step(input, now, effects);
        return;
      case 'peerFrame':
        this.#context.router.onFrame(input, now, effects);
        return;
      case 'peerUnreachable':
        replica.step({ kind: 'peerUnreachable', peer: input.peer }, now, effects);
        kv.onPeerUnreachable(input.peer, now);
        return;
      case 'persisted':
      case 'persistFailed':
      case 'snapshotSaved':
      case 'snapshotRefused':
      case 'snapshotInstalled':
      case 'installRefused':
      case 'identified':
      case 'logReset':
      case 'diskSpace':
        this.#onStorage(input, now, effects);
        return;
      case 'loopDelay':
        this.#context.leaderHealth.onLoopDelay(input.p99Ms);
        replica.step(input, now, effects);
        return;
      case 'clockJumped':
        // Shard leases first: they may have run out. Then Raft shortens what is left of the leader lease.
        shardingDriver.step({ kind: 'clockJumped', byMs: input.byMs }, now, effects);
        replica.step({ kind: 'clockJumped', byMs: input.byMs }, now, effects);
        return;
      case 'discovered':
        peers.onDiscovered(input, now);
        clusterIdentity.hasten(now);
        return;
      case 'released':
      case 'acquired':
        shardingDriver.onApplication(input, now, effects);
        return;
      case 'confirmed':
        shardingDriver.step({ kind: 'confirmed', node: input.node, version: input.version }, now, effects);
        return;
      case 'request':
        this.#context.requests.onRequest(input.requestId, input.request, now, effects);
        return;
      case 'etcd':
        replica.onEtcd(input.answer, now, effects);
        return;
      case 'kvRequests':
        kv.onRequests(input.requests, now, effects);
        return;
      case 'kvWatches':
        ownMember.watches.onChanges(input.changes, now);
        return;
      case 'storeRequests':
        kv.onStoreRequests(input.requests, now, effects);
        return;
      default:
        unreachable(input);
    }
  }

  /** Gossip and liveness tolerate lost packets, so an error drops only this one, unless it has broken an invariant. */
  #onPacket(
    input: Extract<ClusterInput, { kind: 'datagram' | 'streamBytes' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { gossip, livenessWatch } = this.#context;
    const isLiveness = input.kind === 'datagram' && input.channel !== 'gossip';
    try {
      if (isLiveness) livenessWatch.step(input, now, effects);
      else gossip.step(input, now, effects);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#context.check();
      effects.push({
        kind: 'failure',
        entryPoint: isLiveness ? 'liveness' : 'gossip',
        operation: 'handling a packet',
        error,
      });
    }
  }

  #onStorage(input: StorageInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, clusterJoin, diskSpace, ownMember } = this.#context;
    const { replica } = ownMember;
    const folder = config.dataDir ?? 'memory';
    switch (input.kind) {
      case 'persisted':
        if (!clusterJoin.onPersisted(input.batchSeq, now, effects)) replica.step(input, now, effects);
        return;
      case 'persistFailed':
        replica.step(input, now, effects);
        effects.push({
          kind: 'stop',
          reason:
            `failed to write the log in ${folder} (${input.reason}), so the state on disk is ` +
            'unknown: check the disk and its free space, then restart this node',
          exitCode: 74,
        });
        return;
      case 'snapshotSaved':
        replica.onSnapshotSaved(input.meta, input.firstIndex, now, effects);
        return;
      case 'snapshotRefused':
        replica.onSnapshotRefused();
        warn(
          `failed to write a snapshot to ${folder} (${input.reason}): the log keeps growing until a snapshot ` +
            'succeeds. The node retries automatically; free disk space, or check the disk',
          effects,
        );
        return;
      case 'snapshotInstalled':
        replica.onSnapshotInstalled(input.meta, now, effects);
        return;
      case 'installRefused':
        replica.onInstallRefused(now, effects);
        warn(
          `failed to write the leader's snapshot to ${folder} (${input.reason}): this node lags behind until ` +
            'the write succeeds. The leader will resend it; free disk space, or check the disk',
          effects,
        );
        return;
      case 'identified':
        clusterJoin.onIdentified(input.clusterId, now, effects);
        return;
      case 'logReset':
        clusterJoin.onLogReset(memberId(config.nodeId, input.dataId), now, effects);
        return;
      case 'diskSpace':
        diskSpace.onReport(input.diskSpace, now, effects);
        return;
      default:
        unreachable(input);
    }
  }

  #start(input: Extract<ClusterInput, { kind: 'start' }>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, peers, gossip, startCheck, clusterIdentity, clusterJoin, ownMember } = this.#context;
    this.#isStarted = true;
    peers.endpoints = input.endpoints;
    peers.setTags(input.tags);
    peers.setTags(peers.tagsWith(ownMember.tags()));
    const { times } = input;
    gossip.step({ kind: 'start', tags: new Map(peers.tags), ...(times && { times }) }, now, effects);
    if (config.etcd !== undefined || (clusterIdentity.isBound && config.kind === 'voter')) startCheck.begin(now);
    if (this.#isLogMissing) clusterJoin.startOver(effects);
    clusterIdentity.hasten(now);
  }

  /** Each part looks at what has changed in the others. */
  #updateParts(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, startCheck, clusterJoin, gracefulLeave, livenessWatch, nodeState, shardHolds } = this.#context;
    const { hasChanged } = this.#context;
    this.#context.hasChanged = false;
    if (gracefulLeave.phase === undefined) {
      gossip.joinNext(now, effects);
      startCheck.evaluate(now, effects);
      if (clusterJoin.mayDecide) clusterJoin.evaluate(now, effects);
    }
    if (this.#isFollowing) this.#follow(now, effects);
    this.#context.diskSpace.evaluate(now, effects);
    if (gracefulLeave.phase === undefined) this.#context.leaderHealth.evaluate(now, effects);
    const { replica, shardingDriver, autopilot, size, permits, pauses, features, self } = this.#context.ownMember;
    features.evaluate(effects);
    autopilot.tick(now, effects);
    size.evaluate(effects);
    permits.tick(now, effects);
    pauses.evaluate(now, effects);
    shardingDriver.refresh(now, effects);
    if (replica.stopReason !== undefined)
      effects.push({ kind: 'stop', reason: replica.stopReason, exitCode: replica.stopCode });
    gracefulLeave.evaluate(now, effects);
    livenessWatch.refresh(now, effects);
    gossip.rememberPeers(now, effects);
    const known = replica.knownLeader(self, now);
    nodeState.onLeader(known, now, effects);
    const input = this.#stateInput(now);
    if (nodeState.evaluate(input, known.term, effects)) livenessWatch.refreshSoon();
    shardHolds.evaluate(input, effects);
    this.#partsDueAt = this.#partsDeadline();
    // After a change they look once more: some come before the part whose change concerns them.
    const isSteady = !hasChanged && nodeState.state === 'Operational' && !this.#isFollowing;
    this.#steadyUntil = isSteady ? Math.min(this.#partsDueAt, now + UPDATE_PARTS_MS) : Number.NEGATIVE_INFINITY;
  }

  /** A node of a cluster that is outside the Raft group, or finds no leader in it, gets the agreed state from a voter. */
  get #isFollowing(): boolean {
    const { config, gracefulLeave, startCheck, nodeState, ownMember } = this.#context;
    const { replica, self } = ownMember;
    if (
      (config.kind === 'non-member' && !ownMember.watches.wasAsked) ||
      gracefulLeave.hasReleased ||
      startCheck.isWaiting
    )
      return false;
    return replica.clusterId !== undefined && (!replica.isInGroup(self) || nodeState.isLost);
  }

  #follow(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver } = this.#context.ownMember;
    const voters = this.#context.peers.votersOf(replica.clusterId, replica.state.configuration.voters);
    replica.follow({ ...voters, answeredAt: shardingDriver.sharding.answeredAt }, now, effects);
  }

  #stateInput(now: MonotonicMs): NodeStateInput {
    const isStarted = this.#isStarted && this.#context.startCheck.isOver;
    return inputOf(this.#context, { isStarted, holdsLease: now < this.mayServeUntil }, now);
  }
}

/** The parts that take these inputs report it themselves when one concerns others (`hasChanged`). */
function isRoutine({ kind }: ClusterInput): boolean {
  return (
    kind === 'peerFrame' ||
    kind === 'persisted' ||
    kind === 'storeRequests' ||
    kind === 'kvRequests' ||
    kind === 'datagram'
  );
}
