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
import type { MonotonicMs } from '../../base/machine.ts';
import type { NodeId } from '../../model/ids.ts';
import { HOTTEST_MAX, type LoadSummary } from '../../model/shard-load.ts';
import type { Owner, ShardMap } from '../../model/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../model/shard-settings.ts';
import { rollingUpdate } from './deployments.ts';
import { LoadMeter, SAMPLE_MS } from './load-meter.ts';
import { countLoads, type Plan, type PlanRequest, planInSlices } from './planner.ts';
import { runSlice, SLICE_PAUSE_MS, type Sliced } from './slices.ts';
import type { NodeTraits } from './targets.ts';

/** The cost of a shard with the average load, and so the factor for costs that are set by hand. */
const AVERAGE_COST = 100;
/** If there is no measurement after this time, there is no load, and all shards cost the same. */
const ASSUMED_MS = 20_000;
const TRIAL_MS = 5_000;
/** The number of samples in a round. It grows, up to the limit, while a round's error would exceed `ERROR_MAX`. */
const ROUND_SAMPLES = 50;
const ROUND_SAMPLES_MAX = 500;
const ERROR_MAX = 0.04;
/** The time constant of the average, in rounds. */
const MEMORY = 0.7;
/** The gain that justifies moves, both as a fraction of the mean node's load and in standard errors. */
const CLEAR_GAIN = { fraction: 0.08, errors: 5 };
/** The same for the correction at the end of a round that has moved shards. */
const CORRECTION_GAIN = { fraction: 0.02, errors: 1 };
/** One trial may move this fraction of the shards, or `BUDGET_MIN` shards if that is more. */
const BUDGET = 0.2;
const BUDGET_MIN = 32;

/** The next owner of each shard that should move. */
type Moves = ReadonlyMap<number, NodeId>;
type Traits = ReadonlyMap<NodeId, NodeTraits>;

interface Trial {
  readonly steps: Sliced<{ readonly moves: Moves; readonly gain: number }>;
  readonly active: ShardMap;
  readonly nodes: number;
  resumeAt: MonotonicMs;
}

export class LoadBalancer {
  readonly meter: LoadMeter;
  /** The shares under which the inherited map is balanced. They stand in for the first measurement. */
  readonly #assumed: Float64Array;
  readonly #startedAt: MonotonicMs;
  /** The nodes and rules that the shards were last spread for, or undefined if they have changed since. */
  #spreadFor: string | undefined;
  /** The moves that have been decided. They may take several maps. */
  #moves: Moves | undefined;
  #isSpreading = false;
  /** Whether the map is still assumed to be balanced because this balancer found it that way. */
  #isInherited = true;
  #trial: Trial | undefined;
  #isCorrectionDue = false;
  #sampleAt: MonotonicMs;
  #trialAt: MonotonicMs;
  #state = 'measuring the load';

  constructor(active: ShardMap, traits: Traits, settings: ShardSettings, now: MonotonicMs) {
    const { owners, shardCount } = active;
    const ownerOf = active.ownerOf.subarray(0, shardCount);
    const counts = countLoads(ownerOf, owners.length);
    const weights = owners.map(({ node }) => weightOf(node, traits, settings));
    this.meter = new LoadMeter(shardCount, now);
    this.#assumed = assumeBalanced(ownerOf, weights, settings);
    const nodes = owners.filter((_, owner) => counts[owner] !== 0);
    this.#spreadFor = describeGoal(nodes, traits, settings);
    this.#startedAt = now;
    this.#sampleAt = now + SAMPLE_MS;
    this.#trialAt = now + 2 * TRIAL_MS;
  }

