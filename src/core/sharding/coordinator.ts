/**
 * Moves shards on the leader by planning a map, proposing it, collecting acknowledgements and committing it.
 * `grants.ts` decides which owners have definitely stopped serving, and only applied log entries take effect
 * (docs/internals/ownership.md section 5).
 *
 * 1. Append a proposal. `#inFlight` is set until it is applied, and `maps.pending` is set from then until the commit is
 *    applied.
 * 2. Wait until each owner that loses shards (a "loser") has released them or is gone.
 * 3. Append the commit. `#inFlight` is set until it is applied.
 *
 * A new proposal replaces the pending one if a loser's acknowledgement is overdue (O-20), or if an earlier leader's
 * proposal is no longer suitable (O-21). If only slow releases hold up the pending map, the other moves are committed
 * first, and the rest is proposed again (O-31). A large plan is computed in slices, over several steps.
 */
import { assert } from '../../base/assert.ts';
import type { Boot, LogIndex, NodeId, Term } from '../../model/ids.ts';
import type { ShardingStats } from '../../model/node-stats.ts';
import { endsResize, type Owner } from '../../model/shard-map.ts';
import type { ShardPlanReport, ShardWhatIf } from '../../model/shard-plan.ts';
import type { ShardSettings } from '../../model/shard-settings.ts';
import { ackWaitMs, type ShardingConfig } from './config.ts';
import { type Goal, isSameColumn, type Plan, type PlanRequest, planInSlices } from './placement/planner.ts';
import { type Arrivals, arrivalsAmong, rollingUpdate } from './placement/deployments.ts';
import type { OwnerStatus, Grants, Candidates, HolderReport } from './leases/grants.ts';
import { ApplicationHealth } from './placement/failing-applications.ts';
import { LoadBalancer } from './placement/load-balancer.ts';
import { findLosers, Losers, type ReleaseState } from './losers.ts';
import { indexOfOwner, type MapState } from './map-state.ts';
import type { ShardCommand, ShardingEffect, WrittenShardCommand } from './messages.ts';
import { conditionsOf, describeConditions } from './placement/plan-conditions.ts';
import { explainPlan } from './placement/plan-report.ts';
import { type Numbering, numberingAfter } from './resizing.ts';
import type { OwnerPair, OwnershipRules } from './rules.ts';
import { runSlice, SLICE_PAUSE_MS, type Sliced } from './placement/slices.ts';
import type { NodeTraits } from './placement/targets.ts';
import { changedSettings, type SettingsProblem } from './settings-change.ts';

const NEVER = Number.POSITIVE_INFINITY;
/**
 * The rounding error to tolerate when checking whether the token bucket holds a whole token. Without it, the wait for
 * the missing fraction could be so short that the deadline equals `now`.
 */
const TOKEN_TOLERANCE = 1e-6;
/** Every owner receives and acknowledges every map, so a large cluster gets fewer maps per second (O-22). */
const DELIVERIES_PER_SECOND = 400;

export interface Leadership {
  readonly term: Term;
  readonly electedAt: number;
}

type PlannedMap = Numbering & Plan;

/** The result of planning. `isPartial` is true if the map leaves out moves that must wait for a slow release. */
type NextMap = { readonly map: PlannedMap; readonly isPartial: boolean } | undefined;

/** A plan that has been started, and has not been proposed or dropped yet. */
interface Planning {
  readonly steps: Sliced<NextMap>;
  readonly statuses: readonly OwnerStatus[];
  readonly startedAt: number;
  readonly isUrgent: boolean;
  resumeAt: number;
  done: { readonly result: NextMap } | undefined;
}

/** The leader's own process, in its role as a shard owner. */
export interface LocalOwner {
  readonly pair: OwnerPair;
  report(): HolderReport;
}

