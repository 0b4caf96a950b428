/**
 * This node's copy of the replicated state. A member of the Raft group applies entries from its own log, and any other
 * node receives them from the voter that it follows. Entries are applied in log order, in the step in which they
 * arrive. Only the key-value store may take longer (`store-backlog.ts`).
 */
import { assert, present, unreachable } from '../../../base/assert.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { inOneTurn, type Steps } from '../../../base/steps.ts';
import type { DiskSpace } from '../../../model/cluster/disk-space.ts';
import type { FollowPace } from '../../../model/cluster/follow-pace.ts';
import type { ClusterId, LogIndex, MemberId, NodeId, RequestId, Term } from '../../../model/ids.ts';
import { NO_INDEX, NO_TERM, nodeIdOf } from '../../../model/ids.ts';
import type { BacklogChange } from '../../../model/cluster/link-backlog.ts';
import type { Configuration, Entry, RecoveredLog, SnapshotMeta } from '../../../model/cluster/log.ts';
import { leaderSilentMs, type Timing } from '../../../model/cluster/timing.ts';
import { decodeKvBatch, type KvBatch } from '../../../wire/kv/batch.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import { decodeRaftMessage, encodeRaftMessage } from '../../../wire/raft/rpc.ts';
import type { EtcdLog } from '../../etcd-backend/etcd-backend.ts';
import type { EtcdInput } from '../../etcd-backend/messages.ts';
import type { WantedResults } from '../../kv/kv.ts';
import type { RaftEvent, RaftInput, RaftOutcome } from '../../raft/messages.ts';
import { Raft } from '../../raft/raft.ts';
import type { Sharding } from '../../sharding/sharding.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import { LinkBacklogs } from '../peers/link-backlogs.ts';
import { CatchUp } from './catch-up.ts';
import type { Consensus, ConsensusEffect } from './consensus.ts';
import { entriesAfterApplied, isBulk, type FollowChoice, FollowClient, FollowServer } from './following.ts';
import {
  type Applied,
  findCreationRecord,
  type OpenImage,
  readImage,
  type ReadImage,
  ReplicatedState,
} from './replicated-state.ts';
import { Snapshots, type SnapshotsContext } from './snapshots.ts';
import { ChecksumExchange, type StateChecksumsContext } from './state-checksums.ts';
import { type Continuation, StoreBacklog } from './store-backlog.ts';
import { applyEntry, unreadableEntry, unreadableSnapshot } from './unreadable-state.ts';
import { Scratch } from '../../../base/byte-pool.ts';

/** The peer messages that {@link Replica.onPeerMessage} accepts. */
export type ReplicaMessage = Exclude<
  PeerMessage,
  { kind: 'lease' | 'handOver' | 'handOverAck' | 'load' | `kv${string}` | 'request' | 'response' }
>;

/** The leader and its term, as learned from Raft or from the followed voter. */
export interface KnownLeader {
  readonly leader: NodeId | undefined;
  readonly term: Term;
}

export type ReplicaContext = Pick<
  BaseContext,
  'config' | 'hasChanged' | 'hasOnlyStoreTraffic' | 'nextRequestId' | 'random' | 'router' | 'timing'
