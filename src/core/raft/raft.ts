/**
 * The Raft core, which replicates one log among a few voters. It implements Ongaro and Ousterhout, "In Search of an
 * Understandable Consensus Algorithm" (2014), with pre-vote, leader stickiness, CheckQuorum, ReadIndex, a leader lease,
 * leadership transfer and learners as described in Ongaro's dissertation and raft.md.
 *
 * Its inputs are peer messages, requests and storage notifications (`RaftInput`). Its outputs are messages, batches to
 * persist, committed entries and replies (`RaftEffect`).
 *
 * ```
 * follower ──timeout──▶ preCandidate ──wins pre-vote──▶ candidate ──wins vote──▶ leader
 *    ▲                       │                              │                      │
 *    └───────────────────────┴──────────────────────────────┴──────────────────────┘
 *        newer term, leader found in this term, election lost, or quorum lost
 * ```
 *
 * This class applies the term rules to each input and passes it to the current role. `step` accumulates work. `tick`
 * handles deadlines and flushes the work of the turn, so that all of a turn's entries share one write and one append.
 * After any `step`, the next deadline is due immediately, so the runtime calls `tick` at the end of each turn. Start
 * reading at `follower.ts`, then `candidate.ts` and `leader.ts`.
 *
 * The invariants I-n are listed in raft.md section 16. Those marked C are asserted in this class and its components.
 */