export class Coordinator {
  /** Set while shards are placed by load. */
  balancer: LoadBalancer | undefined;
  readonly #config: ShardingConfig;
  readonly #rules: OwnershipRules;
  readonly #stats: ShardingStats;
  readonly #leadership: Leadership;
  readonly #maps: MapState;
  readonly #grants: Grants;
  readonly #own: LocalOwner;
  readonly #wallMs: ((now: number) => number) | undefined;
  /** The input to the last plan, or undefined if there has not been one yet. */
  #candidates: Candidates | undefined;
  #traits: ReadonlyMap<NodeId, NodeTraits> = new Map();
  #readyAt = NEVER;
  #isSettled: boolean;
  /** The most recently appended entry, if it has not been applied yet. */
  #inFlight: { readonly kind: ShardCommand['kind']; readonly at: number } | undefined;
  /** The start of the acknowledgement timeout for the pending map (O-20). */
  #acksFrom = NEVER;
  #isInherited = true;
  #losers: Losers | undefined;
  /** Whether one of the losers is not a voter, and may therefore receive the proposal late (O-20). */
  #hasFollowingLoser = false;
  /** The number of slow losers when a plan was last considered because of them. */
  #slowCount = 0;
  /** Whether the last proposal left out moves, which must be proposed as soon as it is committed (O-31). */
  #isRestDue = false;
  #planning: Planning | undefined;
  #lastRequest: PlanRequest | undefined;
  /** The time at which a deferred plan is due. */
  #deferredUntil = NEVER;
  /** Whether a plan is deferred until the log has settled (O-22). */
  #awaitsSettled = false;
  /** The time before which the token bucket is empty. */
  #tokenAt: number = Number.NEGATIVE_INFINITY;
  /** The conditions under which this leader found the map, or '' once they have changed. */
  #foundUnder: string | undefined;
  /** The goal of a plan that takes several maps, and the conditions under which it remains valid (PL-6). */
  #unfinished: { readonly goal: Goal; readonly conditions: string } | undefined;
  /**
   * Whether an acknowledgement is overdue, in which case the pending map must be replaced, even by an identical plan.
   */
  #mustReplace = false;
  #isFirstPlanMade = false;
  #awaited: readonly NodeId[] = [];
  #isPaused = false;
  readonly #applications: ApplicationHealth = new ApplicationHealth();
  #arrivals: Arrivals = new Map();
  #formation: { since: number; lastNewAt: number; count: number } | undefined;
  #candidatesChangeAt: number = Number.NEGATIVE_INFINITY;
  #lastPlanAt: number = Number.NEGATIVE_INFINITY;
  #tokens: { left: number; at: number };
  #wakeAt = NEVER;
  #hasNoEligibleNodes = false;
  /** Whether the last call to `evaluate` found nothing left to plan. */
  #isPlanDone = false;
  /** Whether the last plan matched the active map, and no rolling update makes the next plan depend on the time. */
  #isStable = false;

  constructor(
    settings: { readonly config: ShardingConfig; readonly rules: OwnershipRules; readonly stats: ShardingStats },
    leadership: Leadership,
    parts: {
      readonly maps: MapState;
      readonly grants: Grants;
      readonly own: LocalOwner;
      readonly isSettled: boolean;
      /** Returns the time in Unix milliseconds. Without it, maps have no timestamp. */
      readonly wallMs: ((now: number) => number) | undefined;
    },
  ) {
    this.#config = settings.config;
    this.#rules = settings.rules;
    this.#stats = settings.stats;
    this.#leadership = leadership;
    this.#maps = parts.maps;
    this.#grants = parts.grants;
    this.#own = parts.own;
    this.#isSettled = parts.isSettled;
    this.#wallMs = parts.wallMs;
    this.#tokens = { left: Math.max(1, settings.config.mapsPerSecond), at: leadership.electedAt };
    this.#findLosers();
  }

  get wakeAt(): number {
    return this.#wakeAt;
  }

  /**
   * Whether no node is eligible for shards. In that case, a draining leader is considered drained, because there is
   * nowhere to move its shards.
   */
  get hasNoEligibleNodes(): boolean {
    return this.#hasNoEligibleNodes;
  }

