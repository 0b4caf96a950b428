/**
 * Distributes shards that have different costs, or that are pinned to a node or must avoid one. The algorithm is
 * greedy. A target above its quota gives up shards, starting with the most expensive one that does not take it below
 * the quota. Unowned shards, most expensive first, go to the target that is furthest below its quota.
 *
 * With equal costs, this minimizes the number of moves. With different costs, finding the minimum is a bin packing
 * problem, and the result comes close to it (see test/core/sharding/spread.test.ts).
 */
import { sharesInUpdate } from './deployments.ts';
import { computeQuotas, computeShares } from './quotas.ts';
import type { Target } from './targets.ts';

const ROUNDING = 1e-9;
const NO_TARGET = -1;

export interface WeightedSpread {
  readonly targets: readonly Target[];
  /** For each shard, the target index of its current owner, or -1. */
  readonly before: Int32Array;
  /** The cost of each shard. */
  readonly costs: Uint32Array;
  /** For each shard, the target that it is pinned to, or -1. */
  readonly pinnedTo: Int32Array;
  readonly isForbidden: (shard: number, target: number) => boolean;
  /** Returns the target indexes of a shard's standbys. */
  readonly standbysOf: (shard: number) => readonly number[];
  readonly isUpdating: boolean;
}

/** Returns the target of each shard. */
export function spreadByWeight(spread: WeightedSpread): Uint16Array {
  const table = new Assignment(spread);
  table.placeOrphans();
  table.fillUnderloaded();
  return Uint16Array.from(table.targetOf);
}

class Assignment {
  readonly targetOf: Int32Array;
  readonly #spread: WeightedSpread;
  readonly #loads: Float64Array;
  readonly #quotas: readonly number[];
  /** The shards that may move, indexed by target. */
  readonly #movable: Set<number>[];
  /** The unowned shards, grouped by cost. */
  readonly #orphans: Map<number, number[]> = new Map();
  #highestCost = 1;

  constructor(spread: WeightedSpread) {
    this.#spread = spread;
    const { targets, costs } = spread;
    this.targetOf = new Int32Array(costs.length).fill(NO_TARGET);
    this.#loads = new Float64Array(targets.length);
    this.#movable = targets.map(() => new Set());
    const fixed = this.#placeFixed();
    for (let shard = 0; shard < costs.length; shard++) {
      if (this.targetOf[shard] === NO_TARGET) this.#placeFree(shard);
    }
    this.#quotas = this.#makeQuotas(fixed);
    for (let target = 0; target < targets.length; target++) this.#shed(target);
  }

