/**
 * Changes the cluster's timing on the leader, either at an operator's request or automatically (ownership.md
 * section 12). Only one timing entry is in flight at a time, so each entry is based on the previous one.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type MemberId, nodeIdOf, type Term } from '../../../model/ids.ts';
import {
  changedRecord,
  completedRecord,
  type Durations,
  electionWarning,
  isSameTiming,
  TIMING_PROFILES,
  type Timing,
  type TimingCause,
  type TimingChange,
  type TimingRecord,
  timingProblem,
} from '../../../model/cluster/timing.ts';
import { DEFAULT_TIMING } from '../../../model/cluster/timing-steps.ts';
import { leaderLeaseMs } from '../../raft/config.ts';
import type { BaseContext } from '../base-context.ts';
import { type Done, refusal, warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peers } from '../peers/peers.ts';
import type { Features } from '../replica/features.ts';
import type { NumberRecords } from '../replica/number-records.ts';
import type { Proposals } from '../replica/proposals.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import { Adaptation, hasManyIncidents } from './adaptation.ts';
import type { ClusterTiming } from './cluster-timing.ts';

/** The interval between the leader's decisions. */
const EVALUATE_MS = 250;

/** The interval between a leader's attempts to hand over because only it suffers incidents. */
const HAND_OVER_RETRY_MS = 5_000;

/** A node hands over because of long round trips at most this often, in case all voters are far apart. */
const DISTANT_HAND_OVER_MS = 600_000;

/** Long round trips are attributed to a link's backlog for this long after it has ended. */
const BULK_DATA_MS = 2_000;

/** A change of the timing is attributed to a start if this many nodes have appeared within `START_MS` before it. */
const START_NODES = 8;
const START_MS = 120_000;

const NO_ELECTIONS =
  'this cluster stores its log in etcd, so it has no heartbeat interval or election timeout: ' +
  'only the lease can be changed';

export interface TimingChangesContext extends Pick<BaseContext, 'config' | 'nextRequestId' | 'wallMs'> {
  readonly clusterJoin: { readonly createdMs: number | undefined };
  readonly ownMember: {
    readonly features: Pick<Features, 'enable'>;
    readonly proposals: Pick<Proposals, 'submit'>;
    readonly records: Pick<NumberRecords, 'isWriting' | 'write'>;
    readonly replica: Pick<
      Replica,
      'clusterId' | 'configuration' | 'hasVoters' | 'isLeader' | 'links' | 'raft' | 'state' | 'step' | 'yieldsTo'
    >;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding' | 'step'>;
    readonly timing: Pick<ClusterTiming, 'current' | 'isAdaptive' | 'record'>;
  };
  readonly peers: Pick<Peers, 'all' | 'peer' | 'unfit'>;
}

