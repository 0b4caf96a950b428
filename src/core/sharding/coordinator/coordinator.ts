/**
 * Moves shards on the leader (docs/internals/ownership.md section 5). A move takes two log entries, each of which takes
 * effect only when it is applied. The *proposal* tells the owners that lose shards (the *losers*) to release them. The
 * *commit* lets the new owners serve, and is appended once every loser has released its shards or is *gone*. An owner
 * is gone when `grants.ts` knows that it has stopped serving, usually because its lease has expired.
 *
 *   from         when                                                   to
 *   idle         the owners, their tags or the settings change          planning, or one of the next two
 *   deferred     a rate limit, a grace period or a batch of joins ends  planning
 *   awaitingLog  all log entries have been applied                      planning
 *   planning     the plan differs from the newest map                   appending (a proposal)
 *   planning     the plan equals the newest map                         idle
 *   planning     the rate limit is reached, or a loser falls silent     deferred
 *   planning     an owner fails, or an acknowledgement is overdue       idle, and then a new plan
 *   any other    every loser has released its shards or is gone         appending (the commit)
 *   appending    the entry is applied, or times out                     idle
 *
 * Between its two entries, the map is in `#proposal`, and `#advanceProposal` decides whether to commit it, to wait, or
 * to go through the phases again for a map that replaces it.
 */
import { assert } from '../../../base/assert.ts';
import type { LogIndex, NodeId, Term } from '../../../model/ids.ts';
import type { ShardingStats } from '../../../model/node/node-stats.ts';
import type { ShardPlanReport, ShardWhatIf } from '../../../model/shards/shard-plan.ts';
import type { ShardingConfig } from '../config.ts';
import type { Candidates, Grants, OwnerStatus } from '../leases/grants.ts';
import type { MapState } from '../map-state.ts';
import type { ShardCommand, ShardingEffect, WrittenShardCommand } from '../messages.ts';
import { ApplicationHealth } from '../placement/failing-applications.ts';
import type { LoadBalancer } from '../placement/load-balancer.ts';
import { runSlice, SLICE_PAUSE_MS, type Sliced } from '../placement/slices.ts';
import type { NodeTraits } from '../placement/targets.ts';
import { withSoleDeclarers } from '../placement/task-binding.ts';
import { restartsAllShards } from '../resizing.ts';
import type { OwnershipRules } from '../rules.ts';
import type { SettingsProblem } from '../settings-change.ts';
import { Formation } from './formation.ts';
import { JoinBatch } from './join-batch.ts';
import { findLosers } from './losers.ts';
import { isDeparting, isSameMap, isSameOwners, MapPlanner, type NextMap } from './map-planner.ts';
import { MapRateLimit } from './map-rate-limit.ts';
import { type LocalOwner, OwnerReports } from './owner-reports.ts';
import { Proposal, type ProposalStatus } from './proposal.ts';

type Phase =
  /** There is nothing to plan. If `isStable` is true, another plan for the same candidates would change nothing. */
  | { readonly kind: 'idle'; readonly isStable: boolean }
  /** A plan is needed, but may not start yet. */
  | { readonly kind: 'deferred'; readonly until: number }
  /** A plan is needed, but the log has unapplied entries, which could change the maps. */
  | { readonly kind: 'awaitingLog' }
  | Planning
  /** A proposal or a commit has been appended, and has not been applied yet. */
  | { readonly kind: 'appending'; readonly since: number };

/** A large plan is computed in slices, over several steps. */
interface Planning {
  readonly kind: 'planning';
  readonly steps: Sliced<NextMap | undefined>;
  /** The status of each owner in the active map when the plan started. */
  readonly statuses: readonly OwnerStatus[];
  readonly startedAt: number;
  /** Whether the plan reacts to a failure or a drain, which the rate limit must not delay. */
  readonly isUrgent: boolean;
  /** The value for the idle phase, if the plan changes nothing. */
  readonly isStable: boolean;
  resumeAt: number;
  done: { readonly result: NextMap | undefined } | undefined;
}

