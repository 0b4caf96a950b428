/**
 * Computes the best possible balance, without any of the product's code. A node's *level* is its demand divided by its
 * weight. The best balance minimizes the highest level, then the second highest, and so on.
 *
 * It tries every placement of the largest shards. If there are too many, it treats the rest as divisible, for which the
 * max-flow min-cut theorem gives the levels. If the rest are all equal, the levels are rounded to whole shards.
 * Either way, no real placement can beat the result.
 */

export interface Shard {
  readonly demand: number;
  /** One bit for each node that may own the shard. */
  readonly nodes: number;
}

/** Nodes with their levels, starting with the busiest. */
type Ranking = { readonly node: number; level: number }[];

const ROUNDING = 1e-6;
/** The most combinations of the nodes' loads to examine. */
const STATES_MAX = 20_000;
/** A shard with less than this part of the lightest node's share counts as divisible. */
const DIVISIBLE = 0.05;

const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);

/**
 * Returns the best levels in descending order. If nodes with different weights could take a rank at the same level,
 * neither choice is wrong, but they leave different loads for the later ranks. `order` lists the nodes for such ties.
 */
export function bestLevels(shards: readonly Shard[], weights: readonly number[], order: readonly number[]): number[] {
  const small = (DIVISIBLE * sum(shards.map(({ demand }) => demand)) * Math.min(...weights)) / sum(weights);
  const divisible = new Map<number, number>();
  const sizes = new Set<number>();
  let states = [weights.map(() => 0)];
  const sorted = shards.toSorted((a, b) => b.demand - a.demand);
  // Many shards are not worth an exhaustive search, apart from those that stand out.
  const common = sorted[24]?.demand ?? 0;
  const smallest = sorted.findLast(({ demand }) => demand > 0)?.demand ?? 0;
  const limit = greedyLevel(sorted, weights) + ROUNDING;
  const isPromising = (loads: number[]): boolean => loads.every((load, at) => load <= limit * (weights[at] as number));
  for (const shard of sorted) {
    if (
      shard.demand > Math.max(small, 2 * common, sorted.length > 16 ? smallest : 0) &&
      states.length * weights.length <= STATES_MAX
    )
      states = placeEverywhere(states, shard).filter(isPromising);
    else if (shard.demand > 0) {
      divisible.set(shard.nodes, (divisible.get(shard.nodes) ?? 0) + shard.demand);
      sizes.add(shard.demand);
    }
  }
  const sets = Array.from({ length: 1 << weights.length }, (_, set) => set);
  const confined = sets.map((set) => sum([...divisible].map(([nodes, demand]) => (nodes & ~set ? 0 : demand))));
  const setWeights = sumsOfSets(weights);
  let rankings = states.map((loads) => {
    const demands = sumsOfSets(loads).map((load, set) => load + (confined[set] as number));
    const tiers = findTiers(demands, setWeights, order);
    if (sizes.size === 1) for (const tier of tiers) roundToShards(tier, { loads, weights, size: smallest });
    const lead = (a: Ranking[0], b: Ranking[0]): number =>
      Math.abs(b.level - a.level) > ROUNDING ? b.level - a.level : 0;
    return tiers.flat().sort((a, b) => lead(a, b) || order.indexOf(a.node) - order.indexOf(b.node));
  });
  return order.map((node, rank) => {
    const best = rankings.reduce((level, ranking) => Math.min(level, ranking[rank]?.level as number), Infinity);
    const tied = rankings.filter((ranking) => (ranking[rank]?.level as number) <= best + ROUNDING);
    const preferred = tied.filter((ranking) => weights[ranking[rank]?.node as number] === weights[node]);
    rankings = preferred.length > 0 ? preferred : tied;
    return best;
  });
}

/** Returns the highest level of one valid placement, which the best placement cannot exceed. */
function greedyLevel(shards: readonly Shard[], weights: readonly number[]): number {
  const levels = weights.map(() => 0);
  for (const { demand, nodes } of shards) {
    const next = levels.map((level, at) => ((nodes >> at) & 1 ? level + demand / (weights[at] as number) : Infinity));
    levels[next.indexOf(Math.min(...next))] = Math.min(...next);
  }
  return Math.max(...levels);
}

function placeEverywhere(states: readonly number[][], { demand, nodes }: Shard): number[][] {
  const next = states.flatMap((loads) =>
    loads.flatMap((load, node) => ((nodes >> node) & 1 ? [loads.with(node, load + demand)] : [])),
  );
  return [...new Map(next.map((loads) => [loads.join(), loads])).values()];
}

function sumsOfSets(values: readonly number[]): number[] {
  return values.reduce((sums, value) => sums.concat(sums.map((others) => others + value)), [0]);
}

/** Repeatedly takes out the set of nodes with the highest level of demand that can go nowhere else. */
function findTiers(confined: readonly number[], setWeights: readonly number[], order: readonly number[]): Ranking[] {
  const tiers: Ranking[] = [];
  for (let done = 0; done < confined.length - 1;) {
    let densest = 0;
    let highest = -1;
    for (let set = 1; set < confined.length; set++) {
      const level = ((confined[set | done] as number) - (confined[done] as number)) / (setWeights[set] as number);
      if ((set & done) === 0 && level > highest) [densest, highest] = [set, level];
    }
    tiers.push(order.filter((node) => (densest >> node) & 1).map((node) => ({ node, level: highest })));
    done |= densest;
  }
  return tiers;
}

/** Rounds down what each node has beyond `loads`, and gives each remaining shard to the node that it raises least. */
function roundToShards(
  tier: Ranking,
  { loads, weights, size }: { readonly loads: number[]; readonly weights: readonly number[]; readonly size: number },
): void {
  const step = (node: number): number => size / (weights[node] as number);
  let left = 0;
  for (const entry of tier) {
    const shards = entry.level / step(entry.node) - (loads[entry.node] as number) / size;
    const part = shards - Math.floor(shards + ROUNDING);
    entry.level -= part * step(entry.node);
    left += part;
  }
  for (; left > 0.5; left--) {
    const lowest = tier.reduce((a, b) => (b.level + step(b.node) < a.level + step(a.node) - ROUNDING ? b : a));
    lowest.level += step(lowest.node);
  }
}

/**
 * Returns a lower bound for the moves that lead to these loads. `before` has each shard's node, or -1 if that is gone.
 * Every node gives up the shards that it may not keep, and then its largest.
 */
export function fewestMoves(shards: readonly Shard[], before: readonly number[], loads: readonly number[]): number {
  const kept = loads.map((load, node) => {
    const own = shards.filter(({ nodes }, shard) => before[shard] === node && (nodes >> node) & 1);
    let count = 0;
    let total = 0;
    for (const { demand } of own.toSorted((a, b) => a.demand - b.demand)) {
      total += demand;
      if (total <= load + ROUNDING) count += 1;
    }
    return count;
  });
  return shards.length - sum(kept);
}
