/** Drains or stops the node. It executes {@link LeaveSteps} and responds to drain requests. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { followPace } from '../../../model/cluster/follow-pace.ts';
import { type MemberId, type NodeId, nodeIdOf, type RequestId } from '../../../model/ids.ts';
import { worstElectionMs } from '../../../model/cluster/timing.ts';
import type { BaseContext } from '../base-context.ts';
import { REPLACEMENT_TIMEOUT_MS } from '../config.ts';
import { refusal, reply, warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Autopilot } from './autopilot.ts';
import type { ClusterSize } from './cluster-size.ts';
import { type LeavePhase, type LeaveStep, LeaveSteps } from './leave-steps.ts';

/**
 * How long the leader keeps sending entries to a member that it has removed (raft.md 9.2), plus a margin for a slow
 * disk.
 */
const REMOVAL_REPLICATION_MS = 1_500;
/** A stopping node waits this many election timeouts for a leader. */
const LEADERLESS_ELECTIONS = 3;
/** The limit on that wait if too few voters are running to elect one, as when the whole cluster is being stopped. */
const NO_QUORUM_MS = 750;
/** The time that a new leader needs to learn which nodes can accept shards, in lease renewal intervals. */
const RENEWAL_INTERVALS = 2.5;
const NO_DECISION =
  'the leader did not respond in time, so this node is stopping but remains a voter: ' +
  'until it returns, the cluster can tolerate one less failure';
const NOT_REPLACED =
  'no spare node took over the vote in time, so this node remains a voter and the cluster may have lost its quorum: ' +
  'restart it with its data, and raise --replacement-timeout';
/**
 * A voter whose replacement is still catching up after this long is needed for the quorum. Otherwise, the leader would
 * have let it stop (stop-plan.ts).
 */
const NEEDED_AFTER_MS = 3_000;
/**
 * The replacement timeout is extended by a few syncs on a slow disk, and again once the replacement is in the log.
 * Together, the extensions stay within the 10 s that the supervisor's stop timeout should add.
 */
const SLOW_DISK_SYNCS = 3;
const SLOW_DISK_MS_MAX = 6_000;
const REPLACEMENT_COMMIT_MS = 3_000;
/** With syncs this slow, a leader has no time to drain first, and then wait for an election and its replacement. */
const VERY_SLOW_SYNC_MS = 1_000;
/** A longer gap between reports of a leader may hide an election. The voters are asked every 250 ms. */
const LEADER_REPORT_GAP_MS = 1_000;

interface GracefulLeaveContext extends Pick<BaseContext, 'config' | 'router' | 'timing'> {
  readonly gossip: Pick<Gossip, 'leave' | 'publishDrained'>;
  readonly ownMember: {
    readonly autopilot: Pick<Autopilot, 'handOverAt' | 'handOverToStop' | 'isLast'>;
    readonly replica: Pick<
      Replica,
      | 'clusterId'
      | 'configuration'
      | 'forgetMembership'
      | 'hasVoters'
      | 'isInGroup'
      | 'isLeader'
      | 'knownLeader'
      | 'raft'
      | 'shutDownRaft'
      | 'state'
      | 'wouldReturnToGroup'
    >;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'isDrained' | 'sharding' | 'step' | 'undrain'>;
    readonly size: Pick<ClusterSize, 'votersMin'>;
  };
  readonly peers: Pick<Peers, 'alive' | 'hasLeft' | 'isLeaving' | 'peer' | 'withVoterRole'>;
}

export class GracefulLeave {
  readonly #context: GracefulLeaveContext;
  readonly #drains: Set<RequestId> = new Set();
  #steps: LeaveSteps | undefined;
  /** The `stopServing` request, until it gets its reply. */
  #servingRequest: RequestId | undefined;
  #leaveRequest: RequestId | undefined;
  #startedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #hasWaitedForSpare = false;
  #isNotReplaced = false;
  #isDraining = false;
  /** The time at which the leader reported that this member had been removed from the group. */
  #removedAt: MonotonicMs | undefined;
  #isRetired = false;
  /** Whether the leader has allowed this node to stop and keep its vote. */
  #keepsVote = false;
  /**
   * Whether this node was the only voter at some point while stopping, in which case a second voter is its successor.
   */
  #wasOnlyVoter = false;
  /** The leader that was most recently notified of the stop. */
  #notifiedLeader: MemberId | undefined;
  /** The period in which other voters have reported a leader that does not respond to this node. */
  #cutOff: { readonly since: MonotonicMs; readonly until: MonotonicMs } | undefined;
  #leaderlessSince: MonotonicMs | undefined;
  #leaderSince: MonotonicMs | undefined;
  /** Whether a stopping leader, possibly this node, has determined that no node can take shards. */
  #isDrainFutile = false;

