/**
 * The leader role, which holds all state that exists only while this node leads its term (raft.md sections 4.5, 4.6, 5,
 * 6, 7.4 and 9; Raft §5.3, §5.4).
 *
 * After its election, the leader appends a `noop` in its own term. Once that entry has been committed and emitted in a
 * `commit` effect, the leader is *ready*. Only then does it serve reads, change the membership and hold a lease.
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { NO_INDEX } from '../../model/ids.ts';
import type { LogIndex, MemberId, RequestId } from '../../model/ids.ts';
import type { Configuration, EntryKind } from '../../model/cluster/log.ts';
import { encodeConfiguration } from '../../wire/raft/entry.ts';
import { CommitStall } from './commit-stall.ts';
import { leaderLeaseMs } from './config.ts';
import { becomeFollower, previousLeaseHolder } from './follower.ts';
import { configurationAfterJoint, planChange } from './membership-change.ts';
import type { MembershipChange, RaftMessage, RaftRefusal } from './messages.ts';
import { Progress } from './progress.ts';
import { hasQuorum, isJoint, isMember, isVoter, membersOf, quorumValue } from './quorum.ts';
import { ReadBarriers } from './read-index.ts';
import { batchDeadline, onAppendOk, onAppendRejected, onContact, lacksCommit, replicateTo } from './replication.ts';
import { Rounds } from './rounds.ts';
import type { LeaderRole, RaftState } from './state.ts';
import { Transfer } from './transfer.ts';

/**
 * The leader keeps sending messages to a removed member for this many election timeouts, so that the member learns of
 * its removal.
 */
const REMOVAL_TIMEOUTS = 4;

/**
 * The maximum delay before peers are notified of a new commit index. Every append also carries the index, so the notice
 * waits while clients are writing in quick succession, except for a peer whose own clients are waiting for it.
 */
export const COMMIT_NOTICE_MS = 3;

const DISK_FULL_REASON = "the leader's disk is full: free disk space, or transfer leadership to another node";
/** The number of recent heartbeat rounds that are always kept. They span at least one leader lease. */
const ROUNDS_KEPT = 16;

type PeerResponse = Extract<RaftMessage, { kind: 'appendOk' | 'appendRejected' | 'heartbeatResp' }>;

interface Proposal {
  readonly requestId: RequestId;
  readonly first: LogIndex;
  readonly last: LogIndex;
}

/**
 * Makes this node the leader. It is called in the same step that counts the deciding vote. `graceMs` is the extra time
 * that CheckQuorum gives the voters for their first responses.
 */
export function becomeLeader(state: RaftState<Leadership>, graceMs = 0): void {
  const priorLeaseHolder = previousLeaseHolder(state, state.log.lastLog.term);
  const leadership = new Leadership(state, graceMs);
  state.setRole(leadership);
  state.counters.electionsWon += 1;
  state.notify({
    kind: 'becameLeader',
    term: state.term,
    electedAt: state.clock.now,
    priorLeaseHolder,
    noopIndex: leadership.noopIndex,
  });
}