const NEVER = Number.POSITIVE_INFINITY;
const IDLE: Phase = { kind: 'idle', isStable: false };

export interface Leadership {
  readonly term: Term;
  readonly electedAt: number;
}

export interface CoordinatorDependencies {
  readonly config: ShardingConfig;
  readonly rules: OwnershipRules;
  readonly stats: ShardingStats;
  readonly maps: MapState;
  readonly grants: Grants;
  readonly own: LocalOwner;
  /** Returns the time in Unix milliseconds. Without it, maps have no timestamp. */
  readonly wallMs: ((now: number) => number) | undefined;
}

export class Coordinator {
  readonly #config: ShardingConfig;
  readonly #stats: ShardingStats;
  readonly #leadership: Leadership;
  readonly #maps: MapState;
  readonly #grants: Grants;
  readonly #wallMs: ((now: number) => number) | undefined;
  readonly #reports: OwnerReports;
  readonly #planner: MapPlanner;
  readonly #rateLimit: MapRateLimit;
  readonly #formation: Formation;
  readonly #joins: JoinBatch;
  readonly #applications: ApplicationHealth = new ApplicationHealth();

  #phase: Phase = IDLE;
  #proposal: Proposal | undefined;
  /** The input to the last plan. Its `nextChangeAt` includes the end of a rolling update. */
  #candidates: Candidates | undefined;
  /** Whether the last proposal left out moves, which are then planned without a rate limit (O-31). */
  #isRestDue = false;
  /** Whether this leader has completed a plan, and has thereby checked the maps that it has inherited. */
  #hasPlanned = false;
  /** Whether every entry in the log has been applied. */
  #isLogSettled = false;
  #readyAt = NEVER;
  #wakeAt = NEVER;

  constructor({ config, rules, stats, maps, grants, own, wallMs }: CoordinatorDependencies, leadership: Leadership) {
    this.#config = config;
    this.#stats = stats;
    this.#leadership = leadership;
    this.#maps = maps;
    this.#grants = grants;
    this.#wallMs = wallMs;
    this.#reports = new OwnerReports(rules, grants, own);
    this.#planner = new MapPlanner({ config, maps, grants, reports: this.#reports, wallMs });
    this.#rateLimit = new MapRateLimit(config, leadership.electedAt);
    this.#formation = new Formation(config);
    this.#joins = new JoinBatch(grants);
    this.#trackPendingMap(undefined);
  }

  get wakeAt(): number {
    return this.#wakeAt;
  }

  /** Set while shards are placed by load. */
  get balancer(): LoadBalancer | undefined {
    return this.#planner.balancer;
  }

  /**
   * Whether no node is eligible for shards. In that case, a draining leader is considered drained, because there is
   * nowhere to move its shards.
   */
  get hasNoEligibleNodes(): boolean {
    return this.#candidates?.eligible.length === 0;
  }