export class TimingChanges {
  readonly #context: TimingChangesContext;
  #isInFlight = false;
  /** An operator's request that is waiting for the entry in flight. */
  #queued: { readonly change: TimingChange; readonly done: Done } | undefined;
  #leading: { readonly term: Term; readonly adaptation: Adaptation; changedMs: number | undefined } | undefined;
  #evaluateAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #handOverAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #distantHandOverAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(context: TimingChangesContext) {
    this.#context = context;
  }

  /** Handles an operator's request on the leader. `done` is called once this node has applied the change. */
  request(change: TimingChange, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, features, timing } = this.#context.ownMember;
    const refuse = (reason: string): void => done(refusal('REFUSED', reason), now, effects);
    if (replica.raft?.isReady !== true) return refuse('this node has just become the leader: try again in a second');
    if (this.#isInFlight) {
      if (this.#queued !== undefined) return refuse('another change of the timing is in progress: try again');
      this.#queued = { change, done };
      return;
    }
    const { current } = timing;
    const setsElections = change.heartbeatMs !== undefined || change.electionMs !== undefined;
    const setsDurations = setsElections || change.leaseMs !== undefined;
    if (setsElections && !replica.hasVoters) return refuse(NO_ELECTIONS);
    const fill = (base: Durations): Timing => {
      const { leaseMs = current.leaseMs, heartbeatMs = base.heartbeatMs, electionMs = base.electionMs } = change;
      return { ...current, leaseMs, heartbeatMs, electionMs };
    };
    // Requests such as `--lease 900ms` were written when adaptive clusters had the elections of `fast`.
    const isUnfit = (timingProblem(fill(current), true) ?? electionWarning(fill(current))) !== undefined;
    const next = fill(
      setsDurations && isUnfit && timing.isAdaptive && replica.hasVoters ? TIMING_PROFILES.fast : current,
    );
    const isAdaptive = change.isAdaptive ?? false;
    if (isSameTiming(next, current) && isAdaptive === timing.isAdaptive && replica.state.creation?.timing !== undefined)
      return done({ kind: 'done', count: 1 }, now, effects);
    const problem = setsDurations ? timingProblem(next, replica.hasVoters) : undefined;
    if (problem !== undefined) return refuse(problem);
    features.enable('timing', now, effects);
    this.#propose(this.#recordFor(next, { isAdaptive, cause: 'operator' }, now), done, now, effects);
  }

  /** Runs after every change, and at least four times a second on the leader. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#startQueued(now, effects);
    const { replica, timing, shardingDriver } = this.#context.ownMember;
    const { raft } = replica;
    if (raft?.isReady !== true || this.#isInFlight || replica.yieldsTo !== undefined) return;
    this.#markNewCluster(now, effects);
    if (now < this.#evaluateAt) return;
    this.#evaluateAt = now + EVALUATE_MS;
    const { record } = timing;
    const completed = record && now > shardingDriver.sharding.longLeasesEndAt ? completedRecord(record) : undefined;
    if (completed !== undefined) this.#propose(completed, undefined, now, effects);
    else if (timing.isAdaptive) this.#adapt(raft.term, now, effects);
  }

  #startQueued(now: MonotonicMs, effects: ClusterEffect[]): void {
    const queued = this.#queued;
    if (queued === undefined || this.#isInFlight) return;
    this.#queued = undefined;
    if (this.#context.ownMember.replica.isLeader) this.request(queued.change, queued.done, now, effects);
    else queued.done(refusal('NOT_LEADER', 'this node is not the leader'), now, effects);
  }

  /** Records that the cluster that this process has created is adaptive. */
  #markNewCluster(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, clusterJoin, ownMember } = this.#context;
    const { replica, records, timing } = ownMember;
    if (config.isTimingAdaptive !== true || clusterJoin.createdMs === undefined || timing.record !== undefined) return;
    if (replica.state.creation?.createdMs === clusterJoin.createdMs && !timing.isAdaptive && !records.isWriting)
      records.write('adaptive-timing', 1, now, effects);
  }

  #adapt(term: Term, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, timing, features, shardingDriver } = this.#context.ownMember;
    const { record, current } = timing;
    if (this.#leading?.term !== term)
      this.#leading = { term, adaptation: new Adaptation(now), changedMs: record?.changedMs };
    const leading = this.#leading;
    if (record !== undefined && record.changedMs !== leading.changedMs) leading.adaptation.onChanged(record.cause, now);
    leading.changedMs = record?.changedMs;
    const { roundMs, leaseLeftMs, ...evidence } = shardingDriver.sharding.takeObservations(now);
    // With a standalone etcd, the leader lease is renewed at etcd's pace, and only the shard lease adapts.
    const roundTripMs =
      replica.hasVoters && Number.isFinite(leaseLeftMs) ? leaderLeaseMs(current) - leaseLeftMs : undefined;
    const isOwnProblem = evidence.onlyAffectedNode === this.#context.config.nodeId;
    const successor = isOwnProblem ? this.#successor() : undefined;
    const observed = {
      ...evidence,
      // The incidents of a leader that no other voter can replace are the whole cluster's problem.
      onlyAffectedNode: isOwnProblem && !this.#isReplaceable() ? undefined : evidence.onlyAffectedNode,
      cause: record?.cause,
      followsStart: record !== undefined && this.#followsStart(record, now),
      roundTripMs,
      roundMs: replica.hasVoters ? roundMs : 0,
    };
    // The unused election timeout never changes there, so it must not influence the choice of a step.
    const compared = replica.hasVoters ? current : { ...current, electionMs: DEFAULT_TIMING.electionMs };
    const decision = leading.adaptation.decide({ ...observed, timing: compared }, now);
    if (decision === undefined && successor !== undefined && hasManyIncidents(observed))
      this.#handOver(successor, 'keeps losing contact with', now, effects);
    if (decision === undefined) return;
    const isAlone = evidence.incidents === 0 || isOwnProblem;
    if (decision.suspectsLeader === true && isAlone && this.#triesCloserLeader(now, effects)) return;
    features.enable('timing', now, effects);
    const { step, cause, reason } = decision;
    if (reason !== undefined) warn(`this leader slows the cluster's timing down because ${reason}`, effects);
    const next = replica.hasVoters ? step : { ...current, leaseMs: step.leaseMs };
    this.#propose(this.#recordFor(next, { isAdaptive: true, cause }, now), undefined, now, effects);
  }

  /** Every voter sees nodes appear, so the result survives the leader changes that are common on busy cores. */
  #followsStart({ cause, changedMs, timing }: TimingRecord, now: MonotonicMs): boolean {
    if (cause === 'operator' || timing.leaseMs <= DEFAULT_TIMING.leaseMs) return false;
    const changedAt = now - (this.#context.wallMs(now) - changedMs);
    // The steps back come only after the load has ended.
    const withinMs = cause === 'recovery' ? 3 * START_MS : START_MS;
    const started = this.#context.peers
      .all()
      .filter(({ seenAt }) => seenAt <= changedAt && changedAt - seenAt <= withinMs);
    return started.length >= START_NODES;
  }

  /** Returns true while a handover is finding out whether another leader would have shorter round trips. */
  #triesCloserLeader(now: MonotonicMs, effects: ClusterEffect[]): boolean {
    // Bulk data on a slow link delays any leader's heartbeats, and a handover would interrupt its transfer.
    if (this.#context.ownMember.replica.links.hadAnySince(now - BULK_DATA_MS)) return false;
    const successor = now >= this.#distantHandOverAt ? this.#successor() : undefined;
    if (successor !== undefined) {
      this.#distantHandOverAt = now + DISTANT_HAND_OVER_MS;
      this.#handOver(successor, 'has long round trips to', now, effects);
    }
    return now < this.#handOverAt;
  }

  #isReplaceable(): boolean {
    return this.#alternatives().length > 0;
  }

  /** Returns the other voters, except those with a lower priority, which would hand the leadership back. */
  #alternatives(): MemberId[] {
    const { peers, config, ownMember } = this.#context;
    const { replica, self } = ownMember;
    const isLower = (voter: MemberId): boolean => (peers.peer(voter)?.priority ?? 0) < config.leaderPriority;
    return replica.hasVoters ? replica.configuration.voters.filter((voter) => voter !== self && !isLower(voter)) : [];
  }

  #successor(): MemberId | undefined {
    const { peers, ownMember } = this.#context;
    const unfit = peers.unfit();
    return this.#alternatives().find(
      (voter) => ownMember.replica.raft?.hears?.(voter) === true && !unfit.includes(voter),
    );
  }

  /**
   * A leader that keeps losing its lease cannot tell whether the problem is its own, so it lets another voter try. It
   * reports the handover as an incident, and the cluster slows down if the next leader suffers too.
   */
  #handOver(target: MemberId, problem: string, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#handOverAt) return;
    this.#handOverAt = now + HAND_OVER_RETRY_MS;
    const { replica, shardingDriver } = this.#context.ownMember;
    warn(`this node ${problem} the other voters, so it hands leadership to ${nodeIdOf(target)}`, effects);
    shardingDriver.step({ kind: 'deposed' }, now, effects);
    replica.step({ kind: 'transferLeader', requestId: this.#context.nextRequestId(), target }, now, effects);
  }

  #recordFor(
    durations: Durations,
    reason: { readonly isAdaptive: boolean; readonly cause: TimingCause },
    now: MonotonicMs,
  ): TimingRecord {
    const { current, record } = this.#context.ownMember.timing;
    const changedMs = Math.max(0, Math.floor(this.#context.wallMs(now)));
    return changedRecord(record ?? current, durations, { ...reason, changedMs });
  }

  #propose(record: TimingRecord, done: Done | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#isInFlight = true;
    const finish: Done = (...result) => {
      this.#isInFlight = false;
      done?.(...result);
    };
    this.#context.ownMember.proposals.submit({ kind: 'timing', record }, finish, now, effects);
  }
}
