/**
 * Placement by load, on the leader (ownership.md PL-10 to PL-13). It turns the measured load into the planner's costs,
 * and decides when the planner may move shards between live owners:
 *
 * - After a change of the nodes or the rules, the planner spreads the shards once, as it always does.
 * - Otherwise, all shards stay, except for the moves of a trial plan that has shown a clear gain.
 *
 * Moves for load happen only in a *round*, which starts with a new measurement. An average that mixes the load before
 * and after a change is good enough to notice the change, but would be a poor basis for a plan. The first moves start
 * another round, because a plan favors the shards that were overestimated, which the same samples cannot reveal.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { NodeId } from '../../../model/ids.ts';
import { HOTTEST_MAX, type LoadSummary } from '../../../model/shards/shard-load.ts';
import type { Owner, ShardMap } from '../../../model/shards/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../model/shards/shard-settings.ts';
import { formatList } from '../../../model/text/lists.ts';
import { rollingUpdate } from './deployments.ts';
import { estimateShares, findQuietOwners, type Measurement, raiseToMedian, toCosts } from './load-estimate.ts';
import { LoadMeter, SAMPLE_MS } from './load-meter.ts';
import { type Estimate, LoadReceivers } from './load-receivers.ts';
import { planGoal, type Relief, type TrialResult, tryPlan } from './load-trial.ts';
import { conditionsOf, describeConditions, type Weighting, weightOf } from './plan-conditions.ts';
import { costsOf, countLoads, type Goal, type PlanRequest } from './planner.ts';
import { runSlice, SLICE_PAUSE_MS, type Sliced } from './slices.ts';
import { sumCosts } from './spread.ts';
import type { NodeTraits } from './targets.ts';

/** A new leader spreads the map by count if it finds no load, or no difference between the shards, in this time. */
const INHERITED_MS = { idle: 20_000, busy: 120_000 };
const TRIAL_MS = 5_000;
/** The number of samples in a round. It grows, up to the limit, while a round's error would exceed `ERROR_MAX`. */
const ROUND_SAMPLES = 50;
const ROUND_SAMPLES_MAX = 500;
const ERROR_MAX = 0.04;
/** The time constant of the average, in rounds. */
const MEMORY = 0.7;
/** The gain that justifies moves, both as a fraction of a node's load and in standard errors. */
const CLEAR_GAIN = { fraction: 0.08, errors: 5 };
/** The same for the correction at the end of a round that has moved shards. */
const CORRECTION_GAIN = { fraction: 0.02, errors: 1 };
const NAMED_MAX = 5;

interface Trial {
  /** Returns the goal, if shards should move. */
  readonly steps: Sliced<Goal | undefined>;
  readonly active: ShardMap;
  resumeAt: MonotonicMs;
}

export class LoadBalancer {
  readonly meter: LoadMeter;
  readonly #receivers: LoadReceivers = new LoadReceivers();
  /** The latest estimate. It remains in use while a new round is being measured. */
  #estimate: Estimate | undefined;
  /** The estimate that the last trial's moves were based on, until their effect has been checked. */
  #unchecked: Estimate | undefined;
  /** The nodes and rules that the shards were last spread for, or undefined if they have changed since. */
  #spreadFor: string | undefined;
  /** The moves that have been decided. They may take several maps. */
  #goal: Goal | undefined;
  #isSpreading = false;
  /** The shares under which the map that this balancer found is balanced. They stand in for the first estimate. */
  #inherited: { readonly at: MonotonicMs; readonly shares: Float64Array } | undefined;
  #trial: Trial | undefined;
  #isCorrectionDue = false;
  #sampleAt: MonotonicMs;
  #trialAt: MonotonicMs;
  #state = 'measuring the load';

  constructor(active: ShardMap, traits: ReadonlyMap<NodeId, NodeTraits>, settings: ShardSettings, now: MonotonicMs) {
    const counts = countLoads(active.ownerOf.subarray(0, active.shardCount), active.owners.length);
    const nodes = active.owners.filter((_, owner) => counts[owner] !== 0);
    this.meter = new LoadMeter(active.shardCount, now);
    this.#spreadFor = describeConditions(nodes, { traits, settings });
    this.#inherited = { at: now, shares: assumeBalanced(active, { traits, settings }) };
    this.#sampleAt = now + SAMPLE_MS;
    this.#trialAt = now + 2 * TRIAL_MS;
  }