import { assert, unreachable } from '../../base/assert.ts';
import type { Machine, MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import type { LogIndex, MemberId, RequestId, Term } from '../../model/ids.ts';
import type { Configuration, RecoveredLog } from '../../model/cluster/log.ts';
import type { RaftStats } from '../../model/node/node-stats.ts';
import {
  onPreVoteResp,
  onSlowVoteDurable,
  onVote,
  onVoterUnreachable,
  startCampaign,
  startPreVote,
} from './candidate.ts';
import type { RaftConfig } from './config.ts';
import { becomeFollower, onAppend, onHeartbeat } from './follower.ts';
import type { Leadership } from './leader.ts';
import type { RaftEffect, RaftInput, RaftMessage, RaftStatusView, RaftRole } from './messages.ts';
import type { Held } from './outbox.ts';
import { ForwardedReads } from './read-index.ts';
import { computeRaftDigest, computeRaftStats } from './stats.ts';
import { beginInstall, onCompacted, onSnapshotInstalled, onSnapshotReceived } from './snapshot.ts';
import { RaftState } from './state.ts';
import { settleHandover } from './transfer.ts';
import type { TornWriteGuard } from './voting.ts';
import { createTornWriteGuard, isUncancelled, mayAdoptVoteTerm, onPreVoteReq, onVoteReq } from './voting.ts';

export { majorityOf } from './quorum.ts';

/** The tolerance for rounding errors when checking a deadline. It is shorter than any actual sleep. */
const TIMER_GRAIN_MS = 0.01;
/** The maximum factor by which event loop lag extends this node's election timeout (raft.md 12.3). */
const TIMEOUT_FACTOR_MAX = 8;

type Request = Extract<RaftInput, { requestId: RequestId }>;

export class Raft implements Machine<RaftInput, RaftEffect>, RaftStatusView {
  readonly #state: RaftState<Leadership>;
  readonly #forwarded: ForwardedReads;
  readonly #tornWriteGuard: TornWriteGuard | undefined;
  /** Whether any inputs have arrived since the last tick. */
  #isFlushDue = true;

  /**
   * `recovered` is the state on disk. For the node that creates a cluster, it is a log whose first entry is the initial
   * configuration.
   */
  constructor(config: RaftConfig, self: MemberId, recovered: RecoveredLog, random: Random, now: MonotonicMs) {
    this.#state = new RaftState(config, self, recovered, random, now);
    this.#forwarded = new ForwardedReads(this.#state);
    this.#tornWriteGuard = createTornWriteGuard(recovered.tornTail, this.#state.config.electionMs);
    // A sole voter campaigns immediately, because there is no other leader that it could disrupt.
    if (this.#state.isOnlyVoter) this.#state.timer.timeoutMs = 0;
  }

  get term(): Term {
    return this.#state.term;
  }

  get role(): RaftRole {
    return this.#state.role.kind;
  }

  get leader(): MemberId | undefined {
    return this.#state.leader;
  }

  get configuration(): Configuration {
    return this.#state.configuration;
  }

  /** Whether the latest configuration is on this node's disk. */
  get isConfigurationDurable(): boolean {
    return this.#state.log.latest.index <= this.#state.outbox.durableIndex;
  }

  /** The latest configuration that is known to be committed, and its index. Snapshots store this configuration. */
  get committedConfiguration(): { readonly index: LogIndex; readonly configuration: Configuration } {
    return this.#state.log.configurationAt(this.#state.commitIndex);
  }

  get commitIndex(): LogIndex {
    return this.#state.commitIndex;
  }

  get lastIndex(): LogIndex {
    return this.#state.log.lastIndex;
  }

  get durableIndex(): LogIndex {
    return this.#state.outbox.durableIndex;
  }

  /**
   * The time at which the oldest pending write was passed to storage, or undefined if all writes are durable (raft.md
   * 12.4).
   */
  get unsyncedSince(): MonotonicMs | undefined {
    return this.#state.outbox.oldestPendingSince;
  }

  /** The duration of the last sync of the log, or of the current one if that has taken longer. */
  get latestSyncMs(): number {
    return this.#state.syncs.latestMs(this.#state.clock.healthyMs);
  }

  /** The shortest duration of the last few syncs of the log. */
  get sustainedSyncMs(): number {
    return this.#state.syncs.sustainedMs;
  }

  /** Whether this leader's `noop` for the current term has been committed and emitted in a `commit` effect. */
  get isReady(): boolean {
    const { role } = this.#state;
    return role.kind === 'leader' && role.isReady;
  }

  get leaderLeaseUntil(): MonotonicMs {
    const { role } = this.#state;
    return role.kind === 'leader' ? role.leaseUntil() : Number.NEGATIVE_INFINITY;
  }

  /** Returns true if this node is the leader and the member is responding to it. */
  hears(member: MemberId): boolean {
    const { role } = this.#state;
    return role.kind === 'leader' && role.hears(member);
  }

  /** Returns true if this node is the leader and may promote the learner now. */
  isCaughtUp(learner: MemberId): boolean {
    const { role } = this.#state;
    return role.kind === 'leader' && role.isCaughtUp(learner);
  }

  /** Returns true if this node is the leader and the member's disk keeps it from storing committed entries. */
  isStalled(member: MemberId): boolean {
    const { role } = this.#state;
    return role.kind === 'leader' && role.isStalled(member);
  }

  /**
   * Returns an entry's term for snapshot metadata, or undefined if the index is compacted or beyond the end of the log.
   */
  termAt(index: LogIndex): Term | undefined {
    return this.#state.log.termAt(index);
  }

  /**
   * The first index that compaction should keep, because peers that are receiving a snapshot need the entries from
   * there on. It is Infinity if there are no transfers.
   */
  get compactFloor(): number {
    const { role } = this.#state;
    return role.kind === 'leader' ? role.compactFloor : Number.POSITIVE_INFINITY;
  }

  get stats(): RaftStats {
    return computeRaftStats(this.#state);
  }

  step(input: RaftInput, now: MonotonicMs, effects: RaftEffect[]): void {
    this.#enter(now, effects);
    if ('requestId' in input) this.#onRequest(input);
    else if (!this.#state.isStopped) this.#onOtherInput(input);
    // An `applied` input never causes anything to be sent or written.
    this.#isFlushDue ||= input.kind !== 'applied';
    this.#leave();
  }

  tick(now: MonotonicMs, effects: RaftEffect[]): void {
    this.#enter(now, effects);
    if (!this.#state.isStopped) {
      this.#actOnDeadlines();
      this.#flush();
    }
    this.#isFlushDue = false;
    this.#leave();
  }

  nextDeadline(): MonotonicMs {
    const state = this.#state;
    if (state.isStopped) return Number.POSITIVE_INFINITY;
    if (this.#isFlushDue) return state.clock.now;
    const waits = Math.min(this.#forwarded.nextDeadline(), state.handover?.deadline ?? Number.POSITIVE_INFINITY);
    return Math.min(waits, state.role.kind === 'leader' ? state.role.nextDeadline : this.#timerDeadline());
  }

  check(): void {
    const { log, outbox, commitIndex, emittedIndex, appliedIndex, role, counters, term } = this.#state;
    outbox.check();
    assert(log.lastLog.term <= term, 'I-10: the last term in the log must not exceed the current term');
    assert(appliedIndex <= emittedIndex, 'I-9: only emitted entries may be applied');
    assert(
      emittedIndex <= Math.min(commitIndex, outbox.durableIndex),
      'I-9: only committed and durable entries may be emitted',
    );
    assert(commitIndex <= log.lastIndex, 'I-9: the commit index must be within the log');
    assert(
      log.snapshotIndex <= emittedIndex && log.baseIndex <= Math.max(log.snapshotIndex, appliedIndex),
      'I-9: there must be no gap between the state and the log',
    );
    assert(
      this.#state.config.batchesInFlightMax >= outbox.batchesInFlight,
      'I-24: the number of batches in flight must not exceed its limit',
    );
    const waiting = this.#forwarded.count + (this.#state.handover?.requestIds.length ?? 0);
    const leading = role.kind === 'leader' ? role.waitingCount : 0;
    assert(
      counters.requestsTaken - counters.repliesSent === waiting + leading,
      'I-22: every request must get exactly one reply',
    );
    if (role.kind === 'leader') role.check();
  }

  /** Returns a hash of the state, which is equal after two runs with the same inputs (I-32). */
  digest(): number {
    return computeRaftDigest(this.#state);
  }

  #enter(now: MonotonicMs, effects: RaftEffect[]): void {
    const state = this.#state;
    state.effects = effects;
    // After a pause, about half an election timeout remains for the leader to make contact (raft.md 4.1).
    if (state.role.kind === 'leader' || !state.mayCampaign || !state.clock.wasPaused(now)) state.clock.advance(now);
    else state.clock.advance(now, this.#timerLeftMs() - state.config.electionMs / 2);
  }

  #leave(): void {
    settleHandover(this.#state);
    this.#state.clock.plan(this.nextDeadline());
    this.#state.effects = [];
  }

  #onRequest(input: Request): void {
    const state = this.#state;
    const { role } = state;
    state.counters.requestsTaken += 1;
    if (state.isStopped) return state.refuse(input.requestId, 'STOPPED', 'this node has stopped');
    if (role.kind !== 'leader') return this.#onRequestAsNonLeader(input);
    switch (input.kind) {
      case 'propose':
        return role.propose(input.requestId, input.items);
      case 'changeMembers':
        return role.changeMembers(input.requestId, input.change);
      case 'readIndex':
        return role.readIndex(input.requestId);
      case 'transferLeader':
        return role.transfer.request(input.requestId, input.target, input.avoid);
      default:
        return unreachable(input);
    }
  }

  #onRequestAsNonLeader(input: Request): void {
    const { leader } = this.#state;
    if (input.kind === 'readIndex' && leader !== undefined) return this.#forwarded.forward(input.requestId, leader);
    if (input.kind === 'propose') this.#state.counters.proposalsRefused += 1;
    this.#state.refuse(
      input.requestId,
      'NOT_LEADER',
      leader === undefined ? 'no leader is known' : `${leader} is the leader`,
    );
  }

  #onOtherInput(input: Exclude<RaftInput, Request>): void {
    const state = this.#state;
    const { role } = state;
    switch (input.kind) {
      case 'message':
        return this.#onMessage(input.from, input.message);
      case 'persisted':
        return this.#onPersisted(input.batchSeq);
      case 'persistFailed':
        return this.#stop(input.reason);
      case 'diskSpace':
        state.diskSpace = input.space;
        return;
      case 'applied':
        assert(
          input.index >= state.appliedIndex && input.index <= state.emittedIndex,
          'I-7: the applied index must advance, and only over emitted entries',
        );
        state.appliedIndex = input.index;
        return;
      case 'compacted':
        return onCompacted(state, input.meta, input.firstIndex);
      case 'trim':
        return state.log.dropBefore(Math.min(input.firstIndex, state.appliedIndex + 1));
      case 'snapshotReceived':
        return this.#withLeaderChangeCheck(() => onSnapshotReceived(state, input));
      case 'snapshotInstalled':
        return onSnapshotInstalled(state, input.meta);
      case 'installRefused':
        state.install = undefined;
        return;
      case 'peerUnreachable':
        if (role.kind === 'leader') role.onUnreachable(input.peer);
        else if (role.kind !== 'follower') onVoterUnreachable(state, role, input.peer);
        return;
      case 'peerReceiving':
        if (role.kind === 'leader') role.onReceiving(input.peer);
        return;
      case 'peerWaiting':
        if (role.kind === 'leader') role.onWaiting(input.peer, input.until);
        return;
      case 'snapshotStatus':
        if (role.kind === 'leader') role.onSnapshotStatus(input.peer, input.ok);
        return;
      case 'loopDelay':
        state.timer.lagFactor = Math.min(TIMEOUT_FACTOR_MAX, Math.max(1, input.p99Ms / state.config.heartbeatMs));
        return;
      case 'timing':
        state.timing.adopt({ ...input.timing, index: input.index });
        return state.followTiming();
      case 'clockJumped':
        if (role.kind === 'leader') role.rounds.shiftBack(input.byMs);
        return;
      default:
        return unreachable(input);
    }
  }

  #onMessage(from: MemberId, message: RaftMessage): void {
    const state = this.#state;
    state.counters.messagesReceived += 1;
    if (from === state.self) return state.drop();
    this.#withLeaderChangeCheck(() => {
      if (this.#applyTermRules(from, message)) this.#dispatch(from, message);
    });
  }

  /**
   * Runs `act`, and rejects the forwarded reads if it changed the leader, because the former leader will not respond to
   * them.
   */
  #withLeaderChangeCheck(act: () => void): void {
    const { leader, term } = this.#state;
    act();
    const state = this.#state;
    if (state.isStopped) this.#forwarded.abandon('STOPPED', 'this node has stopped');
    else if (state.leader !== leader || state.term !== term)
      this.#forwarded.abandon('NOT_LEADER', 'the leader has changed');
  }

  /** Applies the term rules (raft.md 4.2). Returns true if the message should be processed further. */
  #applyTermRules(from: MemberId, message: RaftMessage): boolean {
    const state = this.#state;
    // A pre-vote carries the term of a future election, so only a rejection can reveal a newer term.
    if (message.kind === 'preVoteReq') return true;
    if (message.kind === 'preVoteResp' && (message.granted || message.term <= state.term)) return true;
    if (message.term < state.term) {
      this.#onOldTerm(from, message);
      return false;
    }
    if (message.term === state.term) return true;
    if (message.kind === 'voteReq' && !mayAdoptVoteTerm(state, message)) {
      // Because of leader stickiness, not even the term is adopted. Otherwise, a node returning from a partition would
      // depose the leader (P-13).
      state.drop();
      return false;
    }
    const leader = message.kind === 'appendReq' || message.kind === 'heartbeat' ? from : undefined;
    becomeFollower(state, { term: message.term, leader: undefined, reason: 'a newer term' });
    return leader !== undefined || message.kind === 'voteReq' || message.kind === 'timeoutNow';
  }

  #onOldTerm(from: MemberId, message: RaftMessage): void {
    const state = this.#state;
    const { term } = state;
    switch (message.kind) {
      case 'appendReq': {
        const rejectedPrev = message.prev.index;
        // Informs a deposed leader of the newer term.
        return state.sendDurably(from, {
          kind: 'appendRejected',
          term,
          rejectedPrev,
          hint: state.log.lastLog,
          readSeq: 0,
        });
      }
      case 'heartbeat':
        return state.send(from, { kind: 'heartbeatResp', term, readSeq: 0, durableLast: state.outbox.durableIndex });
      case 'voteReq':
        return onVoteReq(state, from, message, this.#tornWriteGuard);
      case 'preVoteReq':
      case 'preVoteResp':
      case 'voteResp':
      case 'appendOk':
      case 'appendRejected':
      case 'heartbeatResp':
      case 'diskWait':
      case 'timeoutNow':
      case 'readIndexReq':
      case 'readIndexResp':
        return state.drop();
      default:
        return unreachable(message);
    }
  }

  #dispatch(from: MemberId, message: RaftMessage): void {
    const state = this.#state;
    const { role } = state;
    switch (message.kind) {
      case 'preVoteReq':
        return onPreVoteReq(state, from, message, this.#tornWriteGuard);
      case 'preVoteResp':
        return onPreVoteResp(state, from, message);
      case 'voteReq':
        return onVoteReq(state, from, message, this.#tornWriteGuard);
      case 'voteResp':
        return onVote(state, from, message.granted);
      case 'appendReq':
        return onAppend(state, from, message);
      case 'heartbeat':
        return onHeartbeat(state, from, message);
      case 'appendOk':
      case 'appendRejected':
      case 'heartbeatResp':
        return role.kind === 'leader' ? role.onPeerResponse(from, message) : state.drop();
      case 'diskWait':
        return role.kind === 'leader' ? role.onDiskWait(from) : state.drop();
      case 'timeoutNow':
        return this.#onTimeoutNow(from, message.transferSeq);
      case 'readIndexReq':
        if (role.kind === 'leader') return role.onReadIndexReq(from, message.id);
        return state.send(from, {
          kind: 'readIndexResp',
          term: state.term,
          id: message.id,
          index: 0 as LogIndex,
          ok: false,
        });
      case 'readIndexResp':
        return this.#forwarded.onResponse(from, message);
      default:
        return unreachable(message);
    }
  }

  /**
   * Starts a campaign without a pre-vote. Ignores a transfer that the leader has canceled (P-75), or that may have been
   * started before this node restarted.
   */
  #onTimeoutNow(from: MemberId, seq: number): void {
    const state = this.#state;
    const { role, term } = state;
    const isFromLeader = role.kind === 'follower' && (role.leader === undefined || role.leader === from);
    const mayTakeOver = isFromLeader && state.mayCampaign && !state.isFreshlyStarted;
    if (!mayTakeOver || seq === 0) return state.drop();
    if (!isUncancelled(state, { term, seq })) return state.drop();
    startCampaign(state, seq);
  }

  #onPersisted(batchSeq: number): void {
    const state = this.#state;
    const { underTerm, held } = state.outbox.persisted(batchSeq);
    state.syncs.onPersisted(state.clock.healthyMs, state.outbox.batchesInFlight > 0);
    if (state.timer.voteUnsyncedSince !== undefined && state.outbox.isHardStateDurable) {
      if (state.timer.isVoteDelayed) onSlowVoteDurable(state, state.clock.healthyMs - state.timer.voteUnsyncedSince);
      state.timer.voteUnsyncedSince = undefined;
    }
    this.#release(held);
    // Count only writes from the current term, because an older term may have had a different entry at the same index
    // (P-9).
    if (state.role.kind === 'leader' && underTerm === state.term) state.role.onSelfDurable(state.outbox.durableIndex);
  }

  #release(held: readonly Held[]): void {
    const state = this.#state;
    for (const item of held) {
      // Discard messages from an older term.
      if (item.kind === 'send') {
        const isCurrent = item.message.term === state.term || item.message.kind === 'preVoteResp';
        if (isCurrent) state.send(item.to, item.message);
      } else if (item.term === state.term) {
        onVote(state, state.self, true);
      }
    }
  }

  /**
   * Stops the node after a failed write. The write may or may not have reached the disk, so the only safe option is to
   * stop responding (raft.md 11.6).
   */
  #stop(reason: string): void {
    const state = this.#state;
    if (state.role.kind === 'leader') {
      becomeFollower(state, { term: state.term, leader: undefined, reason, isVoluntary: true });
    }
    this.#forwarded.abandon('STOPPED', reason);
    state.isStopped = true;
    state.effects.push({ kind: 'stop', reason });
  }

  #actOnDeadlines(): void {
    const state = this.#state;
    this.#forwarded.tick();
    if (state.role.kind === 'leader') return state.role.tick();
    if (state.timerLeftMs > TIMER_GRAIN_MS || !state.mayCampaign) return;
    if (this.#isTornWriteGuardActive() && !state.isOnlyVoter) return;
    if (state.timer.isVoteDelayed) return state.timer.restart();
    this.#withLeaderChangeCheck(() => startPreVote(state));
  }

  /**
   * Returns true for a limited time after a torn write. During that time, this node does not campaign, because it may
   * be missing entries that it has acknowledged.
   */
  #isTornWriteGuardActive(): boolean {
    return this.#tornWriteGuard !== undefined && this.#state.clock.healthyMs < this.#tornWriteGuard.untilHealthyMs;
  }

  /** Emits the work that has accumulated during the turn. */
  #flush(): void {
    const state = this.#state;
    this.#emitCommitted();
    if (state.role.kind === 'leader') state.role.flush();
    if (state.outbox.hasUnwritten) this.#write();
    beginInstall(state);
  }

  #write(): void {
    const state = this.#state;
    const hardState = { term: state.term, vote: state.vote };
    const input = { hardState, commitHint: state.commitIndex, now: state.clock.now };
    const batch = state.outbox.takeBatch(input, state.config.batchesInFlightMax);
    if (batch === undefined) return;
    state.syncs.onSubmitted(state.clock.healthyMs);
    state.effects.push({ kind: 'persist', batch });
  }

  #emitCommitted(): void {
    const state = this.#state;
    const through = Math.min(state.commitIndex, state.outbox.durableIndex) as LogIndex;
    // The snapshot covers these entries, and the state that they apply to may already have been discarded.
    if (through <= state.emittedIndex || state.install?.hasStarted === true) return;
    const entries = state.log.slice(state.emittedIndex + 1, through);
    state.emittedIndex = through;
    state.effects.push({ kind: 'commit', entries });
    if (state.role.kind === 'leader') state.role.onEmitted();
  }

  #timerDeadline(): MonotonicMs {
    const state = this.#state;
    if (!state.mayCampaign) return Number.POSITIVE_INFINITY;
    return state.clock.now + state.clock.sleepFor(this.#timerLeftMs());
  }

  #timerLeftMs(): number {
    const state = this.#state;
    const guardLeftMs =
      this.#isTornWriteGuardActive() && !state.isOnlyVoter
        ? (this.#tornWriteGuard?.untilHealthyMs ?? 0) - state.clock.healthyMs
        : 0;
    return Math.max(0, state.timerLeftMs, guardLeftMs);
  }
}