  constructor(context: GracefulLeaveContext) {
    this.#context = context;
  }

  /**
   * Whether the lease has been released, in which case the node does not serve any shards, regardless of the shard map.
   */
  get hasReleased(): boolean {
    return this.phase === 'leaving' || this.phase === 'gone';
  }

  /** The current phase of the graceful stop, or undefined if the node is not stopping. */
  get phase(): LeavePhase | undefined {
    return this.#steps?.phase;
  }

  /** Whether the node is handing off its shards, either on request or because it is stopping. */
  get isDraining(): boolean {
    return this.#isDraining;
  }

  nextDeadline(): MonotonicMs {
    return this.#steps?.nextDeadline() ?? Number.POSITIVE_INFINITY;
  }

  /** Begins a stop that pauses once the node no longer serves shards, until `leave` is called. */
  stopServing(requestId: RequestId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#steps === undefined) {
      this.#servingRequest = requestId;
      this.#begin(requestId, now);
    } else reply(requestId, refusal('REFUSED', 'the node is already stopping'), effects);
  }

  leave(requestId: RequestId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#leaveRequest === undefined) {
      this.#leaveRequest = requestId;
      this.#begin(requestId, now);
    } else reply(requestId, refusal('REFUSED', 'the node is already stopping'), effects);
  }

  #begin(requestId: RequestId, now: MonotonicMs): void {
    // Moving shards can take as long as the application's timeout for releasing them (O-20).
    const { ackTimeoutMs } = this.#context.ownMember.shardingDriver.sharding;
    const { releaseTimeoutMs } = this.#context.config.sharding;
    this.#startedAt = Math.min(this.#startedAt, now);
    this.#steps ??= new LeaveSteps(requestId, now, ackTimeoutMs, releaseTimeoutMs);
  }

  drain(requestId: RequestId, now: MonotonicMs, effects: ClusterEffect[], isStopping = false): void {
    if (!this.#hasOthers()) {
      reply(requestId, refusal('REFUSED', 'there is no other node to take the shards'), effects);
      return;
    }
    this.#isDraining = true;
    this.#drains.add(requestId);
    if (this.#steps === undefined && !isStopping) this.#context.gossip.publishDrained(true, now, effects);
    this.#context.ownMember.shardingDriver.step({ kind: 'drain', isStopping }, now, effects);
  }

  /** Cancels a drain, so that this node gets shards again. It also succeeds if the node was not draining. */
  undrain(requestId: RequestId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#steps !== undefined) {
      reply(requestId, refusal('REFUSED', 'the node is stopping'), effects);
      return;
    }
    this.#isDraining = false;
    for (const waiting of this.#drains) reply(waiting, refusal('REFUSED', 'the drain was cancelled'), effects);
    this.#drains.clear();
    this.#context.gossip.publishDrained(false, now, effects);
    this.#context.ownMember.shardingDriver.undrain(now, effects);
    reply(requestId, { kind: 'done', count: 1 }, effects);
  }

  /** Called when the leader has removed this member from the group. */
  onRetired(from: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#steps === undefined || from !== this.#notifiedLeader) return;
    this.#removedAt ??= now;
    this.#settleRetirement(now, effects);
  }

  /** Called when the leader has decided that this node keeps its vote. */
  onVoteKept(from: MemberId): void {
    if (this.#steps === undefined || from !== this.#notifiedLeader) return;
    // Gossip may not have introduced a new spare node to the leader yet, so ask again if the quorum depends on it.
    this.#keepsVote ||= !this.#canBeReplaced() || this.#hasQuorumWithout(this.#context.ownMember.self);
  }

  /**
   * Called when a voter has reported that it has a leader. A leader that stays in office without contact with this node
   * has a quorum without it, so this node can stop, and is replaced after it has left.
   */
  onLeaderReported(from: MemberId, now: MonotonicMs): void {
    const { ownMember, timing } = this.#context;
    if (!this.#hasWaitedForSpare) return;
    const before = this.#cutOff;
    const isInContact = ownMember.replica.isLeader || from === ownMember.replica.raft?.leader;
    const since = isInContact || before === undefined || now - before.until > LEADER_REPORT_GAP_MS ? now : before.since;
    this.#cutOff = { since, until: now };
    if (now - since >= 2 * LEADER_REPORT_GAP_MS + LEADERLESS_ELECTIONS * timing.electionMs)
      this.#keepsVote ||= this.#hasQuorumWithout(ownMember.self);
  }

  /** Called when the leader is stopping and no node can take this node's shards. */
  onEndDrain(): void {
    if (this.#steps !== undefined) this.#isDrainFutile = true;
  }

  /**
   * Waits until the removal, which the leader commits without this node, has also reached this node's log. Otherwise,
   * if the node were later started alone, it would wait for a quorum of former voters or consider itself the only
   * voter.
   */
  #settleRetirement(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#removedAt === undefined || this.#isRetired) return;
    const { replica, self } = this.#context.ownMember;
    if (replica.wouldReturnToGroup(self) && now - this.#removedAt < REMOVAL_REPLICATION_MS) return;
    this.#isRetired = true;
    replica.shutDownRaft('this node is no longer a voter', now, effects);
  }

  /** Continues a drain after the node has switched to another cluster. */
  onNewOwnMember(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isDraining) this.#context.ownMember.shardingDriver.step({ kind: 'drain' }, now, effects);
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#respondToDrains(effects);
    const { shardingDriver, replica, self } = this.#context.ownMember;
    this.#leaderSince = replica.isLeader ? (this.#leaderSince ?? now) : undefined;
    if (this.#steps === undefined) return;
    this.#settleRetirement(now, effects);
    this.#endFutileDrains(this.#steps, now, effects);
    const { voters, votersOutgoing } = replica.configuration;
    this.#wasOnlyVoter ||= replica.isLeader && voters.length === 1 && votersOutgoing.length === 0;
    const keepsShards = this.#context.config.sharding.restartGraceMs > 0;
    const isFollowing = !replica.isLeader && replica.raft?.leader !== undefined;
    const mustRetire = this.#mustRetire(now);
    const awaitsSpare = mustRetire && !this.hasReleased && this.#canBeReplaced();
    this.#hasWaitedForSpare ||= awaitsSpare && this.phase === 'retiring' && now - this.#startedAt >= NEEDED_AFTER_MS;
    const isBeingReplaced = mustRetire && this.#isBeingReplaced();
    const replacementUntil = this.#startedAt + this.#replacementMs(isBeingReplaced);
    const isDiskVerySlow = (replica.raft?.sustainedSyncMs ?? 0) >= VERY_SLOW_SYNC_MS;
    const input = {
      hasOthers: this.#hasOthers() && !this.#isDrainFutile,
      mustDrain: (shardingDriver.sharding.isOwner || shardingDriver.sharding.isReleasing) && !keepsShards,
      isMoving: shardingDriver.sharding.isMoving,
      mustReleaseFirst: keepsShards && isFollowing,
      mustTransferFirst: keepsShards && !isFollowing,
      mustPause: this.#leaveRequest === undefined,
      isDrained: shardingDriver.isDrained,
      mustRetire,
      mustRetireEarly: awaitsSpare && replica.isLeader && isDiskVerySlow && !this.#hasQuorumWithout(self),
      isHurried: this.#hasLocalVotersOnly(),
      // Transfers to spare nodes load the voters, so a slow election is no reason to give up.
      leaderlessUntil: this.#leaderlessUntil(now, awaitsSpare || isBeingReplaced),
      isLeaderOverdue: this.#isLeaderOverdue(now),
      replacementUntil: awaitsSpare || isBeingReplaced ? replacementUntil : undefined,
      earlyRetryAt: this.#nextEarlyRetry(now),
    };
    for (const step of this.#steps.evaluate(input, now)) {
      if (step === 'release' && (voters.includes(self) || isBeingReplaced)) {
        // The spare node may have failed, or another voter may have given up first.
        const hasLostQuorum = this.#hasWaitedForSpare && !this.#hasQuorumWithout(self);
        this.#isNotReplaced = !input.isHurried && (awaitsSpare || isBeingReplaced || hasLostQuorum);
        if (mustRetire && !this.#isNotReplaced) warn(NO_DECISION, effects);
      }
      this.#performStep(step, this.#steps, now, effects);
    }
  }

  #replacementMs(isBeingReplaced: boolean): number {
    const { config, ownMember } = this.#context;
    const syncMs = ownMember.replica.raft?.sustainedSyncMs ?? 0;
    const slowDiskMs = Math.min(SLOW_DISK_MS_MAX, SLOW_DISK_SYNCS * syncMs);
    return (
      (config.replacementTimeoutMs ?? REPLACEMENT_TIMEOUT_MS) +
      slowDiskMs +
      (isBeingReplaced ? REPLACEMENT_COMMIT_MS : 0)
    );
  }

  /** Performs the last step, which is to respond to the stop request. */
  onLeftGossip(effects: ClusterEffect[]): void {
    if (this.#steps === undefined || this.#leaveRequest === undefined || this.#steps.phase === 'gone') return;
    this.#steps.onLeftGossip();
    const outcome = this.#isNotReplaced
      ? refusal('OUTCOME_UNKNOWN', NOT_REPLACED)
      : ({ kind: 'done', count: 1 } as const);
    this.#respondToStopServing(effects);
    reply(this.#leaveRequest, outcome, effects);
  }

  #respondToStopServing(effects: ClusterEffect[]): void {
    if (this.#servingRequest !== undefined) reply(this.#servingRequest, { kind: 'done', count: 1 }, effects);
    this.#servingRequest = undefined;
  }

  /**
   * Cancels drains that cannot complete. Otherwise, when all nodes stop at once, the others would wait for their
   * drains, and leadership would pass from one to the next.
   */
  #endFutileDrains({ requestId }: LeaveSteps, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember, peers, router } = this.#context;
    const { sharding } = ownMember.shardingDriver;
    const renewalsMs = RENEWAL_INTERVALS * followPace(this.#context.timing).intervalMs;
    if (this.#isDrainFutile || !sharding.hasNoCandidates || now < (this.#leaderSince ?? now) + renewalsMs) return;
    this.#isDrainFutile = true;
    for (const { node } of sharding.activeMap()?.owners ?? []) {
      const peer = peers.peer(node);
      if (peer?.isAlive === true && peer.member !== ownMember.self)
        router.send(peer.member, { kind: 'request', id: requestId, subject: 'endDrain' }, effects);
    }
  }

  #performStep(step: LeaveStep, { requestId }: LeaveSteps, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, ownMember, router, gossip } = this.#context;
    const { replica, shardingDriver, autopilot, self } = ownMember;
    if (step === 'drain') {
      this.#isDraining = true;
      shardingDriver.step({ kind: 'drain', isStopping: true }, now, effects);
    } else if (step === 'stopServing') shardingDriver.step({ kind: 'stopping' }, now, effects);
    else if (step === 'pause') this.#respondToStopServing(effects);
    else if (step === 'requestRetirement') {
      const leader = replica.raft?.leader;
      // Only nodes that have a leader respond to `describe`.
      for (const voter of this.#hasWaitedForSpare ? replica.configuration.voters : [])
        if (voter !== self) router.send(voter, { kind: 'request', id: requestId, subject: 'describe' }, effects);
      if (replica.isLeader) autopilot.handOverToStop(now, effects, this.#notifiedLeader);
      else if (leader !== undefined) {
        this.#notifiedLeader = leader;
        const mayBeRemoved = this.#wasOnlyVoter || !replica.configuration.voters.includes(self);
        const subject = mayBeRemoved && !this.#isRemovalUnconfirmed() ? 'retire' : 'stopping';
        router.send(leader, { kind: 'request', id: requestId, subject }, effects);
      }
    } else if (step === 'release') {
      shardingDriver.step({ kind: 'stopping' }, now, effects);
      if (config.isAutoJoin) replica.forgetMembership(self, now, effects);
    } else if (step === 'leaveGossip') gossip.leave(now, effects);
    else this.onLeftGossip(effects);
  }

  /**
   * Returns true if this node still has to transfer leadership, or is waiting for the leader to decide about its
   * membership.
   */
  #mustRetire(now: MonotonicMs): boolean {
    const { peers, config, ownMember } = this.#context;
    const { replica, self, autopilot } = ownMember;
    // In a cluster without voters, the node only has to give up leadership, so that the other nodes do not have to wait
    // for its lease to expire.
    if (!replica.hasVoters) return replica.isLeader;
    if (this.#isRetired) return false;
    if (this.#removedAt !== undefined) return !this.#keepsVote;
    if (!replica.isInGroup(self)) return false;
    if (replica.isLeader) return !autopilot.isLast(now) && !this.#hasQuorumLeft();
    const { voters } = replica.configuration;
    const mayElect = voters.filter((voter) => peers.peer(voter)?.isAlive === true).length > voters.length / 2;
    const hasLeader = replica.knownLeader(self, now).leader !== undefined;
    // A leader that has just stepped down must send its lease release to the successor, or that would move its shards
    // despite the restart grace period.
    if (!config.isAutoJoin || this.#keepsVote || this.#mustKeepVote())
      return config.sharding.restartGraceMs > 0 && mayElect && !hasLeader;
    return mayElect || hasLeader;
  }

  /**
   * Returns true if the leader has nothing to decide, because the cluster may not shrink and no other node could take
   * over the vote.
   */
  #mustKeepVote(): boolean {
    const { replica, self, size } = this.#context.ownMember;
    const { voters, votersOutgoing } = replica.configuration;
    if (this.#wasOnlyVoter || !voters.includes(self) || votersOutgoing.length > 0) return false;
    const hasSpare = this.#context.peers
      .alive()
      .some(({ kind, member }) => kind === 'voter' && !voters.includes(member));
    return voters.length <= size.votersMin && !hasSpare && replica.configuration.learners.length === 0;
  }

  /** Returns true if this node votes, a spare node is running, and enough voters are left to commit the change. */
  #canBeReplaced(): boolean {
    const { peers, config, ownMember } = this.#context;
    const { replica, self } = ownMember;
    const { voters, votersOutgoing } = replica.configuration;
    if (!config.isAutoJoin || !this.#hasQuorumWithout(undefined)) return false;
    return (
      (voters.includes(self) || votersOutgoing.includes(self)) &&
      peers
        .withVoterRole()
        .some(
          ({ member, clusterId }) =>
            (clusterId ?? replica.clusterId) === replica.clusterId &&
            !voters.includes(member) &&
            this.#isRunning(member) &&
            !replica.state.isExcluded(member),
        )
    );
  }

  /**
   * Returns true if this node's replacement is in the log and can still be committed. That takes a majority of the old
   * voters too (raft.md 9.1), and gossip cannot tell whether the others are enough.
   */
  #isBeingReplaced(): boolean {
    const { replica, self } = this.#context.ownMember;
    const { voters, votersOutgoing } = replica.configuration;
    return !voters.includes(self) && votersOutgoing.includes(self) && this.#hasQuorumWithout(undefined, votersOutgoing);
  }

  #hasQuorumWithout(
    member: MemberId | undefined,
    voters: readonly MemberId[] = this.#context.ownMember.replica.configuration.voters,
  ): boolean {
    return voters.filter((voter) => voter !== member && this.#isRunning(voter)).length > voters.length / 2;
  }

  #isRunning(member: MemberId): boolean {
    const { peers } = this.#context;
    return peers.peer(member)?.isAlive === true && !peers.isLeaving(nodeIdOf(member));
  }

  /**
   * Returns the time of an early retry. A leader transfers leadership as soon as it has collected the other nodes' stop
   * requests, and a new leader is contacted immediately.
   */
  #nextEarlyRetry(now: MonotonicMs): MonotonicMs | undefined {
    const { replica, autopilot } = this.#context.ownMember;
    if (replica.isLeader) return autopilot.handOverAt;
    const leader = replica.raft?.leader;
    if (leader === undefined) return undefined;
    if (leader !== this.#notifiedLeader) return now;
    return this.#isRemovalUnconfirmed() ? this.#removedAt : undefined;
  }

  /**
   * Returns true if the leader has confirmed the removal but this node is still listed as a voter. The leader responds
   * to `retire` with `done` even if the node keeps its vote, so the node must send `stopping` to find out.
   */
  #isRemovalUnconfirmed(): boolean {
    const { replica, self } = this.#context.ownMember;
    return this.#removedAt !== undefined && replica.configuration.voters.includes(self);
  }

  #leftVoters(): NodeId[] {
    const { peers, ownMember } = this.#context;
    const { voters } = ownMember.replica.configuration;
    return voters.filter((voter) => peers.isLeaving(nodeIdOf(voter)) || peers.hasLeft(voter)).map(nodeIdOf);
  }

  /** Returns true if so many voters have stopped that the others cannot elect a leader. */
  #hasQuorumLeft(): boolean {
    return this.#leftVoters().length > Math.max(0, this.#context.ownMember.replica.configuration.voters.length - 1) / 2;
  }

  #leaderlessUntil(now: MonotonicMs, awaitsSpare: boolean): MonotonicMs | undefined {
    const { replica, self } = this.#context.ownMember;
    const { leader } = replica.knownLeader(self, now);
    // Gossip reports a stop sooner than Raft detects a silent leader.
    const hasLeader = leader !== undefined && !this.#leftVoters().includes(leader) && !this.#hasQuorumLeft();
    // A removed member no longer receives messages from the leader, so a separate timeout applies to it.
    const isLed = this.#removedAt !== undefined || hasLeader || awaitsSpare;
    this.#leaderlessSince = isLed ? undefined : (this.#leaderlessSince ?? now);
    if (this.#leaderlessSince === undefined) return undefined;
    const waitMs = LEADERLESS_ELECTIONS * this.#context.timing.electionMs;
    return this.#leaderlessSince + (this.#hasQuorumWithout(undefined) ? waitMs : Math.min(waitMs, NO_QUORUM_MS));
  }

  /**
   * A node outside the Raft group can miss a whole election, if it falls between two polls or while the node polls the
   * dead leader. Its lease renewals then get no response, although it still knows of a leader. An election does
   * not explain a longer silence, or the lack of responses to a removed node.
   */
  #isLeaderOverdue(now: MonotonicMs): boolean {
    const { replica, self, shardingDriver } = this.#context.ownMember;
    if (!replica.hasVoters || replica.isInGroup(self) || replica.state.isExcluded(self)) return false;
    const { intervalMs, retryMs } = followPace(this.#context.timing);
    const silentMs = now - shardingDriver.sharding.respondedAt;
    return silentMs > intervalMs + retryMs && silentMs < intervalMs + worstElectionMs(this.#context.timing);
  }

  /** Returns true if every node that may vote runs on this machine, and so can stand in for this one (raft.md 9.7). */
  #hasLocalVotersOnly(): boolean {
    const { config, peers, ownMember } = this.#context;
    if (config.hasStandIns !== true || ownMember.size.votersMin > 1) return false;
    const host = peers.peer(ownMember.self)?.raft.host;
    return peers.alive().every(({ kind, raft }) => kind !== 'voter' || raft.host === host);
  }

  /**
   * Returns true if this cluster has other live nodes that can own shards. A node without a cluster ID counts, because it
   * is joining, and can own shards before gossip has delivered its tag.
   */
  #hasOthers(): boolean {
    const { replica, self } = this.#context.ownMember;
    return this.#context.peers
      .alive()
      .some(
        (peer) =>
          peer.member !== self &&
          peer.kind !== 'non-member' &&
          (peer.clusterId ?? replica.clusterId) === replica.clusterId,
      );
  }

  #respondToDrains(effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    if (this.#drains.size === 0 || (config.kind !== 'non-member' && !ownMember.shardingDriver.isDrained)) return;
    for (const requestId of this.#drains) reply(requestId, { kind: 'done', count: 1 }, effects);
    this.#drains.clear();
  }
}