  onReady(now: number): void {
    this.#readyAt = now;
    // For an inherited proposal, the acknowledgement timeout starts now (O-20).
    if (this.#maps.pending !== undefined) this.#acksFrom = now;
  }

  onSettled(settled: boolean): void {
    this.#isSettled = settled;
    if (settled && this.#awaitsSettled) this.#grants.noteChange();
  }

  onAwaited(nodes: readonly NodeId[]): void {
    this.#awaited = nodes;
    this.#grants.noteChange();
  }

  onPaused(active: boolean): void {
    this.#isPaused = active;
    this.#grants.noteChange();
  }

  /** Updates the weights and zones from the nodes' tags. */
  onTraits(traits: ReadonlyMap<NodeId, NodeTraits>): void {
    this.#traits = traits;
    this.#grants.noteChange();
  }

  /** Returns the plan for a hypothetical change, or an error if no plan can be computed. It has no side effects. */
  *whatIf({ without, joined, change }: ShardWhatIf, now: number): Sliced<ShardPlanReport | SettingsProblem> {
    const candidates = this.#candidates;
    if (candidates === undefined) return { problem: 'the leader has not computed a plan yet: try again in a second' };
    const { active, settings } = this.#maps;
    const changed = changedSettings(settings, change, active);
    if ('problem' in changed) return changed;
    const gone = new Set(without);
    const known = new Set([...(active?.owners ?? []), ...candidates.eligible].map(({ node }) => node));
    const unknownNode = without.find((node) => !known.has(node));
    if (unknownNode !== undefined)
      return {
        problem: `node ${unknownNode} owns no shards and is not eligible for any: check its id with funkctl members`,
      };
    const owners = active?.owners ?? [];
    const request = this.#planRequest({ ...candidates, settings: changed, now });
    const isLeft = (owner: number): boolean => !gone.has(owners[owner]?.node ?? ('' as NodeId));
    const newcomers = joined.filter((node) => !known.has(node)).map((node) => ({ node, boot: 0 as Boot }));
    const assumed = this.#markInherited({
      ...request,
      candidates: [...candidates.eligible.filter(({ node }) => !gone.has(node)), ...newcomers].sort((a, b) =>
        a.node < b.node ? -1 : 1,
      ),
      frozen: new Set([...request.frozen].filter(isLeft)),
      leaving: new Set([...(request.leaving ?? [])].filter(isLeft)),
    });
    const balancer = changed.balance === 'load' ? this.balancer : undefined;
    const report = yield* explainPlan({ active, request: balancer?.guide(assumed) ?? assumed });
    return report ?? { problem: 'no node would be left to take the shards' };
  }