  get wakeAt(): MonotonicMs {
    return Math.min(this.#sampleAt, this.#trial?.resumeAt ?? Number.POSITIVE_INFINITY);
  }

  /** Adds the costs and the permitted moves to a request. It has no side effects. */
  guide(request: PlanRequest): PlanRequest {
    const { previous, shardCount, settings = DEFAULT_SHARD_SETTINGS } = request;
    if (previous === undefined || shardCount !== this.meter.shares.length) return request;
    const shares = this.#sharesToSpread();
    const startsByCount = conditionsOf(request) !== this.#spreadFor || isUpdating(request);
    const guided =
      shares === undefined ? request : { ...request, load: { costs: toCosts(shares, settings), startsByCount } };
    if (startsByCount) return guided;
    const goal = this.#goal ?? { owners: previous.owners, ownerOf: previous.ownerOf.subarray(0, shardCount) };
    return { ...guided, goal };
  }

  /**
   * Called before the coordinator plans a map. If the nodes or the rules have changed, it decides all moves at once,
   * because a planner whose costs keep changing might never be done.
   */
  *prepare(request: PlanRequest): Sliced<void> {
    const conditions = conditionsOf(request);
    if (conditions === this.#spreadFor || request.previous === undefined) return;
    this.#spreadFor = undefined;
    this.#goal = undefined;
    this.#trial = undefined;
    this.#unchecked = undefined;
    if (request.isPaused === true || isUpdating(request) || request.shardCount !== this.meter.shares.length) return;
    this.#goal = yield* planGoal(this.guide(request));
    if (this.#goal === undefined) return;
    this.#spreadFor = conditions;
    this.#isSpreading = true;
    // A spread rests on assumptions about the less busy owners.
    this.#isCorrectionDue = true;
  }

  /** Called when the plan for this request has turned out to be the active map. */
  onPlanned(request: PlanRequest): void {
    // A spread that was held up starts again later.
    if (this.#isSpreading && findObstacle(request) !== undefined) this.#spreadFor = undefined;
    // What a shard's former owner has reported says nothing about its new owner.
    if (this.#goal !== undefined) this.meter.restart();
    this.#isSpreading = false;
    this.#goal = undefined;
  }

  /**
   * Samples the load and runs trials. `getRequest` returns undefined while a map is being planned or is pending.
   * Returns true if there may be new moves.
   */
  tick(now: MonotonicMs, active: ShardMap, getRequest: () => PlanRequest | undefined): boolean {
    if (now >= this.#sampleAt) {
      this.#sampleAt = now + SAMPLE_MS;
      this.meter.sample(now, active, MEMORY * this.#roundSamples(active.owners.length));
      if (this.#doubtsInheritedMap(now)) return true;
      if (now >= this.#trialAt) this.#trial ??= this.#startTrial(now, active, getRequest());
    }
    if (this.#trial?.active !== active) this.#trial = undefined;
    const trial = this.#trial;
    if (trial === undefined || now < trial.resumeAt) return false;
    trial.resumeAt = now + SLICE_PAUSE_MS;
    const done = runSlice(trial.steps);
    if (done === undefined) return false;
    this.#trial = undefined;
    this.#goal = done.result;
    if (this.#goal === undefined) return false;
    const moves = this.#goal.ownerOf.filter((owner, shard) => owner !== active.ownerOf[shard]).length;
    this.#state = `moving ${moves === 1 ? '1 shard' : `${moves} shards`}`;
    return true;
  }

  summarize({ owners, ownerOf }: ShardMap): LoadSummary {
    const { shares, total } = this.meter;
    const loads = sumCosts(ownerOf, shares, owners.length);
    const hottest: { shard: number; node: NodeId; load: number }[] = [];
    for (let shard = 0; shard < shares.length; shard++) {
      const load = (shares[shard] as number) * total;
      if (load <= (hottest[HOTTEST_MAX - 1]?.load ?? 0)) continue;
      const { node } = owners[ownerOf[shard] as number] as Owner;
      hottest.splice(hottest.findLastIndex((other) => other.load >= load) + 1, 0, { shard, node, load });
      hottest.splice(HOTTEST_MAX);
    }
    const nodes = owners.map(({ node }, owner) => ({ node, load: (loads[owner] as number) * total }));
    return { state: this.#state, nodes, hottest };
  }

  /** Returns undefined if there is no evidence that the shards differ. */
  #sharesToSpread(): Float64Array | undefined {
    if (this.#estimate === undefined) return this.#inherited?.shares;
    const { shares, map, weights } = this.#estimate;
    if (shares.every((share) => share === shares[0])) return undefined;
    return raiseToMedian(shares, map.ownerOf.subarray(0, shares.length), weights);
  }

  /** The previous leader may not have finished a spread, and with little load no trial would notice. */
  #doubtsInheritedMap(now: MonotonicMs): boolean {
    const isIdle = this.meter.total === 0 && this.#estimate === undefined;
    if (now <= (this.#inherited?.at ?? now) + (isIdle ? INHERITED_MS.idle : INHERITED_MS.busy)) return false;
    this.#inherited = undefined;
    if (this.#sharesToSpread() === undefined) this.#spreadFor = undefined;
    return this.#spreadFor === undefined;
  }

  /** Returns the nodes whose reports are known to understate their demand (PL-15). */
  #impaired({ candidates, traits }: PlanRequest, now: MonotonicMs): NodeId[] {
    const saturated = new Set(this.#receivers.saturated(now));
    const isFailing = (its?: NodeTraits): boolean => its?.application !== undefined || its?.isLoading === true;
    return candidates.map(({ node }) => node).filter((node) => saturated.has(node) || isFailing(traits?.get(node)));
  }

  #roundSamples(nodes: number): number {
    const needed = ((this.meter.noise ?? 0) * nodes) / ERROR_MAX ** 2;
    return Math.min(ROUND_SAMPLES_MAX, Math.max(ROUND_SAMPLES, needed));
  }

  #startTrial(now: MonotonicMs, active: ShardMap, request: PlanRequest | undefined): Trial | undefined {
    if (request === undefined || this.#goal !== undefined) return undefined;
    this.#trialAt = now + TRIAL_MS;
    const { meter } = this;
    const isEarly = meter.noise === undefined || meter.samples < this.#roundSamples(active.owners.length) / 4;
    const measurement = isEarly || meter.total === 0 ? undefined : meter.measure();
    if (measurement !== undefined)
      return { steps: this.#runTrial(measurement, { request, active, now }), active, resumeAt: now };
    this.#state = findObstacle(request) ?? (meter.total === 0 ? 'no load is being reported' : 'measuring the load');
    return undefined;
  }

  *#runTrial(
    measurement: Measurement,
    { request, active, now }: { readonly request: PlanRequest; readonly active: ShardMap; readonly now: MonotonicMs },
  ): Trial['steps'] {
    const obstacle = findObstacle(request);
    if (obstacle !== undefined) this.#state = obstacle;
    // A spread that is held up needs the estimate and the weights from before the change.
    if (conditionsOf(request) !== this.#spreadFor) return undefined;
    const estimate = yield* this.#updateEstimate(measurement, active, request);
    if (obstacle !== undefined) return undefined;
    this.#receivers.forget(findBusyOwners(estimate), now);
    const reversal = this.#unchecked && this.#receivers.check(this.#unchecked, estimate, now);
    if (reversal !== undefined) this.#estimate = this.#unchecked;
    this.#unchecked = undefined;
    if (reversal !== undefined) return reversal;
    const impaired = this.#impaired(request, now);
    const unproven = this.#receivers.unproven(estimate, now);
    const { goal, reliefs } = yield* tryPlan(request, estimate, { unproven, unmeasured: new Set(impaired) });
    if (this.#isWorthMoving(reliefs, active.owners.length)) {
      this.#unchecked = estimate;
      return goal;
    }
    if (impaired.length > 0)
      this.#state += `; no load moves to ${formatList(impaired, NAMED_MAX)}, which may be failing or saturated`;
    return undefined;
  }

  *#updateEstimate(measurement: Measurement, map: ShardMap, request: PlanRequest): Sliced<Estimate> {
    const { owners } = map;
    const ownerOf = map.ownerOf.subarray(0, map.shardCount);
    const shares = yield* estimateShares(measurement, ownerOf, owners.length);
    yield 10 * shares.length;
    const isQuiet = findQuietOwners(measurement.shares, ownerOf, owners.length);
    const variance = measurement.variances.reduce((sum, its) => sum + its, 0);
    // A check comes after a quarter of a round.
    const noise = Math.max(this.meter.noise ?? 0, variance / this.meter.damping);
    this.#estimate = {
      map,
      shares,
      weights: owners.map(({ node }) => weightOf(node, request)),
      loads: sumCosts(ownerOf, measurement.shares, owners.length),
      error: Math.sqrt(noise / (this.#roundSamples(owners.length) / 4)),
      quiet: owners.flatMap(({ node }, owner) => (isQuiet[owner] === true ? [node] : [])),
    };
    yield 10 * shares.length;
    return this.#estimate;
  }

  /** Judges the gain of a trial, and starts or ends a round. */
  #isWorthMoving(reliefs: TrialResult['reliefs'], nodes: number): boolean {
    const { meter } = this;
    const isRoundOver = meter.samples >= this.#roundSamples(nodes);
    const isCorrection = isRoundOver && this.#isCorrectionDue;
    const { fraction, errors } = isCorrection ? CORRECTION_GAIN : CLEAR_GAIN;
    // A small remainder can wait for the correction, which more moves would postpone.
    const factor = this.#isCorrectionDue && !isRoundOver ? 2 : 1;
    const isGain = ({ before, after }: Relief): boolean =>
      before - after >
      factor * Math.max(fraction * after, errors * Math.sqrt((meter.noise ?? 0) * meter.damping * before));
    if (isCorrection) this.#isCorrectionDue = false;
    if (!reliefs.every((ranks) => ranks.some(isGain))) {
      const needed = factor * Math.max(fraction, errors * Math.sqrt((meter.noise ?? 0) * nodes * meter.damping));
      this.#state = `no moves would relieve a busy node by ${Math.round(100 * needed)}% of its load`;
      return false;
    }
    if (isRoundOver && !isCorrection) {
      meter.restart();
      this.#state = 'the load has changed: measuring it again';
      return false;
    }
    this.#isCorrectionDue = !isCorrection;
    return true;
  }
}

/** Returns the relative loads of the shards under which each owner has its weighted share. */
function assumeBalanced({ owners, ownerOf, shardCount }: ShardMap, weighting: Weighting): Float64Array {
  const held = sumCosts(ownerOf, costsOf({ ...weighting, shardCount }), owners.length);
  const loads = owners.map(({ node }, owner) => weightOf(node, weighting) / (held[owner] as number));
  return new Float64Array(shardCount).map((_, shard) => loads[ownerOf[shard] as number] as number);
}

/** Returns the owners that report at least their weighted share of the load. */
function findBusyOwners({ map, loads, weights }: Estimate): Set<NodeId> {
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const nodes = map.owners.map(({ node }) => node);
  return new Set(nodes.filter((_, owner) => (loads[owner] as number) >= (weights[owner] as number) / total));
}

/** Like the planner, it ignores excluded nodes. */
function isUpdating({ candidates, traits, time, settings }: PlanRequest): boolean {
  if (traits === undefined || time === undefined) return false;
  const included = candidates.filter(({ node }) => settings?.excluded.includes(node) !== true);
  return rollingUpdate(included, traits, time) !== undefined;
}

/** Returns the reason why shards must not move for load, if there is one. */
function findObstacle(request: PlanRequest): string | undefined {
  if (request.isPaused === true) return 'moves are paused';
  if (isUpdating(request)) return 'waiting for a rolling update to finish';
  const frozenCount = request.restricted?.frozen?.size ?? 0;
  return frozenCount > 0 ? 'waiting for an owner that is not renewing its lease' : undefined;
}
