/**
 * The whole node as one pure state machine, which covers gossip, the replicated log, shard ownership and liveness.
 *
 * ```
 * gossip (Serf over SWIM) ── members ──► cluster identity ── create, join, abandon ──► replica (Raft or a follower)
 *      ▲                                   autopilot ── one membership change at a time ──►  │ committed entries
 *      └── tags ── this node ── graceful leave     sharding driver (leases, shard map) ◄─────┘
 * ```
 *
 * Invariants:
 * - A turn is never reentered.
 * - Entries are applied in log order, in the turn that delivered them. Only the key-value store may lag.
 * - Each request gets exactly one reply.
 * - No shard is served without a lease.
 *
 * The components are listed in `context.ts`, and the node's state is derived in `health/node-state.ts`.
 */
import { InvariantError, unreachable } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import {
  type Boot,
  type ClusterId,
  type LogIndex,
  type MemberId,
  memberId,
  type NodeId,
  type ShardId,
} from '../../model/ids.ts';
import type { AuthView } from '../../model/security/auth.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { PeerContact } from '../../model/health/health-report.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { RecoveredLog } from '../../model/cluster/log.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { ServingEdition, ShardMap } from '../../model/shards/shard-map.ts';
import type { WatchId } from '../kv/messages.ts';
import type { RaftStatusView } from '../raft/messages.ts';
import type { ClusterConfig } from './config.ts';
import { buildNodeStateInput } from './health/collect-node-state.ts';
import { ImageDecoder } from './replica/image-stream.ts';
import { ClusterContext } from './context.ts';
import { warn } from './effects.ts';
import type { NodeStateInput } from './health/node-state.ts';
import { contactWith } from './health/peer-contact.ts';
import { isUnwritten } from './identity/cluster-creation.ts';
import type { ClusterEffect, ClusterInput, StorageInput } from './messages.ts';
import { TimerCoalescing } from './timing/timer-coalescing.ts';
import { buildStats, buildView, shardMapStatus, shownLeader, shownMap } from './view.ts';

export { mintClusterId } from './identity/cluster-creation.ts';
export { copyOfLog, forcedState, logOfCopy, recoveredState } from './replica/recovered-state.ts';
export { copyOfLogInParts, forcedStateInParts, shardMapVersionOf } from './replica/recovered-state.ts';
export { summarizeLog } from './replica/recovered-state.ts';
export type { ForcedState, LogSummary, RecoveredState } from './replica/recovered-state.ts';
export { exportStore, importStore } from './replica/imported-state.ts';
export type { NewCluster } from './replica/replicated-state.ts';
export { FLOOR_TIME_MAX_MS, FLOOR_TIME_MIN_MS, firstTimeAbove } from './replica/token-floor.ts';
export { ImageDecoder };
export { findCreationRecord as creationIn } from './replica/replicated-state.ts';

/**
 * The interval between component updates while turns contain only routine inputs. A change that is caused only by the
 * passage of time can therefore be delayed by up to this long.
 */
const UPDATE_COMPONENTS_MS = 250;

export class Cluster {
  readonly #context: ClusterContext;
  /**
   * Whether the previous process stopped after writing its cluster ID but before writing the first log entry. In that
   * case, it has not acknowledged anything to other nodes.
   */
  readonly #isLogMissing: boolean;
  readonly #coalescing: TimerCoalescing;
  #isStarted = false;
  /**
   * The requests that arrived before `start`, which they wait for. Callers can reach the node while its servers are
   * still opening, but gossip is not running yet, and `start` would overwrite the tags that a request had set.
   */
  readonly #earlyRequests: ClusterInput[] = [];
  /** The earliest deadline among the components that `#updateComponents` drives, as of its last run. */
  #componentsDueAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** Until this time, routine turns skip `#updateComponents`. */
  #steadyUntil: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The deadline that the last turn returned. */
  #dueAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The earliest deadlines of the store, and of everything outside the store and the log, as of their last runs. */
  #storeDueAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #othersDueAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(config: ClusterConfig, recovered: RecoveredLog, clusterId: ClusterId | undefined, random: Random) {
    this.#context = new ClusterContext(config, recovered, random);
    this.#coalescing = new TimerCoalescing(this.#context);
    this.#isLogMissing = clusterId !== undefined && isUnwritten(recovered);
    if (clusterId === undefined || this.#isLogMissing) return;
    this.#context.clusterIdentity.bind(clusterId);
    this.#context.ownMember.replica.clusterId = clusterId;
  }

