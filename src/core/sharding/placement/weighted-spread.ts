/**
 * Distributes shards that have different costs, or that must avoid some nodes. Shards with the same cost and the same
 * allowed targets are interchangeable, and form a group. `level-search.ts` finds out how many shards of each group
 * every target gets. Only then are the shards chosen, so the search can take detours without causing moves.
 */
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import { type Group, LevelSearch } from './level-search.ts';
import { exchangeShards } from './shard-order.ts';
import { forEachIndex, type Sliced } from './slices.ts';

/** An inherited map stays if no target's load would change by more than this fraction, or by one average shard. */
const TOLERANCE = 0.1;
const ROUNDING = 1e-9;
/**
 * The work after which the search stops, and leaves the rest to the next plan. It is much less while shards have no
 * owner.
 */
const SEARCH_WORK = { urgent: 500_000, otherwise: 200_000_000 };

export interface WeightedSpread {
  /** Each shard's owner, or `NO_STANDBY`. As few of these as possible change. */
  readonly before: Uint16Array;
  /** The owners from which the search starts. */
  readonly start: Uint16Array;
  readonly standbys: readonly Uint16Array[];
  readonly costs: Uint32Array | undefined;
  /** Whether the costs were set by hand, and so have no noise. */
  readonly isExact: boolean;
  /** The shards that may move, in the scattered order. */
  readonly movable: Uint16Array;
  /** Returns the same array for all shards that have the same allowed targets. */
  readonly allowedFor: (shard: number) => Uint8Array;
  readonly weights: readonly number[];
  /** The cost of each target's shards that cannot move. */
  readonly floors: readonly number[];
  /** Each target's load if shards could be divided, and could go anywhere. */
  readonly shares: readonly number[];
  /** If false, only the shards without an owner in `start` are placed. */
  readonly balances: boolean;
  /** Whether shards are waiting for this plan because their owner is gone. */
  readonly isUrgent: boolean;
  readonly isInherited: boolean;
}

/** Returns the target of each shard. */
export function* spreadByWeight(spread: WeightedSpread): Sliced<Uint16Array> {
  const { before, start, standbys, shares, balances } = spread;
  const isComplete = !start.includes(NO_STANDBY);
  if (isComplete && !balances) return start;
  const groups = yield* groupShards(spread);
  const search = new LevelSearch(spread.weights, spread.floors);
  for (const group of groups) yield* search.add(group, { start, before });
  const loads = [...search.loads];
  if (isComplete && loads.every((load, i) => Math.abs(load - (shares[i] as number)) < 1 - ROUNDING)) return start;
  for (const group of groups) yield* search.placeUnowned(group);
  if (balances) yield* search.improve(spread.isUrgent ? SEARCH_WORK.urgent : SEARCH_WORK.otherwise);
  if (balances && spread.isExact && !spread.isUrgent) yield* search.lookAhead();
  const isClose = (load: number, i: number): boolean =>
    Math.abs(load - (search.loads[i] as number)) <=
    Math.max(TOLERANCE * (search.loads[i] as number), search.averageCost);
  if (isComplete && spread.isInherited && loads.every(isClose)) return start;
  const ownerOf = before.slice();
  const counts = new Int32Array(loads.length);
  const quotas = new Int32Array(loads.length);
  for (const { shards, holdings } of groups) {
    counts.fill(0);
    quotas.fill(0);
    for (const { target, count, countBefore } of holdings.values()) {
      counts[target] = countBefore;
      quotas[target] = count;
    }
    exchangeShards(ownerOf, { shards, counts, quotas, standbys });
    yield 500 + 4 * shards.length * (2 + standbys.length) + 5 * loads.length;
  }
  return ownerOf;
}

/** Returns the groups, starting with those that are hardest to place: the most expensive, then the most restricted. */
function* groupShards({ movable, costs, allowedFor }: WeightedSpread): Sliced<Group[]> {
  const byRules = new Map<Uint8Array, { readonly choices: number; readonly byCost: Map<number, Group> }>();
  yield* forEachIndex(movable.length, (i) => {
    const shard = movable[i] as number;
    const allowed = allowedFor(shard);
    const cost = costs?.[shard] ?? 1;
    const known = byRules.get(allowed);
    const similar = known ?? { choices: allowed.reduce((sum, bit) => sum + bit), byCost: new Map<number, Group>() };
    if (known === undefined) byRules.set(allowed, similar);
    const group = similar.byCost.get(cost);
    if (group === undefined) similar.byCost.set(cost, { cost, allowed, shards: [shard], holdings: new Map() });
    else group.shards.push(shard);
    return (group === undefined ? 200 : 20) + (known === undefined ? allowed.length : 0);
  });
  return [...byRules.values()]
    .sort((a, b) => a.choices - b.choices)
    .flatMap(({ byCost }) => [...byCost.values()])
    .sort((a, b) => b.cost - a.cost);
}