> &
  SnapshotsContext &
  StateChecksumsContext & {
    readonly clusterJoin: {
      onClusterIdentified(
        input: Extract<ConsensusEffect, { kind: 'belongs' }>,
        now: MonotonicMs,
        effects: ClusterEffect[],
      ): void;
    };
    readonly ownMember: {
      readonly features: {
        readonly reads: number;
        isWithheld(effect: ConsensusEffect): boolean;
        mayFollow(member: MemberId, reads: number, effects: ClusterEffect[]): boolean;
      };
      readonly kv: {
        wantedResults(entry: Entry): WantedResults;
      };
      onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void;
      onCommand(entry: Entry, applied: Applied, now: MonotonicMs, effects: ClusterEffect[]): void;
      onRaftEvent(event: RaftEvent, now: MonotonicMs, effects: ClusterEffect[]): void;
      onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs, effects: ClusterEffect[]): void;
      onSnapshot(index: LogIndex, shardImage: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void;
      readonly shardingDriver: {
        readonly relay: { onPoll(poller: MemberId): 'deferred' | 'routine' | undefined };
        renewThrough(voter: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void;
        readonly sharding: Sharding;
      };
      readonly timing: {
        readonly raftInput: Extract<RaftInput, { kind: 'timing' }>;
        adopt(now: MonotonicMs, effects: ClusterEffect[], created?: { readonly timing?: Timing }): void;
      };
    };
  };

export class Replica {
  readonly state: ReplicatedState = new ReplicatedState();
  readonly backlog: StoreBacklog;
  readonly snapshots: Snapshots;
  readonly links: LinkBacklogs = new LinkBacklogs();
  readonly catchUp: CatchUp = new CatchUp(this.state);
  readonly #context: ReplicaContext;
  readonly #followers: FollowServer = new FollowServer();
  readonly #client: FollowClient;
  readonly #checksums: ChecksumExchange;
  #self: MemberId | undefined;
  #consensus: Consensus | undefined;
  #sharedLog: EtcdLog | undefined;
  /** The router copies each message into its frame. */
  readonly #scratch: Scratch = new Scratch();
  #followedLeader: KnownLeader = { leader: undefined, term: NO_TERM };
  #diskSpace: DiskSpace = 'enough';
  #isRaftShutDown = false;
  #leaderHeardAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** Whether, as of the last tick, this node is the leader or is receiving messages from one. */
  #hasLiveLeader = false;
  /** Whether this process has applied its own removal from the group, even if it was added again later. */
  #wasRemoved = false;
  /** The cluster that this node belongs to. It is set by {@link OwnMember}. */
  clusterId: ClusterId | undefined;
  /** The cluster that this cluster has yielded to. While it is set, nothing new is written. */
  yieldsTo: ClusterId | undefined;
  /** The reason that this node must stop, if any. */
  stopReason: string | undefined;
  /** The decoded form of a large recovered snapshot, until the log is opened. */
  preloaded: ReadImage | DecodeError | undefined;
  messagesSent = 0;
  messagesReceived = 0;
  messagesDropped = 0;

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.#client = new FollowClient(context.random);
    this.backlog = new StoreBacklog(this.state.kv, context.config.sliceWork);
    this.snapshots = new Snapshots(context, this);
    this.#checksums = new ChecksumExchange(context, this);
  }

  /** The member that opened the log. */
  get self(): MemberId | undefined {
    return this.#self;
  }

  /**
   * The consensus backend. It is undefined until the log is opened, which never happens on nodes outside the Raft
   * group.
   */
  get raft(): Consensus | undefined {
    return this.#consensus;
  }

  /** The log that all nodes share when it is stored in a standalone etcd. It is undefined until the log is opened. */
  get sharedLog(): EtcdLog | undefined {
    return this.#sharedLog;
  }

  /** False if the nodes share a log, in which case there are no voters and no membership changes. */
  get hasVoters(): boolean {
    return this.#context.config.etcd === undefined;
  }

  /**
   * The exit code for `stopReason`. It indicates a fault either in this node's software (EX_SOFTWARE) or in the data in
   * a shared log (EX_DATAERR).
   */
  get stopCode(): number {
    return this.hasVoters ? 70 : 65;
  }

  /** The voter that this node follows while it is outside the Raft group. */
  get followed(): MemberId | undefined {
    return this.#client.followed;
  }

  /** How often nodes outside the Raft group contact their voters. It depends on the cluster's timing. */
  get pace(): FollowPace {
    return this.#client.pace;
  }

  set pace(pace: FollowPace) {
    this.#client.pace = pace;
    this.#followers.pace = pace;
  }

  /**
   * The latest configuration known to this node. It comes from the node's own log if possible, and otherwise from the
   * applied state.
   */
  get configuration(): Configuration {
    const own = this.#consensus?.configuration;
    return own === undefined || own.voters.length === 0 || this.#isStateAheadOfLog() ? this.state.configuration : own;
  }

  /** Returns true if this node reads the log itself instead of following a voter. */
  isInGroup(self: MemberId): boolean {
    return this.#consensus !== undefined && (!this.hasVoters || isInConfiguration(this.configuration, self));
  }

  /** Returns true if this node would consider itself a member of the group after restarting from its own disk. */
  wouldReturnToGroup(self: MemberId): boolean {
    const raft = this.#consensus;
    return raft !== undefined && (isInConfiguration(raft.configuration, self) || !raft.isConfigurationDurable);
  }

  /**
   * Handles the case where this member was removed from the group while it was disconnected. To record the removal on
   * disk, it replaces the log with the state received from a voter, provided that the state covers the whole log.
   */
  forgetMembership(self: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const isDropped =
      this.#isStateAheadOfLog() && !isInConfiguration(this.state.configuration, self) && this.wouldReturnToGroup(self);
    if (!isDropped || (this.#consensus?.lastIndex ?? 0) > this.state.appliedIndex) return;
    this.shutDownRaft('this member was removed from the Raft group', now, effects);
    this.backlog.finish(now, effects);
    this.snapshots.installOwn(effects);
  }

  /**
   * Whether the state was received from a voter and is ahead of the log, and this node is not hearing from a leader. If
   * so, the group may have removed this member.
   */
  #isStateAheadOfLog(): boolean {
    const raft = this.#consensus;
    return raft !== undefined && !this.#hasLiveLeader && this.state.appliedIndex > raft.commitIndex;
  }

  /**
   * Returns true if the leader is known to be alive. Raft's own state is not enough to decide this, because learners
   * have no election timer and keep reporting a dead leader.
   */
  #hasLiveLeaderAt(now: MonotonicMs): boolean {
    if (this.raftLeader === undefined) return false;
    return this.isLeader || !this.hasVoters || now - this.#leaderHeardAt <= leaderSilentMs(this.#context.timing);
  }

  /** Raft's leader, or undefined once this node has left the group, because Raft then never learns of a new one. */
  get raftLeader(): MemberId | undefined {
    const raft = this.#consensus;
    if (!this.#wasRemoved || raft === undefined) return raft?.leader;
    return this.#isIn(raft.configuration) || this.#isIn(this.state.configuration) ? raft.leader : undefined;
  }

  #isIn(configuration: Configuration): boolean {
    return this.#self !== undefined && isInConfiguration(configuration, this.#self);
  }

  /** Starts to follow the leader that has removed this node from the group, so that the node keeps its lease. */
  #onRemoved(now: MonotonicMs): void {
    // A node that an operator has removed from the cluster has no lease to keep.
    if (this.#self !== undefined && this.state.isExcluded(this.#self)) return;
    const { leader, term } = this.#consensus as Consensus;
    this.#wasRemoved = true;
    if (leader === undefined || this.isLeader) return;
    this.#followedLeader = { leader: nodeIdOf(leader), term };
    this.#client.startWith(leader, now);
  }

  /** The time of the last entries or heartbeat from a leader. */
  get leaderHeardAt(): MonotonicMs {
    return this.#leaderHeardAt;
  }

  get isLeader(): boolean {
    return this.#consensus?.role === 'leader';
  }

  knownLeader(self: MemberId, now: MonotonicMs): KnownLeader {
    const raft = this.#consensus;
    // A node keeps serving while the leader fills its new log, and while its removal is being committed.
    const isInTransition =
      raft !== undefined &&
      (this.state.appliedIndex > raft.commitIndex || this.#isIn(this.state.configuration)) &&
      this.#hasLiveLeaderAt(now);
    if (raft === undefined || !(isInTransition || this.isInGroup(self))) {
      // A follower needs up to three intervals to notice that its voter is silent and to hear from another one.
      const silentMs = Math.max(leaderSilentMs(this.#context.timing), 4 * this.pace.intervalMs);
      const isFresh = now - this.#client.heardAt <= silentMs;
      return isFresh ? this.#followedLeader : { leader: undefined, term: this.#followedLeader.term };
    }
    return { leader: this.#hasLiveLeaderAt(now) && raft.leader ? nodeIdOf(raft.leader) : undefined, term: raft.term };
  }

  /** Opens this member's own log. Its entries are applied as Raft commits them. */
  open(self: MemberId, recovered: RecoveredLog, now: MonotonicMs, effects: ClusterEffect[], silentMs = 0): void {
    const { snapshot } = recovered;
    if (snapshot !== undefined && snapshot.meta.lastLog.index > this.state.appliedIndex) {
      this.snapshots.index = snapshot.meta.lastLog.index;
      const image = snapshot.size === undefined ? inOneTurn(readImage(snapshot.bytes)) : this.preloaded;
      this.#replaceState(snapshot.meta, present(image, 'a large snapshot must be loaded first'), now, effects);
    }
    this.preloaded = undefined;
    const { config, random, ownMember } = this.#context;
    ownMember.timing.adopt(now, effects, this.state.creation === undefined ? findCreationRecord(recovered) : undefined);
    const { raftInput } = ownMember.timing;
    const { clockDrift, heartbeatMs, electionMs } = raftInput.timing;
    const raft = new Raft(
      { ...config.raft, clockDrift, heartbeatMs, electionMs, silentMs },
      self,
      recovered,
      random,
      now,
    );
    raft.step(raftInput, now, []);
    raft.step({ kind: 'diskSpace', space: this.#diskSpace }, now, []);
    this.#openWith(raft, self, now, effects);
  }

  /** Opens the log stored in a standalone etcd, and tries to become the leader. */
  openShared(self: MemberId, log: EtcdLog, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#sharedLog = log;
    this.#openWith(log, self, now, effects);
  }

  #openWith(consensus: Consensus, self: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    assert(this.#consensus === undefined, 'a replica must open its log only once');
    this.#self = self;
    this.#consensus = consensus;
    this.tick(now, effects);
  }

  onEtcd(input: EtcdInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#sharedLog === undefined || this.#isRaftShutDown) return;
    const out: ConsensusEffect[] = [];
    this.#sharedLog.onEtcd(input, now, out);
    this.#perform(out, now, effects);
  }

  /**
   * Shuts down Raft after this member has left the group. The member steps down if it is the leader, rejects pending
   * requests, and ignores further Raft messages.
   */
  shutDownRaft(reason: string, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isRaftShutDown) return;
    const out: ConsensusEffect[] = [];
    this.#consensus?.step({ kind: 'persistFailed', reason }, now, out);
    this.#isRaftShutDown = true;
    const last = out.filter((effect) => effect.kind !== 'stop');
    this.#perform(last, now, effects);
  }

  step(input: RaftInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#consensus === undefined || (this.#isRaftShutDown && !('requestId' in input))) return;
    const out: ConsensusEffect[] = [];
    this.#consensus.step(input, now, out);
    this.#perform(out, now, effects);
  }

  /** Appends commands if this node is the leader. The outcome is not reported. */
  propose(items: readonly Uint8Array[], now: MonotonicMs, effects: ClusterEffect[]): void {
    this.step({ kind: 'propose', requestId: this.#context.nextRequestId(), items }, now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#hasLiveLeader = this.#hasLiveLeaderAt(now);
    this.tickLog(now, effects);
    this.#pushIfDue(now, effects);
    this.backlog.tick(now, effects);
    this.snapshots.tick(now, effects);
  }

  /** The part of {@link tick} that writes, sends and applies entries. The rest has deadlines of its own. */
  tickLog(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#consensus === undefined || this.#isRaftShutDown) return;
    const out: ConsensusEffect[] = [];
    this.#consensus.tick(now, out);
    this.#perform(out, now, effects);
  }

  logDeadline(): MonotonicMs {
    const raft = this.#isRaftShutDown ? undefined : this.#consensus;
    return raft?.nextDeadline() ?? Number.POSITIVE_INFINITY;
  }

  /** The deadline of the work that follows from applied entries. */
  stateDeadline(): MonotonicMs {
    return Math.min(this.#followers.pushAt, this.backlog.nextDeadline(), this.snapshots.nextDeadline());
  }

  /** Called when a connection to `peer` has ended or could not be opened. */
  onPeerUnreachable(peer: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#client.onUnreachable(peer, now);
    this.step({ kind: 'peerUnreachable', peer }, now, effects);
  }

  onPeerBacklog(peer: MemberId, change: BacklogChange, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.links.onChange(peer, change, now);
    if (change === 'advanced') this.step({ kind: 'peerReceiving', peer }, now, effects);
    else if (change === 'ended' && this.#followers.onDrained(peer, this.state.appliedIndex, now))
      this.respondToPoll(peer, undefined, now, effects);
  }

  /** Called when a node that follows this one has received its snapshot. */
  onSnapshotFollowed(follower: MemberId, index: LogIndex, now: MonotonicMs): void {
    this.#followers.onSnapshotSent(follower, index, now);
  }

  /** Returns the time at which a node outside the group should next call {@link follow}. */
  nextFollowDeadline(): MonotonicMs {
    return this.#client.nextDeadline();
  }

  /** Polls a voter for new entries, if a poll is due. */
  follow(choice: FollowChoice, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { followed, hasResponded } = this.#client;
    const { ownMember, router } = this.#context;
    // A new learner would ignore the responses, which would only compete with the leader's transfer.
    if (this.#hasLiveLeaderAt(now)) return this.#client.skipPoll(this.#consensus?.leader, now);
    // Switching voters would restart a transfer, which is worthwhile only to keep a lease.
    const isReceiving = followed !== undefined && this.catchUp.progress(now)?.from === nodeIdOf(followed);
    const toleratesSilence = isReceiving && now >= ownMember.shardingDriver.sharding.leaseUntil;
    const voter = this.#client.poll(
      { ...choice, leader: this.#followedLeader.leader },
      now,
      toleratesSilence,
      isReceiving,
    );
    if (voter === undefined) return;
    if (voter !== followed) this.#context.hasChanged = true;
    ownMember.shardingDriver.renewThrough(voter, now, effects);
    const poll = {
      kind: 'follow',
      appliedIndex: this.state.appliedIndex,
      reads: ownMember.features.reads,
    } as const;
    router.send(voter, poll, effects, hasResponded && voter === followed ? 'routine' : undefined);
  }

  /** Sends a lease message to the followed voter, if there is one. A poll follows in the same turn. */
  sendThroughVoter(bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { followed, hasResponded } = this.#client;
    // With a lease, a joining node would be assigned shards long before it learns about them.
    if (followed === undefined || this.catchUp.isReplayingLog) return;
    const when = hasResponded ? 'routine' : undefined;
    this.#context.router.send(followed, { kind: 'lease', bytes, relayFor: undefined }, effects, when);
    this.#client.onRenewal(now);
  }

  /** Responds to a follower's poll. Without a leader, not responding makes the follower switch to another voter. */
  respondToPoll(to: MemberId, when: 'routine' | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#hasLiveLeaderAt(now)) this.#sendEntries(to, when, now, effects);
  }

  check(): void {
    this.#consensus?.check();
  }

  onPeerMessage(from: MemberId, message: ReplicaMessage, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { features } = this.#context.ownMember;
    switch (message.kind) {
      case 'raft':
        this.#onRaftBytes(from, message.bytes, now, effects);
        return;
      case 'follow':
        // Without a leader, this node's entries may be stale. Not responding makes the follower switch to another
        // voter.
        if (!this.#hasLiveLeaderAt(now) || !features.mayFollow(from, message.reads, effects)) return;
        if (this.#followers.onFollow(from, message.appliedIndex, now, this.links.has(from)))
          this.#onPoll(from, now, effects);
        return;
      case 'followEntries':
        this.#onFollowEntries(from, message, now, effects);
        return;
      case 'snapshotChunk':
        if (message.forRaft || (this.#acceptsFollowResponses(now) && this.#client.onHeard(from, now)))
          this.snapshots.onChunk(from, message, now, effects);
        return;
      case 'snapshotAck':
        this.snapshots.onAck(from, message, now, effects);
        return;
      case 'digest':
      case 'digestDiffers':
        this.stopReason ??= this.#checksums.onMessage(from, message, effects);
        return;
      default:
        unreachable(message);
    }
  }

  /** Called when a snapshot requested by `saveSnapshot` is durable. */
  onSnapshotSaved(meta: SnapshotMeta, firstIndex: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.snapshots.onSaved(meta.lastLog.index);
    this.step({ kind: 'compacted', meta, firstIndex }, now, effects);
  }

  onSnapshotRefused(): void {
    this.snapshots.onRefused();
  }

  onInstallRefused(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.snapshots.onInstallRefused();
    this.step({ kind: 'installRefused' }, now, effects);
    // The log that the snapshot would replace may be using the space that the snapshot needs.
    this.snapshots.takeUrgently(now, effects);
  }

  /** Called when the installation requested by `installSnapshot` is durable. */
  onSnapshotInstalled(meta: SnapshotMeta, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.snapshots.onInstalled(meta, now, effects, (image, at, out) => {
      if (meta.lastLog.index > this.state.appliedIndex) this.#replaceState(meta, image, at, out);
      if (!this.state.isLoading) this.step({ kind: 'snapshotInstalled', meta }, at, out);
    });
  }

  /** Records how much space is left for the log to grow. */
  setDiskSpace(diskSpace: DiskSpace, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#diskSpace === diskSpace) return;
    this.#diskSpace = diskSpace;
    this.step({ kind: 'diskSpace', space: diskSpace }, now, effects);
    if (diskSpace !== 'enough' && this.#consensus !== undefined) this.snapshots.takeUrgently(now, effects);
  }

  get isShortOfDiskSpace(): boolean {
    return this.#diskSpace !== 'enough';
  }

  #onPoll(from: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const isCurrent = this.#followers.hasApplied(from, this.state.appliedIndex);
    const when = isCurrent ? this.#context.ownMember.shardingDriver.relay.onPoll(from) : undefined;
    if (when !== 'deferred') this.#sendEntries(from, when, now, effects);
  }

  #onRaftBytes(from: MemberId, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#consensus === undefined) return;
    const message = decodeRaftMessage(bytes);
    if (message instanceof DecodeError) {
      this.messagesDropped += 1;
      return;
    }
    this.messagesReceived += 1;
    if (message.kind === 'heartbeatResp') this.#context.router.onResponse(from, now);
    this.step({ kind: 'message', from, message }, now, effects);
    // Check the sender after the step, so that the first message from a new leader also updates the time.
    if (from !== this.#consensus.leader) return;
    // A leader that has lost its quorum still asks for votes and rejects reads, which must not count as leading.
    if (message.kind !== 'appendReq' && message.kind !== 'heartbeat') return;
    this.#leaderHeardAt = now;
    this.catchUp.onCommitIndex(from, message.commit, now);
  }

  #perform(out: readonly ConsensusEffect[], now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const effect of out) this.#performOne(effect, now, effects);
  }

  #performOne(effect: ConsensusEffect, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember, clusterJoin } = this.#context;
    if (ownMember.features.isWithheld(effect)) return;
    switch (effect.kind) {
      case 'persist':
        effects.push({ kind: 'persist', batch: effect.batch });
        return;
      case 'send': {
        this.messagesSent += 1;
        const { router } = this.#context;
        const { to, message } = effect;
        // The leader lease ends with this message, which the sharding core must learn in the same turn.
        if (message.kind === 'timeoutNow') this.#context.hasOnlyStoreTraffic = false;
        const when = effect.when ?? router.periodicMode(to, now);
        router.send(to, { kind: 'raft', bytes: encodeRaftMessage(message, this.#scratch) }, effects, when);
        return;
      }
      case 'commit':
        this.#apply(effect.entries, now, effects);
        return;
      case 'reply':
        ownMember.onRaftReply(effect.requestId, effect.outcome, now, effects);
        return;
      case 'streamSnapshot':
        this.#context.hasOnlyStoreTraffic = false;
        this.snapshots.send(effect.to, true, now, effects);
        return;
      case 'installSnapshot':
        this.snapshots.install(effect.meta, now, effects);
        return;
      case 'notify':
        ownMember.onRaftEvent(effect.event, now, effects);
        return;
      case 'stop':
        this.stopReason = effect.reason;
        return;
      case 'requestEtcd':
      case 'watchEtcd':
      case 'unwatchEtcd':
        effects.push({ kind: 'etcd', request: effect });
        return;
      case 'belongs':
        clusterJoin.onClusterIdentified(effect, now, effects);
        return;
      case 'image':
        if (effect.meta.lastLog.index > this.state.appliedIndex)
          this.#replaceState(effect.meta, inOneTurn(readImage(effect.bytes)), now, effects);
        this.snapshots.index = effect.meta.lastLog.index;
        return;
      case 'imageKept':
        this.snapshots.onSaved(effect.index);
        return;
      case 'imageGivenUp':
        this.snapshots.onRefused();
        return;
      default:
        unreachable(effect);
    }
  }

  #apply(entries: readonly Entry[], now: MonotonicMs, effects: ClusterEffect[]): void {
    let last = this.state.appliedIndex;
    const before = this.state.configuration;
    for (const entry of entries) {
      // A node that followed a voter before it became a member may already have applied this entry.
      if (entry.index > this.state.appliedIndex && !this.#applyOne(entry, now, effects)) return;
      last = entry.index;
    }
    const after = this.state.configuration;
    const wasRemoved = after !== before && this.hasVoters && this.#isIn(before) && !this.#isIn(after);
    if (wasRemoved) this.#onRemoved(now);
    this.#context.ownMember.onApplied(this.state.appliedIndex, now, effects);
    this.step({ kind: 'applied', index: last }, now, effects);
    this.#followers.schedulePush(now);
    this.#pushIfDue(now, effects);
    this.snapshots.onApplied(last, now, effects);
  }

  #pushIfDue(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#followers.pushAt) return;
    for (const member of this.#followers.startPush(now)) this.#sendEntries(member, undefined, now, effects);
  }

  /** Returns false if the entry cannot be read, in which case this node stops and applies no more entries. */
  #applyOne(entry: Entry, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const applied = applyEntry(this.state, entry, 'deferred');
    if (typeof applied === 'string') {
      this.stopReason = applied;
      return false;
    }
    this.#followers.remember(entry, this.state.kv.imageBytes);
    if (applied.kind !== 'kvDeferred') this.#followers.endPushPause();
    if (applied.kind === 'feature') this.#followers.forgetFollowers();
    this.snapshots.onEntry(entry.index, entry.data.length);
    if (applied.kind === 'kvDeferred') this.backlog.add(entry, this.#applyToStore(entry, applied), now, effects);
    else this.#context.ownMember.onCommand(entry, applied, now, effects);
    if (this.#checksums.isDue(entry.index)) this.#reportDigest(entry.index, now, effects);
    return !this.backlog.isHalted;
  }

  *#applyToStore(
    entry: Entry,
    { bytes, facts }: Extract<Applied, { kind: 'kvDeferred' }>,
  ): Steps<Continuation | undefined> {
    const { ownMember } = this.#context;
    let batch: KvBatch;
    try {
      batch = decodeKvBatch(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.stopReason = unreadableEntry(entry.index, error);
      return undefined;
    }
    const replies = yield* this.state.kv.applySteps(facts, batch, ownMember.kv.wantedResults(entry), this.backlog.work);
    return (now, effects) => ownMember.onCommand(entry, { kind: 'kv', replies }, now, effects);
  }

  #reportDigest(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    const digest = this.state.beginDigest(this.#shardImage());
    const report: Continuation = (_at, out) => {
      this.stopReason ??= this.#checksums.onApplied(index, digest(), out);
    };
    if (this.backlog.isBusy) this.backlog.afterUnlessReplaced(report);
    else report(now, effects);
  }

  /** Sends a follower the entries that it is missing, or an empty message as a heartbeat. */
  #sendEntries(to: MemberId, when: 'routine' | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { leader, term } = this.#consensus as Consensus;
    const { appliedIndex: commitIndex } = this.state;
    const entries = this.snapshots.isSendingTo(to)
      ? []
      : this.#followers.take(to, commitIndex, now, this.links.has(to));
    if (entries === undefined) this.snapshots.send(to, false, now, effects);
    const message = {
      kind: 'followEntries',
      leader: leader !== undefined && this.#hasLiveLeaderAt(now) ? nodeIdOf(leader) : undefined,
      term,
      commitIndex,
      entries: entries ?? [],
    } as const;
    if (isBulk(message.entries)) this.#context.router.send(to, { ...message, entries: [] }, effects, when);
    this.#context.router.send(to, message, effects, when);
  }

  /**
   * A member that has a leader updates its state only from its own log, so that a late response cannot change state
   * that the leader has already used for planning.
   */
  #acceptsFollowResponses(now: MonotonicMs): boolean {
    return !this.state.isLoading && !this.#hasLiveLeaderAt(now);
  }

  #onFollowEntries(
    from: MemberId,
    message: Extract<PeerMessage, { kind: 'followEntries' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (!this.#acceptsFollowResponses(now)) return;
    const isFollowed = this.#client.onHeard(from, now);
    if (isFollowed) {
      if (message.leader !== this.#followedLeader.leader || message.term !== this.#followedLeader.term)
        this.#context.hasChanged = true;
      this.#followedLeader = { leader: message.leader, term: message.term };
      this.catchUp.onCommitIndex(from, message.commitIndex, now);
    }
    // The entries of a previous voter count too, because it would not resend them in time if this node returned to it.
    const entries = entriesAfterApplied(message.entries, this.state.appliedIndex);
    if (entries.length > 0) {
      for (const entry of entries) if (!this.#applyOne(entry, now, effects)) return;
      this.#context.ownMember.onApplied(this.state.appliedIndex, now, effects);
      if (isFollowed && this.state.appliedIndex < message.commitIndex) this.#client.pollNow(now);
    } else if (isFollowed && (message.entries[0]?.index ?? 0) > this.state.appliedIndex + 1) {
      this.#client.pollNow(now);
    }
  }

  /** Handles a snapshot from the followed voter. */
  onFollowedState(
    meta: SnapshotMeta,
    image: ReadImage | DecodeError,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (this.state.isLoading || this.#hasLiveLeaderAt(now) || meta.lastLog.index <= this.state.appliedIndex) return;
    this.#replaceState(meta, image, now, effects);
    this.#client.pollNow(now);
  }

  #replaceState(meta: SnapshotMeta, image: ReadImage | DecodeError, now: MonotonicMs, effects: ClusterEffect[]): void {
    // The checksum matched, so the image is intact, but it uses a format version that this node does not know.
    if (image instanceof DecodeError) {
      this.stopReason = unreadableSnapshot(meta, image);
      return;
    }
    const shardImage = this.state.replaceBy(meta, image);
    this.backlog.onReplaced();
    this.#followers.forgetEntries();
    this.#checksums.onRestored();
    this.#context.ownMember.onSnapshot(meta.lastLog.index, shardImage, now, effects);
  }

  #shardImage(): Uint8Array {
    return this.#context.ownMember.shardingDriver.sharding.image();
  }

  /**
   * Returns a generator that serializes the replicated state incrementally, or undefined if there is no state yet. The
   * image reflects the state at the time of the first step, when the backlog must be idle.
   */
  image(): { readonly meta: SnapshotMeta; readonly steps: Steps<Uint8Array> } | undefined {
    const meta = this.#imageMeta();
    return meta && { meta, steps: this.state.imageSteps(this.#shardImage()) };
  }

  /** Like {@link image}, but the result is serialized only as it is read. */
  openImage(): { readonly meta: SnapshotMeta; readonly steps: Steps<OpenImage> } | undefined {
    const meta = this.#imageMeta();
    return meta && { meta, steps: this.state.openImage(this.#shardImage()) };
  }

  #imageMeta(): SnapshotMeta | undefined {
    const { clusterId, state } = this;
    if (clusterId === undefined || state.appliedIndex === NO_INDEX || state.isLoading) return undefined;
    assert(!this.backlog.isBusy, 'an image must not be taken while the store lags behind the applied index');
    return state.metaFor(clusterId);
  }
}

/** Returns true if the member is a learner, or a voter in either half of a joint configuration. */
function isInConfiguration({ voters, votersOutgoing, learners }: Configuration, member: MemberId): boolean {
  return voters.includes(member) || votersOutgoing.includes(member) || learners.includes(member);
}
