/**
 * The state that all roles share: the persistent state, the log, the clock and the outputs. Role-specific state is in
 * `role`.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { randomBetween } from '../../base/random.ts';
import type { LogIndex, MemberId, RequestId, Term } from '../../model/ids.ts';
import type { Entry, RecoveredLog, SnapshotMeta } from '../../model/cluster/log.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import { electionSpreadMs } from '../../model/cluster/timing.ts';
import type { RaftConfig } from './config.ts';
import { ElectionTimer } from './election-timer.ts';
import { HealthyClock } from './healthy-clock.ts';
import { Log } from './log.ts';
import { LogTiming } from './log-timing.ts';
import type {
  HeardLeader,
  RaftEffect,
  RaftEvent,
  RaftMessage,
  RaftOutcome,
  RaftRefusal,
  RaftRole,
} from './messages.ts';
import type { Held } from './outbox.ts';
import { Outbox } from './outbox.ts';
import { isVoter } from './quorum.ts';
import { SyncTimes } from './sync-times.ts';

/**
 * The factor that extends the election timeout of a voter whose disk is nearly full, so that another voter is elected
 * first.
 */
const LOW_SPACE_FACTOR = 4;

/** One round of pre-votes or votes. */
export interface Ballot {
  readonly request: RaftMessage;
  readonly votes: Map<MemberId, boolean>;
  /** The voters to which the request may be sent a second time. */
  readonly mayResend: Set<MemberId>;
  /** The time that a candidate adds to its timeout, if its own sync was slow (raft.md 4.8). */
  diskWaitMs?: number;
}

/**
 * The transfer requests that were pending when the leader stepped down. They get a reply once the new leader is known.
 */
export interface Handover {
  readonly target: MemberId;
  readonly requestIds: readonly RequestId[];
  readonly deadline: MonotonicMs;
}

/** What the other roles use of the leader's, which leader.ts implements. */
export interface LeaderRole {
  readonly kind: 'leader';
  onSteppedDown(reason: string, isVoluntary: boolean): void;
}

export type Role<Leader extends LeaderRole = LeaderRole> =
  | { readonly kind: 'follower'; readonly leader: MemberId | undefined }
  /** `campaign` is this node's undecided campaign in the current term, which late votes can still win. */
  | ({ readonly kind: 'preCandidate'; readonly campaign: Ballot | undefined } & Ballot)
  | ({ readonly kind: 'candidate' } & Ballot)
  | Leader;

/** What this node remembers from following leaders. It outlasts the follower role. */
export interface Followed {
  /**
   * The latest term in which this node has heard from a leader, and the highest commit index that this leader sent
   * (ownership.md O-15).
   */
  heardCommit: { readonly term: Term; readonly leader: HeardLeader; readonly commit: LogIndex } | undefined;
  /** The term and the index of the last `appendOk` that this follower has sent, or will send once it is durable. */
  acknowledged: { readonly term: Term; readonly index: LogIndex };
  /** The latest transfer that is known to have been canceled, with its term (raft.md section 8). */
  cancelledTransfer: { readonly term: Term; readonly seq: number };
}

export interface Counters {
  electionsStarted: number;
  electionsWon: number;
  stepDowns: number;
  messagesSent: number;
  messagesReceived: number;
  messagesDropped: number;
  proposals: number;
  proposalsRefused: number;
  requestsTaken: number;
  repliesSent: number;
}

export class RaftState<Leader extends LeaderRole = LeaderRole> {
  config: RaftConfig;
  readonly self: MemberId;
  readonly random: Random;
  readonly log: Log;
  readonly timing: LogTiming;
  readonly outbox: Outbox;
  readonly clock: HealthyClock;
  readonly timer: ElectionTimer;
  readonly followed: Followed = {
    heardCommit: undefined,
    acknowledged: { term: 0 as Term, index: 0 as LogIndex },
    cancelledTransfer: { term: 0 as Term, seq: 0 },
  };
  readonly syncs: SyncTimes = new SyncTimes();
  readonly counters: Counters = {
    electionsStarted: 0,
    electionsWon: 0,
    stepDowns: 0,
    messagesSent: 0,
    messagesReceived: 0,
    messagesDropped: 0,
    proposals: 0,
    proposalsRefused: 0,
    requestsTaken: 0,
    repliesSent: 0,
  };

  term: Term;
  vote: MemberId | null;
  role: Role<Leader> = { kind: 'follower', leader: undefined };
  commitIndex: LogIndex;
  /** The index up to which entries have been emitted in `commit` effects. */
  emittedIndex: LogIndex;
  appliedIndex: LogIndex;