  onReady(now: number): void {
    this.#readyAt = now;
    // The losers of an inherited proposal could not acknowledge it to this leader until now (O-20).
    if (this.#proposal !== undefined) this.#proposal.status.acksFrom = now;
  }

  onSettled(isSettled: boolean): void {
    this.#isLogSettled = isSettled;
    if (isSettled && this.#phase.kind === 'awaitingLog') this.#grants.noteChange();
  }

  onAwaited(nodes: readonly NodeId[], now: number): void {
    this.#formation.awaited = nodes;
    this.#joins.onMembers(nodes, now);
    this.#grants.noteChange();
  }

  onPaused(isPaused: boolean): void {
    this.#planner.isPaused = isPaused;
    this.#grants.noteChange();
  }

  /** Updates the weights, zones and task sets from the nodes' tags, and the nodes that have failed. */
  onTraits(traits: ReadonlyMap<NodeId, NodeTraits>, bindsTasks: boolean): void {
    this.#planner.traits = traits;
    this.#planner.bindsTasks = bindsTasks;
    this.#grants.onFailed(new Set(traits.keys().filter((node) => traits.get(node)?.hasFailed === true)));
  }

  /** Called when a shard command from this leader or an earlier one has been applied. */
  onApplied(command: ShardCommand, now: number): void {
    this.#interrupt(IDLE);
    if (command.kind === 'shardConfigure') this.#grants.noteChange();
    if (command.kind !== 'shardPropose') this.#trackPendingMap(this.#proposal?.status);
    else if (command.term !== this.#leadership.term) this.#trackPendingMap(undefined);
    else this.#trackPendingMap({ isInherited: false, acksFrom: now, isOverdue: false });
  }

  /** Returns the plan for a hypothetical change, or an error if no plan can be computed. It has no side effects. */
  *whatIf(change: ShardWhatIf, now: number): Sliced<ShardPlanReport | SettingsProblem> {
    if (this.#candidates === undefined)
      return { problem: 'the leader has not computed a plan yet: try again in a second' };
    return yield* this.#planner.whatIf(change, this.#candidates, now);
  }

  /** Returns a human-readable reason why shards may move soon, or undefined if none is known. */
  unsettled(now: number): string | undefined {
    if (this.#maps.pending !== undefined || this.#phase.kind === 'appending') return 'shards are moving';
    const silent = this.#grants.silentOwner(this.#maps.active?.owners ?? [], now);
    if (silent !== undefined) return `node ${silent} owns shards but is not renewing its lease`;
    return this.#phase.kind === 'idle' && !this.#grants.hasChanged ? undefined : 'shards are about to move';
  }

  /** Commits or plans a map if that is due. It is called after every tick, and every step that may affect the plan. */
  evaluate(now: number, effects: ShardingEffect[]): void {
    this.#wakeAt = NEVER;
    if (!this.#grants.isReady || this.#grants.isSuspended) return;
    this.#balanceLoad(now);
    if (this.#phase.kind === 'appending') this.#retryAppendIfDue(this.#phase.since, now);
    if (this.#phase.kind === 'appending') return;
    if (this.#advanceProposal(now, effects) === 'wait') return;
    if (this.#phase.kind === 'planning') this.#yieldToFailover(this.#phase, now, effects);
    if (this.#phase.kind === 'planning') this.#continuePlan(this.#phase, now, effects);
    if (!this.#isBusy) this.#planIfChanged(now, effects);
  }

  get #isBusy(): boolean {
    return this.#phase.kind === 'planning' || this.#phase.kind === 'appending';
  }

  get #mustReplace(): boolean {
    return this.#proposal?.status.isOverdue === true;
  }

  get #hasSlowLosers(): boolean {
    return (this.#proposal?.slowCount ?? 0) > 0;
  }

  /** Changes the phase. A plan that was running or waiting is dropped, and is started again later. */
  #interrupt(next: Phase): void {
    if (this.#phase.kind !== 'idle' && this.#phase.kind !== 'appending') this.#grants.noteChange();
    this.#phase = next;
  }

  /** Starts to track the pending map, if there is one. Without a status, the map is an earlier leader's. */
  #trackPendingMap(known: ProposalStatus | undefined): void {
    const { active, pending } = this.#maps;
    const status = known ?? { isInherited: true, acksFrom: this.#readyAt, isOverdue: false };
    this.#proposal = pending && new Proposal({ active, pending }, status, this.#reports);
  }

  #balanceLoad(now: number): void {
    const isAtRest = this.#maps.pending === undefined && !this.#isBusy;
    const needsPlan = this.#planner.balanceLoad(isAtRest ? this.#candidates : undefined, now);
    if (needsPlan) this.#grants.noteChange();
    this.#wake(this.balancer?.wakeAt ?? NEVER);
  }

  /**
   * Gives up on an entry that has not been applied in time, on the assumption that it was rejected. If the log has
   * unapplied entries, the entry may be one of them, so the coordinator keeps waiting (O-22).
   */
  #retryAppendIfDue(since: number, now: number): void {
    const retryAt = since + this.#config.appendRetryMs;
    if (now < retryAt) this.#wake(retryAt);
    else if (this.#isLogSettled) {
      this.#phase = IDLE;
      this.#grants.noteChange();
    }
  }

  /**
   * Decides what happens to the pending map. It returns `plan` if there is none, or if a new plan may replace it.
   *
   * - A loser that fails counts as having released its shards once it is gone, and the map is then committed.
   * - A loser that has neither acknowledged the map nor is gone by the timeout is frozen: it keeps its shards in a new
   *   map, which replaces this one (O-20). They move in a later map, once it has responded or is gone.
   * - If only slow releases are left, the other moves are committed first, and the rest is proposed again (O-31).
   * - The failure of any other owner does not hold up the commit, even if the map gives it shards. The next plan moves
   *   them.
   */
  #advanceProposal(now: number, effects: ShardingEffect[]): 'wait' | 'plan' {
    const { pending } = this.#maps;
    const proposal = this.#proposal;
    if (pending === undefined || proposal === undefined || this.#mustReplace) return 'plan';
    const { state, slowCount, changeAt } = proposal.losers.progress(now);
    if (state === 'released') {
      if (this.#isLogSettled) this.#commit(pending.version, now, effects);
      return 'wait';
    }
    this.#wake(changeAt);
    const overdueAt = proposal.overdueAt(this.#config);
    if (state === 'slow') {
      // Holds keep ending, so a larger map could otherwise replace each one before it is acknowledged (O-33).
      const isAboutToBeAcknowledged = this.#isRestDue && now < overdueAt && proposal.sparesHeldShards(now);
      if (isAboutToBeAcknowledged) {
        this.#wake(overdueAt);
        return 'wait';
      }
      if (slowCount !== proposal.slowCount) this.#grants.noteChange();
      proposal.slowCount = slowCount;
      return 'plan';
    }
    if (now >= overdueAt) {
      for (const loser of proposal.losers.list('waiting', now)) {
        this.#grants.leaveOut(loser, now);
        this.#stats.acknowledgementsOverdue += 1;
      }
      proposal.status.isOverdue = true;
      this.#interrupt(IDLE);
      return 'plan';
    }
    this.#wake(overdueAt);
    // Only an earlier leader's proposal may be replaced while it is waiting for acknowledgements (O-21).
    return proposal.status.isInherited && !this.#hasPlanned ? 'plan' : 'wait';
  }

  #commit(version: LogIndex, now: number, effects: ShardingEffect[]): void {
    // Raise the minimum map version for leases as soon as the commit is appended, not when it is applied (O-11).
    this.#grants.onCommitAppended(version);
    const { active, pending } = this.#maps;
    const renewal = active && pending && restartsAllShards(active, pending) && { renewsEpochs: true };
    this.#append({ kind: 'shardCommit', term: this.#leadership.term, version, ...renewal }, now, effects);
  }

  /** Starts a plan if its input has changed, or if a deferred one is due. */
  #planIfChanged(now: number, effects: ShardingEffect[]): void {
    const phase = this.#phase;
    const deferredUntil = phase.kind === 'deferred' ? phase.until : NEVER;
    const hasChanged = this.#grants.takeChange();
    const isDue = hasChanged || now >= deferredUntil || this.#mustReplace;
    const previous = this.#candidates;
    if (!isDue && previous !== undefined && now < previous.nextChangeAt) {
      this.#wake(Math.min(previous.nextChangeAt, deferredUntil));
      return;
    }
    const found = this.#findCandidates(now, effects);
    const updateIdleAt = this.#planner.observeRollingUpdate(found, now);
    const isUpdating = updateIdleAt !== NEVER;
    const candidates = { ...found, nextChangeAt: Math.min(found.nextChangeAt, updateIdleAt) };
    this.#candidates = candidates;
    this.#wake(candidates.nextChangeAt);
    // Most of these deadlines pass without any change, because the holders have renewed in the meantime.
    const wasStable = phase.kind === 'idle' && phase.isStable;
    const isSameInput = !isDue && !isUpdating && isSameCandidates(candidates, previous);
    if (wasStable && isSameInput) return;
    // During a rolling update, the plan also depends on the time.
    const isStable = !isUpdating && (this.#maps.pending === undefined || this.#hasSlowLosers);
    this.#startPlan(candidates, isStable, now, effects);
  }

  /** Returns the status of each owner, and the processes that have a lease and a healthy application. */
  #findCandidates(now: number, effects: ShardingEffect[]): Candidates {
    const owners = this.#maps.active?.owners ?? [];
    const { spared } = this.#applications;
    const present = withSoleDeclarers(this.#grants.candidates(owners, now, effects), this.#planner.traits);
    const candidates = this.#applications.filterCandidates(present, owners, this.#planner.traits, now);
    if (this.#applications.spared !== spared)
      effects.push({ kind: 'notify', event: { kind: 'applicationsSpared', spared: this.#applications.spared } });
    return candidates;
  }

  /** Enters the planning phase, or one of the phases that wait for it. */
  #startPlan(candidates: Candidates, isStable: boolean, now: number, effects: ShardingEffect[]): void {
    const mustReplace = this.#mustReplace;
    if (this.hasNoEligibleNodes && !mustReplace && !this.#hasSlowLosers) {
      this.#phase = { kind: 'idle', isStable };
      if (this.#maps.pending === undefined) this.#grants.readmitGone(now);
      return;
    }
    const { statuses } = candidates;
    const isUrgent = mustReplace || this.#isRestDue || statuses.some(isDeparting);
    const notBefore = Math.max(
      this.#knowsOwnersFrom(candidates, now),
      this.#rateLimit.mayPlanFrom(isUrgent),
      isUrgent ? now : this.#joinsEndAt(candidates, now),
    );
    if (now < notBefore) this.#defer(notBefore);
    else if (!this.#isLogSettled) this.#phase = { kind: 'awaitingLog' };
    else {
      const steps = this.#planner.nextMap({ candidates, now, mustReplace, isRestDue: this.#isRestDue });
      this.#phase = {
        kind: 'planning',
        steps,
        statuses,
        startedAt: now,
        isUrgent,
        isStable,
        resumeAt: now,
        done: undefined,
      };
      this.#continuePlan(this.#phase, now, effects);
    }
  }

  /**
   * Returns the time from which this leader knows enough about the owners to plan. A new cluster waits for its nodes to
   * arrive. A new leader waits until it has heard from every owner, but no longer than `predecessorGraceMs` (O-19).
   */
  #knowsOwnersFrom({ eligible }: Candidates, now: number): number {
    const { active, pending } = this.#maps;
    if (active === undefined) return this.#formation.observe(eligible, now);
    // A plan without the owners in an inherited proposal would needlessly replace that proposal (O-21).
    const owners = [...active.owners, ...(pending?.owners ?? [])];
    if (this.#hasPlanned || this.#grants.hasHeardAll(owners, now)) return now;
    return this.#leadership.electedAt + this.#config.predecessorGraceMs;
  }

  #joinsEndAt({ eligible }: Candidates, now: number): number {
    const { active, pending } = this.#maps;
    return active === undefined ? now : this.#joins.observe(eligible, (pending ?? active).owners, now);
  }

  #defer(until: number): void {
    this.#phase = { kind: 'deferred', until };
    this.#wake(until);
  }

  /** Drops a long plan for balance if an owner has failed or is leaving. This is checked once for each slice. */
  #yieldToFailover(planning: Planning, now: number, effects: ShardingEffect[]): void {
    const isSliceDue = planning.done === undefined && now >= planning.resumeAt;
    const mayHaveChanged = this.#grants.hasChanged || now >= (this.#candidates?.nextChangeAt ?? now);
    if (planning.isUrgent || !isSliceDue || !mayHaveChanged) return;
    if (this.#ownerStatuses(now, effects).some(isDeparting)) this.#interrupt(IDLE);
  }

  /** Runs the next slice of a plan, and finishes the plan once it is complete and the log has settled. */
  #continuePlan(planning: Planning, now: number, effects: ShardingEffect[]): void {
    if (planning.done === undefined && now >= planning.resumeAt) {
      planning.done = runSlice(planning.steps);
      planning.resumeAt = now + SLICE_PAUSE_MS;
    }
    if (planning.done === undefined) this.#wake(planning.resumeAt);
    else if (this.#isLogSettled) this.#finishPlan(planning, planning.done.result, now, effects);
  }

  /** Proposes the planned map, unless it changes nothing or must wait. */
  #finishPlan(planning: Planning, next: NextMap | undefined, now: number, effects: ShardingEffect[]): void {
    this.#hasPlanned = true;
    this.#phase = { kind: 'idle', isStable: planning.isStable };
    const { active, pending } = this.#maps;
    const newest = pending ?? active;
    const isUnchanged = next !== undefined && newest !== undefined && isSameMap(next.map, newest);
    if (next === undefined || (isUnchanged && !this.#mustReplace)) {
      if (pending === undefined) this.#onActiveMapConfirmed(planning, now);
      return;
    }
    const losers = findLosers(active, next.map);
    const hasFrozenLoser = (statuses: readonly OwnerStatus[]): boolean =>
      losers.some((owner) => statuses[owner] === 'frozen');
    assert(
      !hasFrozenLoser(planning.statuses),
      'SO-10: a proposed map must not take shards from an owner that is silent but not yet considered gone',
    );
    // A loser may have fallen silent while the plan was being computed (O-18).
    if (now > planning.startedAt && hasFrozenLoser(this.#ownerStatuses(now, effects))) {
      this.#defer(now + SLICE_PAUSE_MS);
      return;
    }
    const needsToken = !planning.isUrgent && active !== undefined;
    const mayPropose = needsToken ? this.#rateLimit.takeToken(this.#candidates?.eligible.length ?? 0, now) : true;
    if (mayPropose) this.#propose(next, now, effects);
    else this.#defer(this.#rateLimit.nextTokenAt);
  }

  #onActiveMapConfirmed({ startedAt }: Planning, now: number): void {
    this.#isRestDue = false;
    this.#grants.readmitGone(startedAt);
    const mayBeImproved = this.#planner.onGoalReached();
    if (mayBeImproved) this.#defer(now + SLICE_PAUSE_MS);
  }

  #ownerStatuses(now: number, effects: ShardingEffect[]): readonly OwnerStatus[] {
    return this.#grants.candidates(this.#maps.active?.owners ?? [], now, effects).statuses;
  }

  #propose({ map, isPartial }: NextMap, now: number, effects: ShardingEffect[]): void {
    this.#isRestDue = isPartial;
    this.#rateLimit.onProposed(now);
    this.#planner.onProposed(map);
    this.#stats.proposals += 1;
    const atMs = this.#wallMs === undefined ? {} : { atMs: Math.floor(this.#wallMs(now)) };
    const { shardCount, nextShardCount, owners, ownerOf, standbys, taskTable } = map;
    const columns = { owners, ownerOf, ...(standbys && { standbys }), ...(taskTable && { taskTable }) };
    const numbering = { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) };
    const { term } = this.#leadership;
    this.#append({ kind: 'shardPropose', term, ...atMs, ...numbering, ...columns }, now, effects);
  }

  #append(command: WrittenShardCommand, now: number, effects: ShardingEffect[]): void {
    assert(this.#phase.kind !== 'appending' && this.#isLogSettled, 'O-22: at most one map entry may be in flight');
    this.#interrupt({ kind: 'appending', since: now });
    this.#wake(now + this.#config.appendRetryMs);
    effects.push({ kind: 'append', command });
  }

  #wake(at: number): void {
    if (at < this.#wakeAt) this.#wakeAt = at;
  }
}

function isSameCandidates({ statuses, eligible, tasksOnly = [] }: Candidates, other: Candidates | undefined): boolean {
  if (statuses.length !== other?.statuses.length || tasksOnly.length !== (other.tasksOnly?.length ?? 0)) return false;
  return statuses.every((status, i) => status === other.statuses[i]) && isSameOwners(eligible, other.eligible);
}