  /** The boot ID under which this process currently owns shards. */
  get boot(): Boot {
    return this.#context.ownMember.shardingDriver.boot;
  }

  /** Supplies the decoded snapshot if the recovered one is large. It must be called before the first turn. */
  setLoadedSnapshot(decoder: ImageDecoder): void {
    this.#context.ownMember.replica.preloaded = decoder.result;
  }

  /**
   * Processes the inputs received since the last turn in order, and handles expired deadlines. Unless the turn has
   * only store traffic, each component then checks for changes in the others, once for the whole batch. Returns the
   * next deadline.
   */
  turn(inputs: readonly ClusterInput[], now: MonotonicMs, effects: ClusterEffect[]): MonotonicMs {
    this.#context.hasOnlyStoreTraffic = inputs.length > 0 && now < this.#dueAt;
    const { kv, replica } = this.#context.ownMember;
    const { appliedIndex } = replica.state;
    kv.beginTurn(now);
    for (const input of inputs) this.#onInput(input, now, effects);
    if (!this.#isStarted) return Number.POSITIVE_INFINITY;
    this.#dueAt = this.#mayRunOnlyStore() ? this.#runOnlyStore(appliedIndex, now, effects) : now;
    // If a deadline is due after the first pass, one component has started work in response to another. The second pass
    // emits its effects in the same turn.
    for (let pass = 0; pass < 2 && this.#dueAt <= now; pass++) {
      this.#actOnDeadlines(now, effects);
      this.#othersDueAt = this.#othersDeadline(now);
      this.#storeDueAt = this.#storeDeadline();
      this.#dueAt = Math.min(this.#context.ownMember.replica.logDeadline(), this.#storeDueAt, this.#othersDueAt);
    }
    return this.#dueAt;
  }

  /**
   * Returns true if this turn can leave the other components alone, as if it had not happened. Their work then falls
   * on the next heartbeat, where no client is waiting for it (raft.md 12.7).
   */
  #mayRunOnlyStore(): boolean {
    const { hasOnlyStoreTraffic, hasChanged } = this.#context;
    const wasSteady = this.#steadyUntil !== Number.NEGATIVE_INFINITY;
    return hasOnlyStoreTraffic && wasSteady && !hasChanged;
  }

  /**
   * Returns the next deadline, or `now` if the other components must run after all. A follower that only stores entries
   * does not even run the store.
   */
  #runOnlyStore(appliedBefore: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): MonotonicMs {
    const { kv, watches, replica } = this.#context.ownMember;
    const hasRequests = !kv.isIdle;
    if (hasRequests) kv.flush(now, effects);
    replica.tickLog(now, effects);
    if (hasRequests || replica.state.appliedIndex !== appliedBefore) {
      kv.flushResponses(now, effects);
      watches.tick(now, effects);
      this.#storeDueAt = this.#storeDeadline();
    }
    const { hasOnlyStoreTraffic, hasChanged } = this.#context;
    if (!hasOnlyStoreTraffic || hasChanged || replica.stopReason !== undefined) return now;
    if (replica.isLeader && !kv.isLogSettled) return now;
    return Math.min(replica.logDeadline(), this.#storeDueAt, this.#othersDueAt);
  }