  placeOrphans(): void {
    while (this.#orphans.size > 0) {
      const cost = Math.max(...this.#orphans.keys());
      const shards = this.#orphans.get(cost) as number[];
      const shard = shards.pop() as number;
      if (shards.length === 0) this.#orphans.delete(cost);
      const target = this.#bestFor(shard);
      this.#put(shard, target);
      // If even the best target was already at its quota, keep the shard there and make the target give up other
      // shards.
      if (this.#deficit(target) <= -cost + ROUNDING) this.#movable[target]?.delete(shard);
      this.#shed(target);
    }
  }

  /**
   * Moves shards to targets that are still below their quota by more than the cost of the most expensive shard. This
   * can happen if no other target was far enough above its quota to give up a shard.
   */
  fillUnderloaded(): void {
    const { targets, costs } = this.#spread;
    for (let turns = 0; turns < costs.length; turns++) {
      const low = argBest(targets, (_, i) => (this.#isOpen(i) ? this.#deficit(i) : Number.NEGATIVE_INFINITY));
      if (low < 0 || this.#deficit(low) <= this.#highestCost + ROUNDING) return;
      const high = argBest(targets, (_, i) => (this.#isOpen(i) ? -this.#deficit(i) : Number.NEGATIVE_INFINITY));
      const given = [...(this.#movable[high] ?? [])].filter((shard) => !this.#spread.isForbidden(shard, low));
      const shard = argBest(given, (candidate) => costs[candidate] as number);
      if (high < 0 || this.#deficit(high) >= -ROUNDING || shard < 0) return;
      this.#take(given[shard] as number);
      this.#put(given[shard] as number, low);
    }
  }

  /** Places the shards that are pinned or belong to a silent owner. Returns their total cost per target. */
  #placeFixed(): Float64Array {
    const { targets, before, costs, pinnedTo } = this.#spread;
    for (let shard = 0; shard < costs.length; shard++) {
      const cost = costs[shard] as number;
      if (cost > this.#highestCost) this.#highestCost = cost;
      const now = before[shard] as number;
      const target = targets[now]?.kind === 'pinned' ? now : (pinnedTo[shard] as number);
      if (target < 0) continue;
      this.targetOf[shard] = target;
      this.#loads[target] = (this.#loads[target] as number) + cost;
    }
    return this.#loads.slice();
  }

  #placeFree(shard: number): void {
    const target = this.#spread.before[shard] as number;
    const mayStay = target >= 0 && this.#isOpen(target) && !this.#spread.isForbidden(shard, target);
    if (mayStay) this.#put(shard, target);
    else this.#orphan(shard);
  }

  /** Returns the load that each target should have. The values are integers if all shards have the same cost. */
  #makeQuotas(floors: Float64Array): number[] {
    const { targets, costs } = this.#spread;
    let total = 0;
    for (const cost of costs) total += cost;
    const fair = computeShares({ weights: targets.map((target) => target.weight), floors, total });
    const shares = this.#spread.isUpdating ? sharesInUpdate(targets, { fair, held: [...this.#loads] }) : fair;
    return this.#highestCost === 1 ? computeQuotas({ shares, total, held: this.#loads }) : shares;
  }

  /** Removes shards from this target as long as that does not take it below its quota. */
  #shed(target: number): void {
    const { costs, before } = this.#spread;
    let excess = -this.#deficit(target);
    if (excess < 1 - ROUNDING) return;
    const isNew = (shard: number): number => (before[shard] === target ? 0 : 1);
    const shards = [...(this.#movable[target] ?? [])].sort(
      (a, b) => (costs[b] as number) - (costs[a] as number) || isNew(b) - isNew(a) || a - b,
    );
    for (const shard of shards) {
      const cost = costs[shard] as number;
      if (cost > excess + ROUNDING) continue;
      this.#take(shard);
      this.#orphan(shard);
      excess -= cost;
    }
  }

  /**
   * Returns the best target for a shard. This is a standby that is below its quota if there is one, and otherwise the
   * allowed target that is furthest below its quota.
   */
  #bestFor(shard: number): number {
    const { targets, standbysOf, isForbidden } = this.#spread;
    const mayBe = (target: number): boolean => this.#isOpen(target) && !isForbidden(shard, target);
    for (const target of standbysOf(shard)) if (mayBe(target) && this.#deficit(target) > ROUNDING) return target;
    const best = argBest(targets, (_, i) => (mayBe(i) ? this.#deficit(i) : Number.NEGATIVE_INFINITY));
    // If every target is forbidden, break the rule, because an unowned shard would be worse.
    return best >= 0
      ? best
      : argBest(targets, (_, i) => (this.#isOpen(i) ? this.#deficit(i) : Number.NEGATIVE_INFINITY));
  }

  #deficit(target: number): number {
    return (this.#quotas[target] as number) - (this.#loads[target] as number);
  }

  #isOpen(target: number): boolean {
    return this.#spread.targets[target]?.kind === 'candidate';
  }

  #put(shard: number, target: number): void {
    this.targetOf[shard] = target;
    this.#loads[target] = (this.#loads[target] as number) + (this.#spread.costs[shard] as number);
    this.#movable[target]?.add(shard);
  }

  #take(shard: number): void {
    const target = this.targetOf[shard] as number;
    this.#loads[target] = (this.#loads[target] as number) - (this.#spread.costs[shard] as number);
    this.#movable[target]?.delete(shard);
    this.targetOf[shard] = NO_TARGET;
  }

  #orphan(shard: number): void {
    const cost = this.#spread.costs[shard] as number;
    const shards = this.#orphans.get(cost);
    if (shards === undefined) this.#orphans.set(cost, [shard]);
    else shards.push(shard);
  }
}

/** Returns the index of the first item with the highest score, or -1 if no score is above -Infinity. */
function argBest<T>(items: readonly T[], score: (item: T, index: number) => number): number {
  let best = -1;
  let highest = Number.NEGATIVE_INFINITY;
  for (let i = 0; i < items.length; i++) {
    const value = score(items[i] as T, i);
    if (value <= highest) continue;
    highest = value;
    best = i;
  }
  return best;
}
