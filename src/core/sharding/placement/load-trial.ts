/** A trial plan of placement by load: the moves that it would make, and what they would gain (PL-12, PL-13). */
import type { NodeId } from '../../../model/ids.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../model/shards/shard-settings.ts';
import { toCosts } from './load-estimate.ts';
import { type Estimate, visibleRise } from './load-receivers.ts';
import { weightOf } from './plan-conditions.ts';
import { type Goal, type PlanRequest, planInSlices } from './planner.ts';
import type { Sliced } from './slices.ts';
import { sumCosts } from './spread.ts';

/** One trial may move this fraction of the shards, or `BUDGET_MIN` shards if that is more. */
const BUDGET = 0.2;
const BUDGET_MIN = 32;
/** Later ranks do not count once a rank gets worse by this fraction, beyond what the busier ranks have lost. */
const SETBACK = 0.02;
/** An unproven owner first gets this multiple of the load that can be checked. */
const PROBE = 1.5;
const ROUNDING = 1e-9;

/** The busiest node's share of the load before and after the moves, or the second busiest's, and so on. */
export interface Relief {
  readonly before: number;
  readonly after: number;
}

export interface TrialResult {
  readonly goal: Goal;
  /**
   * The reliefs if each node fills one rank, and if it fills ranks according to its weight. A real gain shows in both.
   * Otherwise, noise has only broken a tie between a heavy and a light node.
   */
  readonly reliefs: readonly (readonly Relief[])[];
}

/** Plans where the shards should be in the end, whatever holds up their moves. */
export function* planGoal(request: PlanRequest): Sliced<Goal | undefined> {
  const settings = { ...(request.settings ?? DEFAULT_SHARD_SETTINGS), replicas: 0, moveCap: 0 };
  const restricted = { ...request.restricted, releasing: undefined };
  const plan = yield* planInSlices({ ...request, settings, restricted, isFinal: true });
  return plan && { owners: plan.owners, ownerOf: plan.ownerOf.subarray(0, request.shardCount) };
}

/** Plans freely, and keeps the most expensive moves within the budget. The result has the estimate's owners. */
export function* tryPlan(
  request: PlanRequest,
  estimate: Estimate,
  { unproven, unmeasured }: { readonly unproven: readonly NodeId[]; readonly unmeasured: ReadonlySet<NodeId> },
): Sliced<TrialResult> {
  const { owners, ownerOf: before } = estimate.map;
  const costs = toCosts(estimate.shares, request.settings ?? DEFAULT_SHARD_SETTINGS);
  const plan = (yield* planGoal({ ...request, load: { costs, unmeasured }, isInherited: false })) ?? estimate.map;
  const indexOf = new Map(owners.map(({ node }, owner) => [node, owner]));
  const renumbered = plan.owners.map(({ node }) => indexOf.get(node));
  const wanted = plan.ownerOf.map((owner, shard) => renumbered[owner] ?? (before[shard] as number));
  const moving: number[] = [];
  for (let shard = 0; shard < costs.length; shard++) if (wanted[shard] !== before[shard]) moving.push(shard);
  yield 10 * costs.length;
  moving.sort((a, b) => (costs[b] as number) - (costs[a] as number));
  const weights = owners.map(({ node }) => weightOf(node, request));
  const from = rankNodes(before, costs, weights);
  const to = rankNodes(wanted, costs, weights);
  const reliefs = [compareRanks(from, to, () => 1), compareRanks(from, to, ({ weight }) => weight)];
  const probes = unproven.flatMap((node) => {
    const owner = indexOf.get(node) as number;
    return chooseProbe(estimate, owner, { moving, wanted });
  });
  const ownerOf = before.slice(0, costs.length);
  for (const shard of (probes.length > 0 ? probes : moving).slice(0, Math.max(BUDGET_MIN, BUDGET * costs.length)))
    ownerOf[shard] = wanted[shard] as number;
  return { goal: { owners, ownerOf }, reliefs };
}

/** Returns enough of the shards that are moving to this owner for a check, or none if all of them are not enough. */
function chooseProbe(
  estimate: Estimate,
  owner: number,
  { moving, wanted }: { readonly moving: readonly number[]; readonly wanted: Uint16Array },
): number[] {
  const chosen: number[] = [];
  let left = PROBE * visibleRise(estimate, owner);
  let last: number | undefined;
  for (const shard of moving) {
    if (wanted[shard] !== owner) continue;
    const share = estimate.shares[shard] as number;
    if (share >= left) last = shard;
    else {
      chosen.push(shard);
      left -= share;
    }
  }
  return last === undefined ? [] : [...chosen, last];
}

interface RankedNode {
  /** The node's share of the load, divided by its weight. */
  readonly level: number;
  readonly weight: number;
}

function rankNodes(ownerOf: Uint16Array, costs: Uint32Array, weights: readonly number[]): RankedNode[] {
  const loads = sumCosts(ownerOf, costs, weights.length);
  const total = loads.reduce((sum, load) => sum + load, 0);
  return weights
    .flatMap((weight, owner) => (weight > 0 ? [{ level: (loads[owner] as number) / total / weight, weight }] : []))
    .sort((a, b) => b.level - a.level);
}

/**
 * Compares the busiest nodes before and after, then the second busiest and so on. One shard that is too hot for any
 * node therefore does not keep the other nodes from being balanced.
 */
function compareRanks(before: RankedNode[], after: RankedNode[], ranksOf: (node: RankedNode) => number): Relief[] {
  const reliefs: Relief[] = [];
  let relieved = 0;
  let i = 0;
  let j = 0;
  // The number of ranks by which the node before starts later than the node after.
  let lead = 0;
  while (i < before.length && j < after.length) {
    const was = before[i] as RankedNode;
    const is = after[j] as RankedNode;
    const ranks = Math.min(lead + ranksOf(was), ranksOf(is)) - Math.max(lead, 0);
    const rise = ranks * (is.level - was.level);
    if (rise > relieved + SETBACK * ranks * was.level) break;
    relieved = Math.max(0, relieved - rise);
    reliefs.push({ before: was.level * was.weight, after: is.level * was.weight });
    const overhang = lead + ranksOf(was) - ranksOf(is);
    if (overhang < ROUNDING) [i, lead] = [i + 1, lead + ranksOf(was)];
    if (overhang > -ROUNDING) [j, lead] = [j + 1, lead - ranksOf(is)];
  }
  return reliefs;
}