  #actOnDeadlines(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, livenessWatch } = this.#context;
    livenessWatch.tick(now, effects);
    gossip.tick(now, effects);
    if (livenessWatch.liveness.suspectedAt === now) this.#coalescing.suspend();
    const { kv, watches, replica, shardingDriver } = this.#context.ownMember;
    kv.tick(now, effects);
    kv.flush(now, effects);
    replica.tick(now, effects);
    kv.flushResponses(now, effects);
    watches.tick(now, effects);
    this.#context.requests.planReports.tick(now, effects);
    if (!this.#isSteady(now) || now >= shardingDriver.nextDeadline()) shardingDriver.tick(now, effects);
    if (this.#isSteady(now)) shardingDriver.refresh(now, effects);
    // The node may have gained or lost its lease during the refresh.
    if (!this.#isSteady(now)) this.#updateComponents(now, effects);
    if (now >= this.#followDeadline()) this.#follow(now, effects);
  }

  #isSteady(now: MonotonicMs): boolean {
    const { hasChanged, ownMember } = this.#context;
    return !hasChanged && now < this.#steadyUntil && ownMember.replica.stopReason === undefined;
  }

  #storeDeadline(): MonotonicMs {
    const { kv, watches, replica } = this.#context.ownMember;
    return Math.min(kv.nextDeadline(), watches.nextDeadline(), replica.stateDeadline());
  }

  #othersDeadline(now: MonotonicMs): MonotonicMs {
    const { ownMember, livenessWatch, gossip, requests } = this.#context;
    const periodicAt = Math.min(
      ownMember.shardingDriver.nextDeadline(),
      livenessWatch.liveness.nextDeadline(),
      gossip.nextDeadline(),
      this.#componentsDueAt,
    );
    return Math.min(
      requests.planReports.nextDeadline(),
      this.#coalescing.wakeAt(periodicAt, now),
      this.#followDeadline(),
    );
  }