export class Leadership implements LeaderRole {
  readonly kind = 'leader';
  readonly noopIndex: LogIndex;
  readonly rounds: Rounds = new Rounds();
  readonly transfer: Transfer;
  readonly #state: RaftState;
  readonly #reads: ReadBarriers;
  readonly #stall: CommitStall;
  /** The time from which CheckQuorum applies, as measured by `HealthyClock`. */
  readonly #checksQuorumFrom: number;
  /** The peers, sorted by ID so that the order of effects does not depend on the order in which they were added. */
  #peers: Progress[] = [];
  #byId: ReadonlyMap<MemberId, Progress> = new Map();
  /**
   * The leader's own match index, which is the last index that is known to be durable on this node in this term (I-12).
   */
  #selfMatch: LogIndex;
  #proposals: Proposal[] = [];
  #change: { readonly requestId: RequestId; readonly index: LogIndex } | undefined;
  #heartbeatAt: MonotonicMs;
  /** The time at which to send the commit index to peers that do not have it yet, or Infinity if they all have it. */
  #commitNoticeAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #committedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** Whether all entries before the last proposal had been committed for at least {@link COMMIT_NOTICE_MS}. */
  #isProposalIsolated = false;
  /** The time at which entries that are being batched for a peer are sent, or Infinity if there are none. */
  #batchedUntil: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(state: RaftState, graceMs: number) {
    this.#state = state;
    this.#checksQuorumFrom = state.clock.healthyMs + (graceMs > 0 ? state.config.electionMs + graceMs : 0);
    this.transfer = new Transfer(state, this);
    this.#reads = new ReadBarriers(state);
    this.#stall = new CommitStall(state, this);
    this.#selfMatch = state.outbox.durableIndex;
    this.#heartbeatAt = state.clock.now;
    this.#syncPeers();
    // Start the first round immediately, so that responses to the `noop` count toward it.
    this.rounds.begin(state.clock.now);
    this.noopIndex = this.#append('noop', EMPTY_BYTES);
  }

  /** Whether this leader's `noop` has been committed and emitted to the state machine. */
  get isReady(): boolean {
    return this.#state.emittedIndex >= this.noopIndex;
  }

  get nextDeadline(): MonotonicMs {
    return Math.min(this.#nextHeartbeatAt(), this.#commitNoticeAt, this.#batchedUntil);
  }

  #nextHeartbeatAt(): MonotonicMs {
    return this.#heartbeatAt + this.#state.config.heartbeatMs;
  }

  get peers(): readonly Progress[] {
    return this.#peers;
  }

  /**
   * The lowest index that any peer will need once its snapshot transfer completes, or Infinity if there are no
   * transfers.
   */
  get compactFloor(): number {
    return Math.min(
      ...this.#peers.map((peer) => (peer.state.kind === 'snapshot' ? peer.state.index + 1 : Number.POSITIVE_INFINITY)),
    );
  }

  /** The number of pending requests. */
  get waitingCount(): number {
    return (
      this.#proposals.length +
      (this.#change === undefined ? 0 : 1) +
      this.#reads.localCount +
      this.transfer.waitingCount
    );
  }

  progressOf(member: MemberId): Progress | undefined {
    return this.#byId.get(member);
  }

  /**
   * Returns the time at which the leader lease expires. The lease runs from the start of the latest round that a quorum
   * has acknowledged (raft.md 7.2). A sole voter does not need an acknowledgement (ownership.md C-15).
   */
  leaseUntil(): MonotonicMs {
    if (!this.isReady || this.transfer.hasSentTimeoutNow) return Number.NEGATIVE_INFINITY;
    const { config, timing } = this.#state;
    // A voter that lacks the committed timing entry may still be using a shorter election timeout (raft.md 7.5).
    const round = this.#quorumRound(timing.committedIndex);
    const from = round === Number.POSITIVE_INFINITY ? this.#state.clock.now : this.rounds.leaseFrom(round);
    return from + leaderLeaseMs({ electionMs: timing.promisedMs, clockDrift: config.clockDrift });
  }

  propose(requestId: RequestId, items: readonly Uint8Array[]): void {
    const state = this.#state;
    assert(items.length > 0, 'a proposal must not be empty');
    const refusal = this.#proposalRefusal(items);
    if (refusal !== undefined) {
      state.counters.proposalsRefused += 1;
      return state.refuse(requestId, refusal.code, refusal.reason);
    }
    state.counters.proposals += 1;
    this.#isProposalIsolated =
      state.commitIndex === state.log.lastIndex && state.clock.now - this.#committedAt >= COMMIT_NOTICE_MS;
    const first = (state.log.lastIndex + 1) as LogIndex;
    for (const item of items) this.#append('command', item);
    this.#proposals.push({ requestId, first, last: state.log.lastIndex });
  }

  changeMembers(requestId: RequestId, change: MembershipChange): void {
    const state = this.#state;
    const { latest } = state.log;
    if (state.diskSpace === 'full') return state.refuse(requestId, 'STORAGE_FULL', DISK_FULL_REASON);
    if (this.transfer.isUnderWay)
      return state.refuse(requestId, 'TRANSFER_IN_PROGRESS', 'leadership is being transferred');
    // This check and the next implement raft.md 9.2 rule 2. Without this one, two leaders could commit with majorities
    // that do not overlap (P-32).
    if (!this.isReady) return state.refuse(requestId, 'NOT_READY', 'the leader was only just elected: try again');
    // A change that is committed but not yet emitted is still pending.
    if (latest.index > state.commitIndex || this.#change !== undefined) {
      return state.refuse(requestId, 'CONFIG_PENDING', 'another membership change is in progress: try again later');
    }
    const plan = planChange(latest.configuration, change, {
      leader: state.self,
      learnersMax: state.config.learnersMax,
      isCaughtUp: (learner) => this.isCaughtUp(learner),
    });
    if (plan.kind === 'refused') return state.refuse(requestId, plan.code, plan.reason);
    if (plan.kind === 'none') return state.reply(requestId, { kind: 'changed', configuration: latest.configuration });
    // A configuration takes effect immediately. If it could not be committed, the cluster would stall until enough
    // voters returned.
    if (!this.#hearsQuorum(plan.configuration))
      return state.refuse(requestId, 'NOT_READY', 'a majority of the new voters is not reachable: start them first');
    this.#change = { requestId, index: this.#configure(plan.configuration) };
    this.advanceCommit();
  }

  /** Appends a configuration, which takes effect immediately, whether or not it is committed (raft.md 9.1). */
  #configure(configuration: Configuration): LogIndex {
    const index = this.#append('config', encodeConfiguration(configuration));
    this.#syncPeers();
    this.#state.announceConfiguration();
    return index;
  }

  /**
   * Transitions out of a committed joint configuration, even if an earlier leader entered it (raft.md 9.2 rule 4). A
   * leader that is only in the outgoing half also does this, and steps down when the new configuration is committed.
   */
  #leaveJoint(): void {
    const { log, commitIndex } = this.#state;
    const { configuration, index } = log.latest;
    const isCommitted = index <= commitIndex && this.noopIndex <= commitIndex;
    if (!isJoint(configuration) || !isCommitted || this.transfer.isUnderWay) return;
    const left = this.#configure(configurationAfterJoint(configuration));
    // Respond to the change request only when the final configuration is committed.
    if (this.#change?.index === index) this.#change = { ...this.#change, index: left };
    this.advanceCommit();
  }

  readIndex(requestId: RequestId): void {
    if (!this.#reads.add({ kind: 'local', requestId }))
      this.#state.refuse(requestId, 'BUSY', 'too many reads are waiting: try again later');
  }

  onReadIndexReq(from: MemberId, id: number): void {
    const state = this.#state;
    const { term, self, commitIndex } = state;
    // The request shows that its sender was still in this term after the read had begun, which is all that a response
    // to a heartbeat would show (raft.md 7.1).
    if (this.isReady && hasQuorum(state.configuration, (member) => member === self || member === from)) {
      const peer = this.#byId.get(from);
      if (peer !== undefined && (peer.next <= commitIndex || lacksCommit(state, peer)))
        replicateTo(state, this, peer, true);
      state.send(from, { kind: 'readIndexResp', term, id, index: commitIndex, ok: true });
    } else if (!this.#reads.add({ kind: 'remote', from, id }))
      state.send(from, { kind: 'readIndexResp', term, id, index: NO_INDEX, ok: false });
  }

  onPeerResponse(from: MemberId, message: PeerResponse): void {
    const state = this.#state;
    const peer = this.#byId.get(from);
    if (peer === undefined || message.readSeq > this.rounds.newest) return state.drop();
    peer.lastHeardAt = state.clock.healthyMs;
    peer.echoedRound = Math.max(peer.echoedRound, message.readSeq);
    if (message.kind === 'appendOk') {
      const before = peer.match;
      onAppendOk(state, peer, message);
      this.#stall.onAcknowledged(peer, before);
      this.advanceCommit();
    } else if (message.kind === 'appendRejected') {
      onAppendRejected(state, peer, message);
    } else {
      onContact(state, this, peer);
    }
    if (state.role !== this) return;
    this.#reads.confirm(this.#quorumRound());
    this.transfer.advance();
  }

  onDiskWait(member: MemberId): void {
    const peer = this.#byId.get(member);
    if (peer !== undefined) peer.diskWaitAt = this.#state.clock.healthyMs;
  }

  onReceiving(member: MemberId): void {
    const peer = this.#byId.get(member);
    if (peer !== undefined) this.#stall.onReceiving(peer);
  }

  onWaiting(member: MemberId, until: MonotonicMs): void {
    const peer = this.#byId.get(member);
    if (peer !== undefined) peer.waitingUntil = until;
  }

  onUnreachable(member: MemberId): void {
    const peer = this.#byId.get(member);
    if (peer?.state.kind === 'replicate') peer.becomeProbe();
  }

  onSnapshotStatus(member: MemberId, ok: boolean): void {
    const peer = this.#byId.get(member);
    if (peer?.state.kind !== 'snapshot') return;
    peer.hasSnapshotFailed = !ok;
    peer.becomeProbe(ok ? ((peer.state.index + 1) as LogIndex) : NO_INDEX);
    // Replication resumes when the peer acknowledges the snapshot or responds to the next heartbeat.
    peer.state = { kind: 'probe', sent: true };
  }

  /** Called when a write in this term has made this node's log durable up to `durableIndex`. */
  onSelfDurable(durableIndex: LogIndex): void {
    this.#selfMatch = durableIndex;
    this.advanceCommit();
  }

  /** Starts a heartbeat round if one is due, and runs the associated checks. */
  tick(): void {
    const state = this.#state;
    const { now, healthyMs } = state.clock;
    if (now < this.#nextHeartbeatAt()) return;
    this.#heartbeatAt = now;
    if (healthyMs < this.#checksQuorumFrom) return this.#beginRound();
    if (!this.#hearsQuorum()) {
      // CheckQuorum, which tracks the last contact with each peer separately (raft.md 4.5).
      return becomeFollower(state, {
        term: state.term,
        leader: undefined,
        reason: 'lost contact with a quorum of voters',
      });
    }
    this.#stall.stepDownIfStalled();
    if (state.role !== this) return;
    this.transfer.advance();
    this.#leaveJoint();
    if (state.role !== this) return;
    if (this.#peers.some((peer) => peer.isRemovalDone(healthyMs))) this.#syncPeers();
    for (const peer of this.#peers) {
      const isOverdue = peer.state.kind === 'snapshot' && now - peer.state.since >= state.config.snapshotTimeoutMs;
      if (isOverdue) peer.becomeProbe();
    }
    // Always keep the latest rounds. If this node is the only voter, a learner's acknowledgements count as soon as it
    // is promoted.
    this.rounds.forgetBefore(Math.min(this.#quorumRound(), this.rounds.newest - ROUNDS_KEPT));
    this.#beginRound();
  }

  /** Runs at the end of a turn. The turn's reads share one round, and its entries share one append per peer. */
  flush(): void {
    const isRead = this.isReady && this.#reads.wantsRound;
    if (isRead) {
      this.#reads.begin(this.rounds.newest + 1);
      this.#beginRound();
      this.#reads.confirm(this.#quorumRound());
    }
    const state = this.#state;
    const { now } = state.clock;
    const isNoticeDue = now >= this.#commitNoticeAt;
    // Do not delay entries during a read or a transfer, because the peer that is serving the read or the next leader is
    // waiting for them.
    const mayBatch = !isRead && !isNoticeDue && !this.transfer.isUnderWay;
    let isNoticeOwed = false;
    this.#batchedUntil = Number.POSITIVE_INFINITY;
    for (const peer of this.#peers) {
      const until = mayBatch ? batchDeadline(state, peer) : now;
      if (until > now) this.#batchedUntil = Math.min(this.#batchedUntil, until);
      else {
        replicateTo(state, this, peer, isNoticeDue || now < peer.waitingUntil);
        isNoticeOwed ||= lacksCommit(state, peer);
      }
    }
    if (!isNoticeOwed) this.#commitNoticeAt = Number.POSITIVE_INFINITY;
    else if (this.#commitNoticeAt === Number.POSITIVE_INFINITY) this.#commitNoticeAt = now + COMMIT_NOTICE_MS;
  }

  /**
   * Responds to the proposals whose entries have been emitted to the state machine, which are those up to
   * `emittedIndex`.
   */
  onEmitted(): void {
    const { emittedIndex } = this.#state;
    let done = 0;
    for (const proposal of this.#proposals) {
      if (proposal.last > emittedIndex) break;
      this.#replyCommitted(proposal);
      done += 1;
    }
    this.#proposals.splice(0, done);
    if (this.#change !== undefined && this.#change.index <= emittedIndex) this.#replyChanged(this.#change);
  }

  /**
   * Commits an entry once it is durable on a majority and belongs to the current term (raft.md 6.1; Raft §5.4.2, figure
   * 8; P-8).
   */
  advanceCommit(): void {
    const state = this.#state;
    const reached = quorumValue(state.configuration, (member) => this.#matchOf(member));
    if (reached <= state.commitIndex || state.log.termAt(reached) !== state.term) return;
    state.commitTo(reached as LogIndex);
    this.#committedAt = state.clock.now;
    if (this.#isProposalIsolated) this.#commitNoticeAt = state.clock.now;
    this.#stall.onProgress();
    for (const peer of this.#peers) peer.missedLastCommit = peer.match < reached;
    this.#leaveJoint();
    if (state.role !== this) return;
    const { latest } = state.log;
    if (latest.index <= state.commitIndex && !isVoter(latest.configuration, state.self)) {
      // Send the commit index to the peers first, because they would otherwise need an election to learn it (E-9,
      // P-33).
      for (const peer of this.#peers) replicateTo(state, this, peer, true);
      becomeFollower(state, { term: state.term, leader: undefined, reason: 'no longer a voter', isVoluntary: true });
    }
  }

  /** Reports the step-down and responds to all pending requests (I-22, P-65). The role has already changed. */
  onSteppedDown(reason: string, isVoluntary: boolean): void {
    const state = this.#state;
    state.counters.stepDowns += 1;
    const isDeposed = !isVoluntary && !this.transfer.isUnderWay;
    state.notify({ kind: 'steppedDown', term: state.term, reason, ...(isDeposed && { isDeposed }) });
    for (const proposal of this.#proposals) {
      if (proposal.last <= state.commitIndex) this.#replyCommitted(proposal);
      else state.reply(proposal.requestId, { kind: 'unknown', reason: `leadership was lost: ${reason}` });
    }
    this.#proposals = [];
    if (this.#change !== undefined && this.#change.index <= state.commitIndex) this.#replyChanged(this.#change);
    else if (this.#change !== undefined) {
      state.reply(this.#change.requestId, { kind: 'unknown', reason: `leadership was lost: ${reason}` });
      this.#change = undefined;
    }
    this.#reads.abandon();
    this.transfer.leave();
  }

  check(): void {
    const { log, config, commitIndex, configuration, outbox } = this.#state;
    for (const peer of this.#peers) peer.check(log.lastIndex, config);
    assert(
      this.#selfMatch <= outbox.durableIndex,
      'I-12: a leader must count only its durable entries towards a quorum',
    );
    assert(
      log.termAt(this.noopIndex) === this.#state.term || this.noopIndex < log.firstIndex,
      'I-2: a leader must not remove its own entries',
    );
    assert(
      log.configurationsBetween(Math.max(commitIndex, this.noopIndex) as LogIndex, log.lastIndex).length <= 1,
      'I-15: a leader must have at most one configuration change in progress',
    );
    const members = membersOf(configuration).filter((member) => member !== this.#state.self);
    assert(
      members.every((member) => this.#byId.has(member)),
      'every member must have a progress record',
    );
    assert(
      this.#proposals.length <= config.waitingRequestsMax,
      'I-24: the number of pending proposals must not exceed its limit',
    );
  }

  #append(kind: EntryKind, data: Uint8Array): LogIndex {
    const { log, term } = this.#state;
    const index = (log.lastIndex + 1) as LogIndex;
    this.#state.append({ index, term, kind, data });
    return index;
  }

  #proposalRefusal(items: readonly Uint8Array[]): { readonly code: RaftRefusal; readonly reason: string } | undefined {
    const { config, log, commitIndex, appliedIndex } = this.#state;
    if (this.#state.diskSpace === 'full') return { code: 'STORAGE_FULL', reason: DISK_FULL_REASON };
    if (this.transfer.isUnderWay) return { code: 'TRANSFER_IN_PROGRESS', reason: 'leadership is being transferred' };
    if (items.some((item) => item.length > config.commandBytesMax)) {
      return { code: 'TOO_LARGE', reason: `a command must not exceed ${config.commandBytesMax} bytes` };
    }
    const bytes = items.reduce((sum, item) => sum + item.length, 0);
    const isBusy =
      this.#proposals.length >= config.waitingRequestsMax ||
      log.lastIndex - commitIndex + items.length > config.uncommittedEntriesMax ||
      log.bytesBetween(commitIndex, log.lastIndex) + bytes > config.uncommittedBytesMax ||
      log.bytesBetween(appliedIndex, commitIndex) > config.unappliedBytesMax;
    return isBusy
      ? { code: 'BUSY', reason: 'too many proposals are waiting to be committed and applied: try again later' }
      : undefined;
  }

  #replyCommitted(proposal: Proposal): void {
    const count = proposal.last - proposal.first + 1;
    const indexes: LogIndex[] = [];
    for (let i = 0; i < count; i++) indexes.push((proposal.first + i) as LogIndex);
    const { term } = this.#state.log.entryAt(proposal.last);
    this.#state.reply(proposal.requestId, { kind: 'committed', term, indexes });
  }

  #replyChanged(change: { readonly requestId: RequestId; readonly index: LogIndex }): void {
    this.#change = undefined;
    const { configuration } = this.#state.log.configurationAt(change.index);
    this.#state.reply(change.requestId, { kind: 'changed', configuration });
  }

  #matchOf(member: MemberId): number {
    return member === this.#state.self ? this.#selfMatch : (this.#byId.get(member)?.match ?? 0);
  }

  /**
   * Returns the latest round that a quorum has acknowledged, or Infinity if this node is the only voter. Only voters
   * that have stored the log up to `minMatch` are counted.
   */
  #quorumRound(minMatch = 0): number {
    const { self, configuration } = this.#state;
    return quorumValue(configuration, (member) => {
      if (member === self) return Number.POSITIVE_INFINITY;
      const peer = this.#byId.get(member);
      return peer !== undefined && peer.match >= minMatch ? peer.echoedRound : 0;
    });
  }

  /**
   * Returns true if the member has responded to a heartbeat in this term, and has been heard from within the last
   * election timeout.
   */
  hears(member: MemberId): boolean {
    const { clock, config } = this.#state;
    const peer = this.#byId.get(member);
    return peer !== undefined && peer.echoedRound > 0 && clock.healthyMs - peer.lastHeardAt <= config.electionMs;
  }

  #hearsQuorum(of: Configuration = this.#state.configuration): boolean {
    const { self, clock, config } = this.#state;
    return hasQuorum(of, (member) => {
      const heardAt = this.#byId.get(member)?.lastHeardAt ?? Number.NEGATIVE_INFINITY;
      return member === self || clock.healthyMs - heardAt <= config.electionMs;
    });
  }

  /** Returns true if the learner may be promoted now (raft.md 9.3). */
  isCaughtUp(learner: MemberId): boolean {
    const { clock, config, commitIndex } = this.#state;
    const peer = this.#byId.get(learner);
    if (peer === undefined || clock.healthyMs - peer.lastHeardAt > config.electionMs) return false;
    // On a slow disk, no round is short while clients are writing.
    return peer.isCaughtUp(clock.now, config.electionMs) || peer.keepsUpWith(commitIndex, clock.now);
  }

  /** Returns true if the member lacks committed entries, and has just reported that it is waiting for its disk. */
  isStalled(member: MemberId): boolean {
    const { clock, config, commitIndex } = this.#state;
    const peer = this.#byId.get(member);
    return peer !== undefined && peer.match < commitIndex && clock.healthyMs - peer.diskWaitAt <= config.electionMs;
  }

  #beginRound(): void {
    const state = this.#state;
    const round = this.rounds.begin(state.clock.now);
    const cancelledTransfers = this.transfer.cancelledSeq;
    for (const peer of this.#peers) {
      // A heartbeat does not compare logs, so cap the commit index at what the peer is known to have.
      const commit = Math.min(peer.match, state.commitIndex) as LogIndex;
      peer.sentCommit = Math.max(peer.sentCommit, commit) as LogIndex;
      state.send(peer.id, { kind: 'heartbeat', term: state.term, commit, readSeq: round, cancelledTransfers });
    }
  }

  /**
   * Maintains a `Progress` for each member of the latest configuration. A removed member's `Progress` is kept until it
   * has learned of its removal.
   */
  #syncPeers(): void {
    const { log, self, configuration, clock, config } = this.#state;
    const kept = this.#peers.filter((peer) => isMember(configuration, peer.id) || !peer.isRemovalDone(clock.healthyMs));
    for (const id of membersOf(configuration)) {
      if (id === self || kept.some((peer) => peer.id === id)) continue;
      kept.push(new Progress(id, (log.lastIndex + 1) as LogIndex, clock.healthyMs));
    }
    for (const peer of kept) {
      const untilHealthyMs = clock.healthyMs + REMOVAL_TIMEOUTS * config.electionMs;
      if (isMember(configuration, peer.id)) peer.removal = undefined;
      else peer.removal ??= { index: log.latest.index, untilHealthyMs };
      if (configuration.learners.includes(peer.id)) peer.startCatchUp(log.lastIndex, clock.now);
      else peer.stopCatchUp();
    }
    this.#peers = kept.sort((a, b) => (a.id < b.id ? -1 : 1));
    this.#byId = new Map(this.#peers.map((peer) => [peer.id, peer]));
  }
}