  get wakeAt(): MonotonicMs {
    return Math.min(this.#sampleAt, this.#trial?.resumeAt ?? Number.POSITIVE_INFINITY);
  }

  /** Adds the costs and the permitted moves to a request. It has no side effects. */
  guide(request: PlanRequest, now: MonotonicMs): PlanRequest {
    if (request.shardCount !== this.#assumed.length) return request;
    const costs = toCosts(this.#shares(now), request.settings ?? DEFAULT_SHARD_SETTINGS);
    if (goalOf(request) !== this.#spreadFor) return { ...request, costs };
    return { ...request, costs, onlyMoves: (isUpdating(request) ? undefined : this.#moves) ?? new Map() };
  }

  /**
   * Called before the coordinator plans a map. If the nodes or the rules have changed, it decides all moves at once,
   * because a planner whose costs keep changing might never be done.
   */
  *prepare(request: PlanRequest, now: MonotonicMs): Sliced<void> {
    const goal = goalOf(request);
    if (goal === this.#spreadFor || request.previous === undefined) return;
    this.#spreadFor = undefined;
    this.#moves = undefined;
    this.#trial = undefined;
    if (request.isPaused === true || isUpdating(request) || request.shardCount !== this.#assumed.length) return;
    const plan = yield* planOwners(this.guide(request, now));
    if (plan === undefined) return;
    const { owners, ownerOf } = request.previous;
    const moves = new Map<number, NodeId>();
    for (let shard = 0; shard < request.shardCount; shard++) {
      const { node } = plan.owners[plan.ownerOf[shard] as number] as Owner;
      if (node !== owners[ownerOf[shard] as number]?.node) moves.set(shard, node);
    }
    this.#spreadFor = goal;
    this.#moves = moves;
    this.#isSpreading = true;
    this.#isCorrectionDue ||= this.meter.samples < ROUND_SAMPLES;
  }

  /** Called when the plan for this request has turned out to be the active map. */
  onPlanned(request: PlanRequest): void {
    // A spread that was held up starts again later.
    if (this.#isSpreading && findObstacle(request) !== undefined) this.#spreadFor = undefined;
    this.#isSpreading = false;
    this.#moves = undefined;
  }

  /**
   * Samples the load and runs trials. `getRequest` returns undefined while a map is being planned or is pending.
   * Returns true if there may be new moves.
   */
  tick(now: MonotonicMs, active: ShardMap, getRequest: () => PlanRequest | undefined): boolean {
    if (now >= this.#sampleAt) {
      this.#sampleAt = now + SAMPLE_MS;
      this.meter.sample(now, active, MEMORY * this.#roundSamples(active.owners.length));
      // The previous leader may not have finished a spread, and without load no trial would notice.
      if (this.#isInherited && now > this.#startedAt + ASSUMED_MS) {
        this.#isInherited = false;
        if (this.meter.noise === undefined && this.meter.samples === 0) this.#spreadFor = undefined;
        if (this.#spreadFor === undefined) return true;
      }
      if (now >= this.#trialAt) this.#trial ??= this.#startTrial(now, active, getRequest());
    }
    const trial = this.#trial;
    if (trial === undefined || now < trial.resumeAt) return false;
    trial.resumeAt = now + SLICE_PAUSE_MS;
    const result = runSlice(trial.steps)?.result;
    if (result === undefined) return false;
    this.#trial = undefined;
    if (trial.active !== active || !this.#isWorthMoving(result.gain, trial.nodes)) return false;
    this.#moves = result.moves;
    if (this.#isCorrectionDue) this.meter.restart();
    this.#state = `moving ${result.moves.size === 1 ? '1 shard' : `${result.moves.size} shards`}`;
    return true;
  }

  summarize({ owners, ownerOf }: ShardMap): LoadSummary {
    const { shares, total } = this.meter;
    const loads = sumByOwner(shares, ownerOf, owners.length);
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

  #shares(now: MonotonicMs): Float64Array {
    const isUnknown = this.meter.samples === 0 && now <= this.#startedAt + ASSUMED_MS;
    return isUnknown ? this.#assumed : this.meter.shares;
  }

  #roundSamples(nodes: number): number {
    const needed = ((this.meter.noise ?? 0) * nodes) / ERROR_MAX ** 2;
    return Math.min(ROUND_SAMPLES_MAX, Math.max(ROUND_SAMPLES, needed));
  }

  #startTrial(now: MonotonicMs, active: ShardMap, request: PlanRequest | undefined): Trial | undefined {
    if (request === undefined || this.#moves !== undefined) return undefined;
    this.#trialAt = now + TRIAL_MS;
    const nodes = active.owners.length;
    const isEarly = this.meter.noise === undefined || this.meter.samples < this.#roundSamples(nodes) / 4;
    const lack = this.meter.total === 0 ? 'no load is being reported' : isEarly ? 'measuring the load' : undefined;
    const obstacle = findObstacle(request) ?? lack;
    if (obstacle !== undefined) this.#state = obstacle;
    if (obstacle !== undefined || goalOf(request) !== this.#spreadFor) return undefined;
    return { steps: tryPlan(this.guide(request, now), active), active, nodes, resumeAt: now };
  }

  /** Judges the gain of a trial, and starts or ends a round. */
  #isWorthMoving(gain: number, nodes: number): boolean {
    const { meter } = this;
    const isRoundOver = meter.samples >= this.#roundSamples(nodes);
    const isCorrection = isRoundOver && this.#isCorrectionDue;
    const { fraction, errors } = isCorrection ? CORRECTION_GAIN : CLEAR_GAIN;
    // A small remainder can wait for the correction, which more moves would postpone.
    const factor = this.#isCorrectionDue && !isRoundOver ? 2 : 1;
    const needed = factor * Math.max(fraction, errors * Math.sqrt((meter.noise ?? 0) * nodes * meter.damping));
    if (isCorrection) this.#isCorrectionDue = false;
    if (gain < needed) {
      const percent = Math.round(100 * needed);
      this.#state = `no moves would relieve a busy node by ${percent}% of the mean load`;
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

/** Returns the shares under which each owner has its weighted part, given the costs that are set by hand. */
function assumeBalanced(ownerOf: Uint16Array, weights: readonly number[], { shardCosts }: ShardSettings): Float64Array {
  const byHand = new Float64Array(ownerOf.length);
  for (const { from, to, cost } of shardCosts) byHand.fill(cost, from, to + 1);
  const isMeasured = byHand.map((cost) => Number(cost === 0));
  const [fixed, counts] = [
    sumByOwner(byHand, ownerOf, weights.length),
    sumByOwner(isMeasured, ownerOf, weights.length),
  ];
  const total = byHand.reduce((sum, cost) => sum + (cost || 1), 0);
  const perWeight = total / (weights.reduce((sum, weight) => sum + weight, 0) || 1);
  return Float64Array.from(ownerOf, (owner) => {
    const rest = perWeight * (weights[owner] as number) - (fixed[owner] as number);
    return Math.max(0, rest) / ((counts[owner] as number) || 1);
  });
}

function weightOf(node: NodeId, traits: Traits | undefined, settings: ShardSettings): number {
  return settings.excluded.includes(node) ? 0 : (settings.nodeWeights.get(node) ?? traits?.get(node)?.weight ?? 1);
}

/** Returns a value that changes whenever a plan by count would move shards between these nodes. */
function describeGoal(nodes: readonly { node: NodeId }[], traits: Traits | undefined, settings: ShardSettings): string {
  const weights = nodes.flatMap(({ node }) => {
    const weight = weightOf(node, traits, settings);
    return weight === 0 ? [] : `${node} ${weight}`;
  });
  return JSON.stringify([weights.sort(), settings.shardCosts, settings.pins, settings.avoided]);
}

/** Silent owners count as present, because most of them are only slow. */
function goalOf({ candidates, pinned, previous, traits, settings = DEFAULT_SHARD_SETTINGS }: PlanRequest): string {
  const silent = previous?.owners.filter((_, owner) => pinned.has(owner)) ?? [];
  return describeGoal([...candidates, ...silent], traits, settings);
}

/** Like the planner, it ignores excluded nodes. */
function isUpdating({ candidates, traits, atMs, arrivals, settings }: PlanRequest): boolean {
  if (traits === undefined || atMs === undefined) return false;
  const included = candidates.filter(({ node }) => settings?.excluded.includes(node) !== true);
  return rollingUpdate(included, traits, { atMs, arrivals }) !== undefined;
}

/** Returns the reason why shards must not move for load, if there is one. */
function findObstacle(request: PlanRequest): string | undefined {
  if (request.isPaused === true) return 'moves are paused';
  if (isUpdating(request)) return 'waiting for a rolling update to finish';
  return request.pinned.size > 0 ? 'waiting for an owner that is not renewing its lease' : undefined;
}

/** Scales the shares so that the shards without a cost in the settings have `AVERAGE_COST` on average. */
function toCosts(shares: Float64Array, { shardCosts }: ShardSettings): Uint32Array {
  const costs = new Uint32Array(shares.length);
  for (const { from, to, cost } of shardCosts) costs.fill(cost * AVERAGE_COST, from, to + 1);
  let [sum, count] = [0, 0];
  for (let shard = 0; shard < costs.length; shard++) {
    if (costs[shard] !== 0) continue;
    sum += shares[shard] as number;
    count += 1;
  }
  for (let shard = 0; shard < costs.length; shard++) {
    const relative = sum === 0 ? 1 : ((shares[shard] as number) / sum) * count;
    if (costs[shard] === 0) costs[shard] = 1 + Math.round((AVERAGE_COST - 1) * relative);
  }
  return costs;
}

/** Plans where the shards should be in the end, whatever holds up their moves. */
function planOwners({ onlyMoves: _, releasing: __, ...request }: PlanRequest): Sliced<Plan | undefined> {
  const { settings = DEFAULT_SHARD_SETTINGS } = request;
  return planInSlices({ ...request, settings: { ...settings, replicas: 0, moveCap: 0 } });
}

/** Plans freely, keeps the most expensive moves within the budget, and computes their gain. Idle shards stay. */
function* tryPlan(request: PlanRequest, active: ShardMap): Trial['steps'] {
  const { traits, settings = DEFAULT_SHARD_SETTINGS } = request;
  const costs = request.costs ?? new Uint32Array(0);
  const plan = yield* planOwners(request);
  const moves = new Map<number, NodeId>();
  if (plan === undefined) return { moves, gain: 0 };
  const indexOf = new Map(plan.owners.map(({ node }, owner) => [node, owner]));
  const renumbered = active.owners.map(({ node }) => indexOf.get(node) ?? plan.owners.length);
  const ownerOf = active.ownerOf.map((owner) => renumbered[owner] as number);
  const weights = plan.owners.map(({ node }) => weightOf(node, traits, settings));
  const before = excesses(sumByOwner(costs, ownerOf, weights.length), weights);
  // A rarely used shard looks idle, so even idle shards leave a node that stays overloaded, such as by one hot shard.
  const planned = excesses(sumByOwner(costs, plan.ownerOf, weights.length), weights);
  const moving: number[] = [];
  for (let shard = 0; shard < costs.length; shard++) {
    const owner = ownerOf[shard] as number;
    const isIdle = costs[shard] === 1 && (planned[owner] as number) < CLEAR_GAIN.fraction;
    if (owner !== plan.ownerOf[shard] && !isIdle) moving.push(shard);
  }
  yield 10 * costs.length;
  moving.sort((a, b) => (costs[b] as number) - (costs[a] as number));
  for (const shard of moving.slice(0, Math.max(BUDGET_MIN, BUDGET * costs.length))) {
    ownerOf[shard] = plan.ownerOf[shard] as number;
    moves.set(shard, (plan.owners[ownerOf[shard] as number] as Owner).node);
  }
  return { moves, gain: gainBetween(before, excesses(sumByOwner(costs, ownerOf, weights.length), weights)) };
}

function sumByOwner(values: ArrayLike<number>, ownerOf: Uint16Array, owners: number): Float64Array {
  const sums = new Float64Array(owners);
  for (let shard = 0; shard < values.length; shard++) {
    const owner = ownerOf[shard] as number;
    sums[owner] = (sums[owner] as number) + (values[shard] as number);
  }
  return sums;
}

/**
 * Returns how far each node is above its share, as a fraction of the mean load. A node's noise grows with the square
 * root of its share, so the excess is scaled to make nodes with different weights comparable.
 */
function excesses(loads: Float64Array, weights: readonly number[]): Float64Array {
  const total = loads.reduce((sum, load) => sum + load, 0);
  const totalWeight = weights.reduce((sum, weight) => sum + weight, 0);
  return loads.map((load, owner) => {
    const share = (total * (weights[owner] as number)) / totalWeight;
    return (load - share) / Math.sqrt((share * total) / loads.length);
  });
}

/**
 * Compares the busiest nodes before and after, then the second busiest and so on, and returns the largest relief. One
 * shard that is too hot for any node therefore does not keep the other nodes from being balanced.
 */
function gainBetween(before: Float64Array, after: Float64Array): number {
  const ranked = after.toSorted().reverse();
  let gain = 0;
  for (const [rank, excess] of before.toSorted().reverse().entries()) {
    const relief = excess - Math.max(0, ranked[rank] as number);
    if (relief < -CORRECTION_GAIN.fraction) break;
    gain = Math.max(gain, relief);
  }
  return gain;
}