  #followDeadline(): MonotonicMs {
    return this.#isFollowing() ? this.#context.ownMember.replica.nextFollowDeadline() : Number.POSITIVE_INFINITY;
  }

  #componentsDeadline(): MonotonicMs {
    const { ownMember, gossip, gracefulLeave, clusterIdentity, clusterJoin } = this.#context;
    const { autopilot, permits, pauses } = ownMember;
    let next = Math.min(
      autopilot.nextDeadline(),
      permits.nextDeadline(),
      pauses.nextDeadline(),
      gossip.rememberAt,
      this.#context.earlyBroadcasts.nextDeadline(),
      gracefulLeave.nextDeadline(),
    );
    if (clusterJoin.mayDecide) next = Math.min(next, clusterIdentity.nextDeadline());
    if (gracefulLeave.phase === undefined) {
      const { peers, leaderHealth, startCheck } = this.#context;
      next = Math.min(next, peers.nextDeadline(), leaderHealth.nextDeadline(), startCheck.nextDeadline());
    }
    return next;
  }

  check(): void {
    this.#context.check();
  }

  // Accessors. Their results are valid only for the current turn.

  view(now: MonotonicMs): NodeView {
    return buildView(this.#context, this.#stateInput(now), now);
  }

  stats(): Pick<NodeStats, 'swim' | 'serf' | 'raft' | 'kv' | 'sharding' | 'liveness'> {
    return buildStats(this.#context);
  }

  /**
   * The monotonic time until which this node may serve. The caller must subtract any forward jump of the wall clock.
   */
  get mayServeUntil(): MonotonicMs {
    const { startCheck, ownMember } = this.#context;
    return startCheck.isHeldBack ? Number.NEGATIVE_INFINITY : ownMember.shardingDriver.sharding.leaseUntil;
  }

  /** Returns the duration of the lease for the attached application, or 0 if it gets none (O-35). */
  applicationLeaseMs(now: MonotonicMs): number {
    return now < this.mayServeUntil ? this.#context.ownMember.shardingDriver.applicationLeaseMs(now) : 0;
  }

  /** The time after which any lease has expired on every clock. */
  get leaseWaitMs(): number {
    return this.#context.ownMember.shardingDriver.sharding.leaseWaitMs;
  }

  /** How long the application may take to release shards. */
  get releaseTimeMs(): number {
    return this.#context.ownMember.shardingDriver.sharding.releaseTimeMs;
  }

  /** The progress of moving this node's shards away. */
  get handover(): { readonly isMoving: boolean; readonly hasHandedOver: boolean; readonly ackTimeoutMs: number } {
    return this.#context.ownMember.shardingDriver.sharding;
  }

  /** The map that the view shows, without the cost of building a view. */
  get shownMap(): ShardMap | undefined {
    return shownMap(this.#context);
  }

  /** The leader that the view shows. */
  shownLeader(now: MonotonicMs): NodeView['leader'] {
    return shownLeader(this.#context, now);
  }

  /** The map that `serving` is based on. The view may show an older one. */
  get activeMap(): ShardMap | undefined {
    const { hash, shardingDriver } = this.#context.ownMember;
    return hash.addTo(shardingDriver.sharding.activeMap());
  }

  /**
   * Returns this node's epoch for `shard`, or undefined if it does not own the shard. This does not check whether the
   * node holds a lease (O-1).
   */
  serving(shard: ShardId): LogIndex | undefined {
    const { gracefulLeave, ownMember } = this.#context;
    return gracefulLeave.hasReleased ? undefined : ownMember.shardingDriver.sharding.serving(shard);
  }

  /**
   * Returns the application state that the previous owner sent for a shard that this node has started serving. Each
   * state is returned only once.
   */
  takeState(shard: ShardId, epoch: LogIndex): Uint8Array | undefined {
    return this.#context.ownMember.shardingDriver.stateTransfer.fetch(shard, epoch);
  }

  /**
   * An object that is replaced whenever the result of `serving` may have changed. It is undefined once the node has
   * stopped serving.
   */
  get servingEdition(): ServingEdition | undefined {
    const { gracefulLeave, ownMember } = this.#context;
    return gracefulLeave.hasReleased ? undefined : ownMember.shardingDriver.sharding.servingEdition;
  }

  get clusterId(): ClusterId | undefined {
    return this.#context.ownMember.replica.clusterId;
  }

  get supersededBy(): ClusterId | undefined {
    return this.#context.ownMember.supersededBy;
  }

  /** How long a peer link may stay unconfirmed before it is reopened. Reopening links adds load to a slow cluster. */
  get linkTimeoutMs(): number {
    const { electionMs, leaseMs } = this.#context.timing;
    return Math.max(2 * electionMs, leaseMs / 2);
  }

  /** The gossip encryption keys, with the primary key first. The list is empty if gossip is not encrypted. */
  get gossipKeys(): readonly Uint8Array[] {
    return this.#context.serf.keyring.keys;
  }

  /**
   * Returns true if an operator has removed the node from the cluster, and it has not rejoined with a new data
   * directory.
   */
  isRemoved(node: NodeId): boolean {
    const { state } = this.#context.ownMember.replica;
    const member = this.#context.peers.memberIdOf(node);
    return member === undefined ? state.hasExcluded(node) : state.isExcluded(member);
  }

  contactWith(node: NodeId): PeerContact {
    return contactWith(this.#context, node);
  }

  /** The Raft status, or undefined if this node is not in the Raft group. */
  get raftStatus(): RaftStatusView | undefined {
    return this.#context.ownMember.replica.raft;
  }

  /** The revision of this node's key-value store, without an entry that it is still applying. */
  get revision(): Revision {
    return this.#context.ownMember.replica.state.kv.watchers.published;
  }

  /** Whether the state is older than it was before this node restarted. */
  get isReplaying(): boolean {
    return this.#context.startCheck.isReplaying;
  }

  /** This node's view of the users and roles. The same object is returned until they change. */
  get auth(): AuthView {
    return this.#context.ownMember.replica.state.kv.auth;
  }

  /** Returns the revision up to which a watch has received all events, or undefined if the watch does not exist. */
  progressOf(watch: WatchId): Revision | undefined {
    return this.#context.ownMember.watches.progressOf(watch);
  }

  /**
   * Returns the response to clusterfunk's `ConfirmShardMap`. A successful response is followed by a `confirmed` input.
   */
  shardMapStatus(version: LogIndex): { readonly success: boolean; readonly currentIndex: number } {
    return shardMapStatus(this.#context.ownMember, version);
  }

  /** Returns the endpoints to which an exiting process connects before its `exit` request. */
  exitWitnesses(): Endpoint[] {
    return this.#context.ownMember.shardingDriver.exits.witnesses();
  }

  /** This node's Raft member ID. */
  get self(): MemberId {
    return this.#context.ownMember.self;
  }

  // Inputs.

  #onInput(input: ClusterInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, ownMember, peers, clusterIdentity } = this.#context;
    const { replica, shardingDriver, kv } = ownMember;
    if (!mayBeStoreTraffic(input)) {
      this.#context.hasOnlyStoreTraffic = false;
      if (!isRoutine(input)) this.#context.hasChanged = true;
    }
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
      case 'portTried':
      case 'keyringSaved':
        gossip.step(input, now, effects);
        return;
      case 'peerFrame':
        this.#context.router.onFrame(input, now, effects);
        return;
      case 'peerBacklog':
        ownMember.onPeerBacklog(input.peer, input.change, now, effects);
        return;
      case 'exitWatched':
        shardingDriver.exits.onWatched(input, now, effects);
        return;
      case 'peerUnreachable':
        replica.onPeerUnreachable(input.peer, now, effects);
        kv.onPeerUnreachable(input.peer, now);
        shardingDriver.onPeerUnreachable(input.peer, now, effects);
        return;
      case 'persisted':
      case 'persistFailed':
      case 'snapshotSaved':
      case 'snapshotRefused':
      case 'snapshotInstalled':
      case 'installRefused':
      case 'snapshotPartDone':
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
        // Update the shard leases first, because they may have expired. Raft then shortens the remaining leader lease.
        shardingDriver.step({ kind: 'clockJumped', byMs: input.byMs }, now, effects);
        replica.step({ kind: 'clockJumped', byMs: input.byMs }, now, effects);
        return;
      case 'discovered':
        peers.onDiscovered(input, now);
        if (input.advertised !== undefined) this.#context.outsiders.onAdvertised(input.advertised, now);
        clusterIdentity.evaluateSoon(now);
        return;
      case 'released':
      case 'releasedExcept':
      case 'releaseFailed':
      case 'acquired':
        shardingDriver.onApplication(input, now, effects);
        return;
      case 'applicationStatus':
      case 'applicationStalled':
        shardingDriver.step(input, now, effects);
        return;
      case 'attachment':
        shardingDriver.onAttachment(input.state, now, effects);
        return;
      case 'load':
        ownMember.loadReports.add(input.loads, now, effects);
        return;
      case 'confirmed':
        shardingDriver.step({ kind: 'confirmed', node: input.node, version: input.version }, now, effects);
        return;
      case 'request':
        if (this.#isStarted) this.#context.requests.onRequest(input.requestId, input.request, now, effects);
        else this.#earlyRequests.push(input);
        return;
      case 'etcd':
        replica.onEtcd(input.response, now, effects);
        return;
      case 'kvWatches':
        ownMember.watches.onChanges(input.changes, now, effects);
        return;
      case 'storeRequests':
        kv.onRequests(input.requests, now, effects);
        return;
      default:
        unreachable(input);
    }
  }

  /**
   * Handles a packet. Gossip and liveness tolerate packet loss, so an error only causes this packet to be dropped,
   * unless an invariant was violated.
   */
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
    const directory = config.dataDir ?? 'memory';
    switch (input.kind) {
      case 'persisted':
        if (!clusterJoin.onPersisted(input.batchSeq, now, effects)) replica.step(input, now, effects);
        return;
      case 'persistFailed':
        replica.step(input, now, effects);
        effects.push({
          kind: 'stop',
          reason:
            `failed to write the log in ${directory} (${input.reason}), so the state on disk is ` +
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
          `failed to write a snapshot to ${directory} (${input.reason}): the log keeps growing until a snapshot ` +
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
          `failed to write the leader's snapshot to ${directory} (${input.reason}): this node lags behind until ` +
            'the write succeeds. The leader will resend it; free disk space, or check the disk',
          effects,
        );
        return;
      case 'snapshotPartDone':
        replica.snapshots.onPartDone(input.id, input.bytes, now, effects);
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
    peers.setTags(this.#context.locations.tagsWithHostName());
    const { times } = input;
    gossip.step({ kind: 'start', tags: new Map(peers.tags), ...(times && { times }) }, now, effects);
    if (config.etcd !== undefined || (clusterIdentity.isBound && config.kind === 'voter')) startCheck.begin(now);
    this.#context.boundary.evaluate(now, effects);
    if (this.#isLogMissing) clusterJoin.startOver(effects);
    clusterIdentity.evaluateSoon(now);
    for (const request of this.#earlyRequests.splice(0)) this.#onInput(request, now, effects);
  }

  /** Lets each component react to changes in the others. */
  #updateComponents(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, startCheck, clusterJoin, gracefulLeave, livenessWatch, nodeState, shardHolds } = this.#context;
    const { hasChanged } = this.#context;
    this.#context.hasChanged = false;
    if (gracefulLeave.phase === undefined) {
      gossip.joinNext(now, effects);
      startCheck.evaluate(now, effects);
      if (clusterJoin.mayDecide) clusterJoin.evaluate(now, effects);
      this.#context.boundary.evaluate(now, effects);
      this.#context.locations.evaluate(now, effects);
    }
    this.#context.diskSpace.evaluate(now, effects);
    if (gracefulLeave.phase === undefined) this.#context.leaderHealth.evaluate(now, effects);
    const { replica, shardingDriver, autopilot, size, permits, pauses, features, self } = this.#context.ownMember;
    features.evaluate(effects);
    autopilot.tick(now, effects);
    size.evaluate(effects);
    permits.tick(now, effects);
    pauses.evaluate(now, effects);
    this.#context.ownMember.timing.report(effects);
    this.#context.ownMember.timingChanges.evaluate(now, effects);
    this.#context.ownMember.hash.evaluate(effects);
    shardingDriver.refresh(now, effects);
    if (replica.stopReason !== undefined)
      effects.push({ kind: 'stop', reason: replica.stopReason, exitCode: replica.stopCode });
    gracefulLeave.evaluate(now, effects);
    livenessWatch.refresh(now, effects);
    gossip.rememberPeers(now, effects);
    const known = replica.knownLeader(self, now);
    nodeState.onLeader(known, now, effects, this.supersededBy !== undefined);
    const input = this.#stateInput(now);
    if (nodeState.evaluate(input, known.term, effects)) livenessWatch.refreshSoon();
    shardHolds.evaluate(input, effects);
    this.#context.earlyBroadcasts.evaluate(now, effects);
    this.#componentsDueAt = this.#componentsDeadline();
    // After a change, run one more pass, because some components are updated before the one whose change affects them.
    const isSteady = !hasChanged && nodeState.state === 'Operational';
    this.#coalescing.onUpdated(isSteady, now);
    this.#steadyUntil = isSteady
      ? Math.min(this.#componentsDueAt, now + UPDATE_COMPONENTS_MS)
      : Number.NEGATIVE_INFINITY;
  }

  /**
   * Whether the node fetches the replicated state from a voter. It does so if it belongs to a cluster but is not in the
   * Raft group, or is in the group but cannot find a leader.
   */
  #isFollowing(): boolean {
    const { config, gracefulLeave, startCheck, nodeState, ownMember } = this.#context;
    const { replica, self } = ownMember;
    const isIdleNonMember = config.kind === 'non-member' && !ownMember.watches.hasOpenedWatch;
    if (isIdleNonMember || gracefulLeave.hasReleased || startCheck.isWaiting) return false;
    return replica.clusterId !== undefined && (!replica.isInGroup(self) || nodeState.isLost);
  }

  #follow(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver } = this.#context.ownMember;
    const voters = this.#context.peers.votersOf(replica.clusterId, replica.state.configuration.voters);
    replica.follow({ ...voters, respondedAt: shardingDriver.sharding.respondedAt }, now, effects);
  }

  #stateInput(now: MonotonicMs): NodeStateInput {
    const isStarted = this.#isStarted && this.#context.startCheck.isOver;
    return buildNodeStateInput(this.#context, { isStarted, holdsLease: now < this.mayServeUntil }, now);
  }
}

/** Returns true for the inputs that reads and writes of the store consist of. The router decides for each frame. */
function mayBeStoreTraffic({ kind }: ClusterInput): boolean {
  return kind === 'peerFrame' || kind === 'persisted' || kind === 'storeRequests';
}

/**
 * Returns true for the other routine inputs. The components that handle either kind set `hasChanged` themselves if an
 * input affects other components.
 */
function isRoutine({ kind }: ClusterInput): boolean {
  return kind === 'peerBacklog' || kind === 'datagram' || kind === 'load' || kind === 'loopDelay';
}