  /** A received snapshot that is waiting to replace the log. */
  install: { readonly meta: SnapshotMeta; hasStarted: boolean } | undefined;
  /**
   * A transfer that this node started as the leader. It is set after the node steps down, until the new leader is
   * known.
   */
  handover: Handover | undefined;
  /**
   * The state of the disk. If it is `low`, another node should be the leader. If it is `full`, this node does not
   * accept entries (raft.md 11.6).
   */
  diskSpace: DiskSpace = 'enough';
  isStopped = false;
  effects: RaftEffect[] = [];
  #announcedLeader: MemberId | undefined;
  #announcedTerm: Term;
  readonly #commitHint: LogIndex;
  readonly #isNewMember: boolean;

  constructor(config: RaftConfig, self: MemberId, recovered: RecoveredLog, random: Random, now: number) {
    this.config = config;
    this.self = self;
    this.random = random;
    this.log = new Log(recovered);
    this.outbox = new Outbox(this.log);
    this.clock = new HealthyClock(now);
    this.term = recovered.hardState.term;
    this.vote = recovered.hardState.vote;
    this.#announcedTerm = this.term;
    this.#commitHint = recovered.commitHint;
    this.#isNewMember = this.term === 0 && this.log.lastIndex === 0;
    assert(
      this.log.lastLog.term <= this.term,
      'I-10: the last term in a recovered log must not exceed the current term',
    );
    this.commitIndex = this.log.snapshotIndex;
    this.emittedIndex = this.commitIndex;
    this.appliedIndex = this.commitIndex;
    this.timing = new LogTiming(config);
    for (const entry of recovered.entries) this.timing.onAppended(entry);
    this.timing.onCommitted(this.#settledIndex());
    this.config = { ...config, ...this.timing.effective };
    // Some of the wait remains, so that a running leader can make contact before this node campaigns.
    const { electionMs, silentMs = 0 } = this.config;
    const waitedMs = Math.min(silentMs, electionMs - electionSpreadMs(electionMs));
    this.timer = new ElectionTimer(this.clock, this.randomElectionTimeout(), 0 - waitedMs);
  }

  get leader(): MemberId | undefined {
    if (this.role.kind === 'leader') return this.self;
    return this.role.kind === 'follower' ? this.role.leader : undefined;
  }

  get configuration(): Log['latest']['configuration'] {
    return this.log.latest.configuration;
  }

  /**
   * Returns the election timeout plus a random delay. The delay is chosen again each time, so that split votes do
   * not repeat (Raft §9.3; P-38).
   */
  randomElectionTimeout(): number {
    const { electionMs } = this.config;
    return randomBetween(this.random, electionMs, electionMs + electionSpreadMs(electionMs));
  }

  append(entry: Entry): void {
    this.log.append(entry);
    if (this.timing.onAppended(entry)) this.followTiming();
  }

  /**
   * Updates the settings after `timing` has changed. A campaign includes this node's own vote, so the election timer
   * must not fire while stickiness applies.
   */
  followTiming(): void {
    const before = this.config.electionMs;
    this.config = { ...this.config, ...this.timing.effective };
    if (this.config.electionMs !== before && !this.isOnlyVoter) this.timer.timeoutMs = this.randomElectionTimeout();
  }

  /** The number of milliseconds until the election timer fires, as measured by `HealthyClock`. */
  get timerLeftMs(): number {
    const diskWaitMs = this.role.kind === 'candidate' ? (this.role.diskWaitMs ?? 0) : 0;
    return this.timer.leftMs(this.diskSpace === 'low' ? LOW_SPACE_FACTOR : 1, diskWaitMs);
  }

  /**
   * Whether leader stickiness applies. A node must not vote within one election timeout of the last message from any
   * leader. The leader lease depends on this (raft.md 4.4).
   */
  get isBoundToLeader(): boolean {
    return this.role.kind === 'leader' || this.clock.healthyMs - this.timer.heardAt < this.config.electionMs;
  }

  /**
   * Whether less than one election timeout has passed since startup. During this time, not even a transfer overrides
   * stickiness, because the node does not remember messages from before the restart. A member that started with
   * an empty log has never been a voter, so no lease relies on what it has forgotten.
   */
  get isFreshlyStarted(): boolean {
    return !this.#isNewMember && this.clock.healthyMs - this.timer.bootedAt < this.config.electionMs;
  }

  /**
   * Whether this node may campaign, which requires it to be a voter in some configuration that could be in effect. A
   * voter that is being removed may still lead until its removal is committed (dissertation 4.2.2; raft.md 9.2 rule 8).
   */
  get mayCampaign(): boolean {
    if (this.install !== undefined || this.isStopped) return false;
    // With a full disk, the node could not write the first entry of its term.
    if (this.diskSpace === 'full' && !this.isOnlyVoter) return false;
    if (isVoter(this.configuration, this.self) || isVoter(this.settledConfiguration.configuration, this.self))
      return true;
    const later = this.log.configurationsBetween(this.#settledIndex(), this.log.lastIndex);
    return later.some(({ configuration }) => isVoter(configuration, this.self));
  }

  /** The latest configuration that is known to be committed, taking into account commits from before a restart. */
  get settledConfiguration(): Log['latest'] {
    return this.log.configurationAt(this.#settledIndex());
  }

  /**
   * The commit index, or the one from before a restart if that is higher. The old index is used only for
   * configurations, so that a removed voter does not campaign.
   */
  #settledIndex(): LogIndex {
    return Math.max(this.commitIndex, Math.min(this.#commitHint, this.log.lastIndex)) as LogIndex;
  }

  /** Whether this node is the sole voter, and so does not need any other votes (ownership.md C-15). */
  get isOnlyVoter(): boolean {
    const { voters, votersOutgoing } = this.configuration;
    return voters.length === 1 && voters[0] === this.self && votersOutgoing.length === 0;
  }

  /** Sets the term and the vote, which are always persisted as one record (P-2). */
  adoptTerm(term: Term, vote: MemberId | null): void {
    assert(
      term > this.term || (term === this.term && (this.vote === null || this.vote === vote)),
      'I-8: a node must vote at most once per term',
    );
    assert(Number.isSafeInteger(term), 'a term must be a safe integer');
    if (term === this.term && vote === this.vote) return;
    this.term = term;
    this.vote = vote;
    this.outbox.markHardState();
    this.timer.voteUnsyncedSince ??= this.clock.healthyMs;
  }

  /** Changes the role and reports it. */
  setRole(role: Role<Leader>): void {
    const from = this.role.kind;
    assert(!(from === 'leader' && role.kind === 'candidate'), 'a leader must not campaign');
    assert(role.kind !== 'leader' || from === 'candidate', 'only a candidate may become the leader');
    this.role = role;
    if (from !== role.kind) this.notify({ kind: 'roleChanged', role: role.kind satisfies RaftRole, term: this.term });
    const leader = this.leader;
    if (leader === this.#announcedLeader && (leader === undefined || this.term === this.#announcedTerm)) return;
    this.#announcedLeader = leader;
    this.#announcedTerm = this.term;
    this.notify({ kind: 'leaderChanged', leader, term: this.term });
  }

  send(to: MemberId, message: RaftMessage): void {
    this.counters.messagesSent += 1;
    this.effects.push({ kind: 'send', to, message });
  }

  /** Sends a message that is not urgent. If another message follows soon, the peer processes both in one turn. */
  sendSoon(to: MemberId, message: RaftMessage): void {
    this.counters.messagesSent += 1;
    this.effects.push({ kind: 'send', to, message, when: 'soon' });
  }

  /** Sends a message once all writes so far are durable (raft.md 3.3 rule 2). */
  sendDurably(to: MemberId, message: RaftMessage): void {
    const held: Held = { kind: 'send', to, message };
    if (!this.outbox.hold(held)) this.send(to, message);
  }

  notify(event: RaftEvent): void {
    this.effects.push({ kind: 'notify', event });
  }

  drop(): void {
    this.counters.messagesDropped += 1;
  }

  /** Sends the reply to a request, which must happen exactly once (I-22). */
  reply(requestId: RequestId, outcome: RaftOutcome): void {
    this.counters.repliesSent += 1;
    this.effects.push({ kind: 'reply', requestId, outcome });
  }

  refuse(requestId: RequestId, code: RaftRefusal, reason: string): void {
    this.reply(requestId, { kind: 'refused', code, reason, leader: this.leader });
  }

  /** Advances the commit index, and reports any newly committed configurations. */
  commitTo(index: LogIndex): void {
    assert(
      index >= this.commitIndex && index <= this.log.lastIndex,
      'I-7: the commit index must increase and stay within the log',
    );
    const settled = this.log.configurationsBetween(this.commitIndex, index);
    if (index > this.commitIndex) this.timer.onCommitted();
    this.commitIndex = index;
    if (this.timing.onCommitted(index)) this.followTiming();
    for (const record of settled) this.notify({ kind: 'configurationChanged', ...record, committed: true });
  }

  /** Reports the latest configuration, which takes effect immediately. */
  announceConfiguration(): void {
    this.notify({
      kind: 'configurationChanged',
      ...this.log.latest,
      committed: this.log.latest.index <= this.commitIndex,
    });
  }
}