  /** Called when a shard command from this leader or an earlier one has been applied. */
  onApplied(command: ShardCommand, now: number): void {
    this.#inFlight = undefined;
    this.#isStable = false;
    if (this.#planning !== undefined) this.#grants.noteChange();
    this.#planning = undefined;
    if (command.kind === 'shardPropose') {
      this.#isInherited = command.term !== this.#leadership.term;
      this.#acksFrom = this.#isInherited ? this.#readyAt : now;
      this.#mustReplace = false;
    } else if (command.kind === 'shardConfigure') this.#grants.noteChange();
    this.#findLosers();
  }

  /** Commits or plans a map if that is due. It is called after every tick, and every step that may affect the plan. */
  evaluate(now: number, effects: ShardingEffect[]): void {
    this.#wakeAt = NEVER;
    if (!this.#grants.isReady || this.#grants.isSuspended) return;
    this.#balanceLoad(now);
    this.#retryAppendIfDue(now);
    if (this.#inFlight !== undefined) return;
    if (this.#maps.pending !== undefined && this.#commitOrLeaveOut(now, effects)) return;
    if (this.#planning?.isUrgent === false && this.#hasLostOwner(now, effects)) {
      this.#planning = undefined;
      this.#grants.noteChange();
    }
    if (this.#planning !== undefined) this.#continuePlan(this.#planning, now, effects);
    if (this.#planning === undefined && this.#inFlight === undefined) this.#planIfChanged(now, effects);
  }

  /** A long plan for balance must not delay a failover. This is checked once for each slice. */
  #hasLostOwner(now: number, effects: ShardingEffect[]): boolean {
    const mayHaveChanged = this.#grants.hasChanged || now >= this.#candidatesChangeAt;
    if (!mayHaveChanged || this.#planning?.done !== undefined || now < (this.#planning?.resumeAt ?? NEVER))
      return false;
    const { statuses } = this.#grants.candidates(this.#maps.active?.owners ?? [], now, effects);
    return statuses.some((status) => status === 'gone' || status === 'leaving');
  }

  /** Starts, stops and drives placement by load (PL-10). A new set of shards needs a new measurement. */
  #balanceLoad(now: number): void {
    const { active, pending, settings } = this.#maps;
    if (settings.balance !== 'load' || active === undefined) {
      this.balancer = undefined;
      return;
    }
    if (this.balancer?.meter.shares.length !== active.shardCount)
      this.balancer = new LoadBalancer(active, this.#traits, settings, now);
    const candidates = this.#candidates;
    const isAtRest = (pending ?? this.#inFlight ?? this.#planning) === undefined && candidates !== undefined;
    const getRequest = (): PlanRequest | undefined =>
      isAtRest ? this.#planRequest({ ...candidates, settings, now }) : undefined;
    if (this.balancer.tick(now, active, getRequest)) this.#grants.noteChange();
    this.#wake(this.balancer.wakeAt);
  }

  #planIfChanged(now: number, effects: ShardingEffect[]): void {
    const changed = this.#grants.takeChange() || now >= this.#deferredUntil;
    if (!changed && !this.#mustReplace && now < this.#candidatesChangeAt) {
      this.#wake(Math.min(this.#candidatesChangeAt, this.#deferredUntil));
      return;
    }
    const owners = this.#maps.active?.owners ?? [];
    const { spared } = this.#applications;
    const present = this.#grants.candidates(owners, now, effects);
    const candidates = this.#applications.filterCandidates(present, owners, this.#traits, now);
    if (this.#applications.spared !== spared)
      effects.push({ kind: 'notify', event: { kind: 'applicationsSpared', spared: this.#applications.spared } });
    // Most of these deadlines pass without any change, because the holders have renewed in the meantime.
    const isUnchanged =
      !changed && !this.#mustReplace && this.#isStable && isSameCandidates(candidates, this.#candidates);
    const updateIdleAt = this.#rollingUpdateIdleAt(candidates, now);
    this.#candidates = candidates;
    this.#candidatesChangeAt = Math.min(candidates.nextChangeAt, updateIdleAt);
    this.#wake(this.#candidatesChangeAt);
    if (isUnchanged && updateIdleAt === NEVER) return;
    this.#deferredUntil = NEVER;
    this.#awaitsSettled = false;
    this.#isPlanDone = false;
    this.#isStable = updateIdleAt === NEVER && (this.#maps.pending === undefined || this.#slowCount > 0);
    this.#plan(candidates, now, effects);
  }

  /**
   * Returns the time at which shards may be moved off live nodes again, even if the rolling update has not finished.
   */
  #rollingUpdateIdleAt({ eligible }: Candidates, now: number): number {
    const atMs = this.#wallMs?.(now);
    if (atMs === undefined) return NEVER;
    this.#arrivals = arrivalsAmong(eligible, (pair) => now - this.#grants.heardSince(pair), atMs);
    const update = rollingUpdate(eligible, this.#traits, { atMs, arrivals: this.#arrivals });
    return update === undefined ? NEVER : now + Math.max(1, update.idleAtMs - atMs);
  }

  /** Returns a human-readable reason why shards may move soon, or undefined if none is known. */
  unsettled(now: number): string | undefined {
    if (this.#maps.pending !== undefined || this.#inFlight !== undefined) return 'shards are moving';
    const { failing } = this.#applications;
    if (failing !== undefined) return `the application on node ${failing} is unhealthy`;
    const silent = this.#grants.silentOwner(this.#maps.active?.owners ?? [], now);
    if (silent !== undefined) return `node ${silent} owns shards but is not renewing its lease`;
    return this.#isPlanDone && !this.#grants.hasChanged ? undefined : 'shards are about to move';
  }

  /**
   * Retries an entry that has not been applied in time, on the assumption that it was rejected. If the log has
   * unapplied entries, the entry may be one of them, so it is not retried yet (O-22).
   */
  #retryAppendIfDue(now: number): void {
    if (this.#inFlight === undefined) return;
    const retryAt = this.#inFlight.at + this.#config.appendRetryMs;
    if (now < retryAt) this.#wake(retryAt);
    else if (this.#isSettled) {
      this.#inFlight = undefined;
      this.#grants.noteChange();
    }
  }

  /** Returns true if there is nothing left to do but wait. */
  #commitOrLeaveOut(now: number, effects: ShardingEffect[]): boolean {
    const pending = this.#maps.pending;
    const losers = this.#losers;
    if (pending === undefined || losers === undefined || this.#mustReplace) return false;
    const { state, slowCount, changeAt } = losers.progress(now);
    if (state === 'released') {
      if (this.#isSettled) this.#commit(pending.version, now, effects);
      return true;
    }
    this.#wake(changeAt);
    const lagMs = this.#hasFollowingLoser ? this.#config.followLagMs : 0;
    const overdueAt = this.#acksFrom + ackWaitMs(this.#config) + lagMs;
    if (state === 'slow') {
      // Holds keep ending, so a larger map could otherwise replace each one before it is acknowledged (O-33).
      if (this.#isRestDue && now < overdueAt && losers.list('slow', now).every((one) => this.#keepsHeldShards(one))) {
        this.#wake(overdueAt);
        return true;
      }
      if (slowCount !== this.#slowCount) this.#grants.noteChange();
      this.#slowCount = slowCount;
      return false;
    }
    if (now >= overdueAt) {
      for (const loser of losers.list('waiting', now)) {
        this.#grants.leaveOut(loser, now);
        this.#stats.acknowledgementsOverdue += 1;
      }
      this.#mustReplace = true;
      this.#planning = undefined;
      return false;
    }
    this.#wake(overdueAt);
    // Only an earlier leader's proposal may be replaced while it is waiting for acknowledgements (O-21).
    return !this.#isInherited || this.#isFirstPlanMade;
  }

  /** Returns true if the pending map takes none of the shards that a slow loser has listed as held. */
  #keepsHeldShards(loser: OwnerPair): boolean {
    const [{ pending }, held] = [this.#maps, this.#reportOf(loser)?.held];
    if (pending === undefined || held === undefined) return false;
    const owner = indexOfOwner(pending.owners, loser);
    return held.every((shard) => pending.ownerOf[shard] === owner);
  }

  #releaseState(loser: OwnerPair, version: LogIndex, now: number): ReleaseState {
    const { releasedVersion = 0 as LogIndex, isReleasing } = this.#reportOf(loser) ?? {};
    if (this.#rules.isAcknowledged(releasedVersion, version)) return 'released';
    if (!this.#isOwn(loser) && this.#grants.isGone(loser, now)) return 'released';
    return isReleasing === true ? 'slow' : 'waiting';
  }

  /** Returns true if the owner's application is slow. Another proposal would only restart a state transfer (O-41). */
  #isReleasing(owner: OwnerPair): boolean {
    const report = this.#reportOf(owner);
    return report?.isReleasing === true && report.isResending !== true;
  }

  #reportOf(owner: OwnerPair): HolderReport | undefined {
    return this.#isOwn(owner) ? this.#own.report() : this.#grants.reportOf(owner);
  }

  #isOwn({ node, boot }: OwnerPair): boolean {
    return node === this.#own.pair.node && boot === this.#own.pair.boot;
  }

  #commit(version: LogIndex, now: number, effects: ShardingEffect[]): void {
    // Raise the minimum map version for leases as soon as the commit is appended, not when it is applied (O-11).
    this.#grants.onCommitAppended(version);
    const { active, pending } = this.#maps;
    const renewal = active && pending && endsResize(active, pending) && { renewsEpochs: true };
    this.#append({ kind: 'shardCommit', term: this.#leadership.term, version, ...renewal }, now, effects);
  }

  /** Starts to plan a map, unless that has to be deferred. */
  #plan(candidates: Candidates, now: number, effects: ShardingEffect[]): void {
    const { statuses, eligible } = candidates;
    this.#hasNoEligibleNodes = eligible.length === 0;
    if (this.#hasNoEligibleNodes && !this.#mustReplace && this.#slowCount === 0) {
      this.#isPlanDone = true;
      if (this.#maps.pending === undefined) this.#grants.readmitGone(now);
      return;
    }
    const isUrgent =
      this.#mustReplace || this.#isRestDue || statuses.some((status) => status === 'gone' || status === 'leaving');
    const notBefore = Math.max(
      this.#mayPlanFrom(candidates, now),
      this.#lastPlanAt + this.#config.planSpacingMs,
      isUrgent ? now : this.#tokenAt,
    );
    if (now < notBefore) this.#defer(notBefore);
    else if (!this.#isSettled) {
      this.#awaitsSettled = true;
      this.#isStable = false;
    } else {
      const steps = this.#chooseMap(candidates, now);
      this.#planning = { steps, statuses, startedAt: now, isUrgent, resumeAt: now, done: undefined };
      this.#continuePlan(this.#planning, now, effects);
    }
  }

  #defer(until: number): void {
    this.#deferredUntil = until;
    this.#isStable = false;
    this.#wake(until);
  }

  /** Runs the next slice of a plan. Once the plan is complete, it proposes the map if one is needed. */
  #continuePlan(planning: Planning, now: number, effects: ShardingEffect[]): void {
    if (planning.done === undefined && now >= planning.resumeAt) {
      planning.done = runSlice(planning.steps);
      planning.resumeAt = now + SLICE_PAUSE_MS;
    }
    if (planning.done === undefined) this.#wake(planning.resumeAt);
    if (planning.done === undefined || !this.#isSettled) return;
    this.#planning = undefined;
    this.#isFirstPlanMade = true;
    const { active, pending } = this.#maps;
    const next = planning.done.result;
    const base = pending ?? active;
    if (next === undefined || (base !== undefined && isSameMap(next.map, base) && !this.#mustReplace)) {
      this.#isPlanDone = true;
      this.#isRestDue &&= pending !== undefined;
      if (pending !== undefined) return;
      this.#grants.readmitGone(planning.startedAt);
      this.#onGoalReached(now);
      return;
    }
    const losers = findLosers(active, next.map);
    assert(
      losers.every((owner) => planning.statuses[owner] !== 'frozen'),
      'SO-10: a proposed map must not take shards from an owner that is silent but not yet considered gone',
    );
    if (now > planning.startedAt && this.#hasSilent(losers, now, effects)) this.#defer(now + SLICE_PAUSE_MS);
    else if (planning.isUrgent || active === undefined || this.#takeToken(now)) this.#propose(next, now, effects);
  }

  #onGoalReached(now: number): void {
    if (this.#lastRequest !== undefined) this.balancer?.onPlanned(this.#lastRequest);
    if (this.#unfinished === undefined) return;
    // A better map may have become possible in the meantime.
    this.#unfinished = undefined;
    this.#isPlanDone = false;
    this.#defer(now + SLICE_PAUSE_MS);
  }

  /** Returns true if one of these owners has fallen silent while the plan was being computed (O-18). */
  #hasSilent(owners: readonly number[], now: number, effects: ShardingEffect[]): boolean {
    const { statuses } = this.#grants.candidates(this.#maps.active?.owners ?? [], now, effects);
    return owners.some((owner) => statuses[owner] === 'frozen');
  }

  #propose({ map, isPartial }: NonNullable<NextMap>, now: number, effects: ShardingEffect[]): void {
    this.#lastPlanAt = now;
    this.#isPlanDone = true;
    this.#isStable = false;
    this.#isRestDue = isPartial;
    if (map.goal !== undefined && this.#lastRequest !== undefined)
      this.#unfinished = { goal: map.goal, conditions: numberedConditionsOf(this.#lastRequest) };
    this.#stats.proposals += 1;
    const atMs = this.#wallMs === undefined ? {} : { atMs: Math.floor(this.#wallMs(now)) };
    const { shardCount, nextShardCount, owners, ownerOf, standbys } = map;
    const columns = { owners, ownerOf, ...(standbys !== undefined && { standbys }) };
    const numbering = { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) };
    const { term } = this.#leadership;
    this.#append({ kind: 'shardPropose', term, ...atMs, ...numbering, ...columns }, now, effects);
  }

  /** Plans the moves that do not depend on a slow release if there are any, and otherwise all moves (O-31). */
  *#chooseMap(candidates: Candidates, now: number): Sliced<NextMap> {
    const { active, pending } = this.#maps;
    const { statuses } = candidates;
    const releasing = new Set<number>();
    for (const [i, owner] of (active?.owners ?? []).entries())
      if (statuses[i] !== 'gone' && this.#isReleasing(owner)) releasing.add(i);
    const isRest = this.#isRestDue && pending === undefined && !statuses.includes('gone');
    if (active !== undefined && releasing.size > 0 && !isRest) {
      const map = yield* this.#makePlan(candidates, now, releasing);
      if (map !== undefined && map !== pending && !isSameMap(map, active)) return { map, isPartial: true };
    }
    const map = yield* this.#makePlan(candidates, now, undefined);
    return map === undefined ? undefined : { map, isPartial: false };
  }

  *#makePlan(
    candidates: Candidates,
    now: number,
    releasing: ReadonlySet<number> | undefined,
  ): Sliced<PlannedMap | undefined> {
    const { active, settings } = this.#maps;
    if (candidates.eligible.length === 0) return active;
    const mustMove = candidates.statuses.some((status) => status === 'gone' || status === 'leaving');
    const mayKeep = !mustMove && !this.#mustReplace && active !== undefined;
    this.#foundUnder ??= describeConditions(active?.owners ?? [], { traits: this.#traits, settings });
    const request = this.#markInherited(this.#planRequest({ ...candidates, settings, now, releasing }));
    if (request.isInherited !== true) this.#foundUnder = '';
    if (this.balancer !== undefined) yield* this.balancer.prepare(request);
    this.#lastRequest = request;
    if (this.#isPaused && mayKeep) return this.#maps.pending ?? active;
    const held = new Map<number, ReadonlySet<number>>();
    for (const owner of releasing ?? []) {
      const shards = this.#reportOf(active?.owners[owner] as Owner)?.held;
      if (shards !== undefined) held.set(owner, new Set(shards));
    }
    if (this.#unfinished !== undefined && this.#unfinished.conditions !== numberedConditionsOf(request))
      this.#unfinished = undefined;
    const guided = this.balancer?.guide(request) ?? request;
    // If all nodes are excluded, the map is unchanged.
    const plan = (yield* planInSlices({ ...guided, goal: guided.goal ?? this.#unfinished?.goal, held })) ?? active;
    if (plan === undefined) return undefined;
    const { shardCount, nextShardCount } = request;
    return { shardCount, ...(nextShardCount !== undefined && { nextShardCount }), ...plan };
  }

  /** An earlier version may have balanced the map a little differently, which is no reason to move shards (PL-4). */
  #markInherited(request: PlanRequest): PlanRequest {
    return { ...request, isInherited: this.#foundUnder !== '' && this.#foundUnder === conditionsOf(request) };
  }

  #planRequest({
    statuses,
    eligible,
    settings,
    now,
    releasing,
  }: Candidates & { settings: ShardSettings; now: number; releasing?: ReadonlySet<number> | undefined }): PlanRequest {
    const { active, pending, lastWorkerId } = this.#maps;
    const frozen = new Set<number>();
    const leaving = new Set<number>();
    for (const [i, status] of statuses.entries()) {
      if (status === 'frozen') frozen.add(i);
      if (status === 'leaving') leaving.add(i);
    }
    const atMs = this.#wallMs?.(now);
    return {
      ...this.#numbering(settings, frozen.size > 0 || releasing !== undefined),
      ...(releasing !== undefined && { releasing }),
      previous: active,
      isPaused: this.#isPaused,
      frozen,
      leaving,
      stopping: new Set([...leaving].filter((i) => this.#reportOf(active?.owners[i] ?? this.#own.pair)?.isStopping)),
      candidates: eligible,
      traits: this.#traits,
      atMs,
      arrivals: this.#arrivals,
      settings,
      promised: pending?.owners ?? [],
      lastWorkerId,
      isQuarantined: (workerId) => this.#maps.isQuarantined(workerId, atMs ?? 0),
    };
  }

  /**
   * Returns the shard counts for the next map. Retiring a set of shards after a resize takes shards from all owners at
   * once, so it is deferred while any owner is silent (O-18), and left out of a map that must not wait for a slow
   * release (O-31).
   */
  #numbering(settings: ShardSettings, mustWait: boolean): Numbering {
    const { active, pending } = this.#maps;
    if (active === undefined) return { shardCount: pending?.shardCount ?? this.#config.shardCount };
    const next = numberingAfter(active, settings);
    const isEnding = active.nextShardCount !== undefined && next.nextShardCount === undefined;
    const { shardCount, nextShardCount } = active;
    return isEnding && mustWait ? { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) } : next;
  }

  /**
   * Returns the earliest time at which a plan may be made. To avoid a rapid series of maps, a cluster's first map waits
   * until all awaited nodes hold a lease or no new node has appeared for `formationQuietMs`. A new leader waits until
   * it has heard from every owner, but no longer than `predecessorGraceMs` (O-19).
   */
  #mayPlanFrom(candidates: Candidates, now: number): number {
    const active = this.#maps.active;
    if (active !== undefined) {
      // Include the owners in an inherited proposal, because a plan without them would needlessly replace that proposal
      // (O-21).
      const known = [...active.owners, ...(this.#maps.pending?.owners ?? [])];
      if (this.#isFirstPlanMade || this.#grants.hasHeardAll(known, now)) return now;
      return this.#leadership.electedAt + this.#config.predecessorGraceMs;
    }
    const gathered = new Set(candidates.eligible.map((candidate) => candidate.node));
    if (this.#awaited.length > 0 && this.#awaited.every((node) => gathered.has(node))) return now;
    const count = gathered.size;
    this.#formation ??= { since: now, lastNewAt: now, count };
    if (count > this.#formation.count) this.#formation.lastNewAt = now;
    this.#formation.count = count;
    const { since, lastNewAt } = this.#formation;
    return Math.min(lastNewAt + this.#config.formationQuietMs, since + this.#config.formationMaxMs);
  }

  /**
   * Takes a token from the rate limiter for a map that is not caused by a failure or a drain (O-22). If none is
   * available, schedules a wake-up and returns false.
   */
  #takeToken(now: number): boolean {
    const owners = this.#candidates?.eligible.length ?? 0;
    const perMs = Math.min(this.#config.mapsPerSecond, DELIVERIES_PER_SECOND / Math.max(1, owners)) / 1_000;
    const most = Math.max(1, this.#config.mapsPerSecond);
    const left = Math.min(most, this.#tokens.left + (now - this.#tokens.at) * perMs);
    this.#tokens = { left, at: now };
    if (left < 1 - TOKEN_TOLERANCE) {
      this.#tokenAt = now + (1 - left) / perMs;
      this.#defer(this.#tokenAt);
      return false;
    }
    this.#tokens.left = left - 1;
    return true;
  }

  #findLosers(): void {
    const { active, pending } = this.#maps;
    this.#losers = undefined;
    this.#slowCount = 0;
    if (pending === undefined) return;
    const owners = findLosers(active, pending).map((owner) => active?.owners[owner] as Owner);
    this.#hasFollowingLoser = owners.some((loser) => !this.#isOwn(loser) && !this.#grants.isVoter(loser.node));
    this.#losers = new Losers(owners, pending.version, {
      stateOf: (loser, version, now) => this.#releaseState(loser, version, now),
      goneAfter: (loser, now) => this.#grants.goneAfter(loser, now),
      edition: () => {
        const { releasedVersion, isReleasing } = this.#own.report();
        return 2 * (this.#grants.releaseReports + releasedVersion) + Number(isReleasing);
      },
    });
    // If every loser is already known to be slow, the plan has taken that into account, and need not be repeated.
    const isWhollySlow = (loser: Owner): boolean =>
      this.#isReleasing(loser) && this.#reportOf(loser)?.held === undefined;
    if (!this.#isInherited && owners.every(isWhollySlow)) this.#slowCount = owners.length;
  }

  #append(command: WrittenShardCommand, now: number, effects: ShardingEffect[]): void {
    assert(this.#inFlight === undefined && this.#isSettled, 'O-22: at most one map entry may be in flight');
    this.#inFlight = { kind: command.kind, at: now };
    this.#wake(now + this.#config.appendRetryMs);
    effects.push({ kind: 'append', command });
  }

  #wake(at: number): void {
    if (at < this.#wakeAt) this.#wakeAt = at;
  }
}

function numberedConditionsOf(request: PlanRequest): string {
  return `${request.shardCount} ${request.nextShardCount} ${conditionsOf(request)}`;
}

function isSameCandidates({ statuses, eligible }: Candidates, other: Candidates | undefined): boolean {
  if (statuses.length !== other?.statuses.length) return false;
  return statuses.every((status, i) => status === other.statuses[i]) && isSameOwners(eligible, other.eligible);
}

function isSameOwners(owners: readonly OwnerPair[], others: readonly OwnerPair[]): boolean {
  if (owners.length !== others.length) return false;
  return owners.every(({ node, boot }, i) => others[i]?.node === node && others[i].boot === boot);
}

function isSameMap(plan: PlannedMap, other: PlannedMap): boolean {
  if (plan.shardCount !== other.shardCount || plan.nextShardCount !== other.nextShardCount) return false;
  if (!isSameOwners(plan.owners, other.owners)) return false;
  const [standbys, others] = [plan.standbys ?? [], other.standbys ?? []];
  if (standbys.length !== others.length || !isSameColumn(plan.ownerOf, other.ownerOf)) return false;
  return standbys.every((column, rank) => isSameColumn(column, others[rank] as Uint16Array));
}
