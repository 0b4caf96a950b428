/**
 * Distributes shards that have different costs, or that are pinned to a node or must avoid one. The algorithm is
 * greedy. A target above its quota gives up shards, starting with the most expensive one that does not take it below
 * the quota. Unowned shards, most expensive first, go to the target that is furthest below its quota.
 *
 * With equal costs, this minimizes the number of moves. With different costs, finding the minimum is a bin packing
 * problem, and the result comes close to it (see test/core/sharding/spread.test.ts). Placing a shard takes logarithmic
 * time, plus one pass over the targets whenever different avoid rules come into play.
 */
import { NO_STANDBY } from '../../model/shard-map.ts';
import type { AvoidTable } from './avoid-table.ts';
import { CostBuckets, pushHeap, removeFromHeap } from './cost-buckets.ts';
import { sharesInUpdate } from './deployments.ts';
import { computeQuotas, computeShares } from './quotas.ts';
import { CHUNK_WORK, forEachIndex, type Sliced } from './slices.ts';
import type { Target } from './targets.ts';
import { NO_TARGET, Tournament } from './tournament.ts';

const ROUNDING = 1e-9;
/** This bit is added to a shard that is still on its previous owner, so that it is given up after those that moved. */
const IS_AT_HOME = 0x1_0000;
const SHARD_BITS = 0xffff;
/** The work of moving one shard between collections. */
const MOVE_WORK = 20;

export interface WeightedSpread {
  readonly targets: readonly Target[];
  /** For each shard, the target index of its current owner, or `NO_STANDBY`. */
  readonly before: Uint16Array;
  /** The cost of each shard. */
  readonly costs: Uint32Array;
  /** For each shard, the target that it is pinned to, or -1. */
  readonly pinnedTo: Int32Array;
  readonly avoided: AvoidTable;
  /** For each rank and shard, the target index of the current standby, or `NO_STANDBY`. */
  readonly standbys: readonly Uint16Array[];
  readonly isUpdating: boolean;
}

/** Returns the target of each shard. */
export function* spreadByWeight(spread: WeightedSpread): Sliced<Uint16Array> {
  const table = new Assignment(spread);
  yield* table.keepOwners();
  yield* table.placeOrphans();
  yield* table.fillUnderloaded();
  // Avoid rules can leave several targets above their quotas, which would pass shards back and forth for ever.
  return table.isImprovement ? table.targetOf : spread.before.slice(0, spread.costs.length);
}

class Assignment {
  readonly targetOf: Uint16Array;
  readonly #spread: WeightedSpread;
  readonly #loads: Float64Array;
  #quotas: readonly number[] = [];
  /** Each target's load minus its quota. */
  readonly #excess: Float64Array;
  /** Whether each target is a candidate. */
  readonly #isOpen: readonly boolean[];
  /** The shards that may move, indexed by target. Each bucket is a heap. */
  readonly #movable: readonly CostBuckets[];
  /** The unowned shards. Each bucket is a stack. */
  readonly #orphans: CostBuckets = new CostBuckets();
  readonly #open: Tournament;
  /** The open targets that may have the shards in `#allowedSegment`. */
  readonly #allowed: Tournament;
  #allowedSegment = -1;
  #highestCost = 1;
  /** The imbalance of the previous owners, or Infinity if a shard has to move. */
  #imbalanceBefore = 0;

  constructor(spread: WeightedSpread) {
    const { targets, costs } = spread;
    this.#spread = spread;
    this.targetOf = new Uint16Array(costs.length);
    this.#loads = new Float64Array(targets.length);
    this.#excess = new Float64Array(targets.length);
    this.#isOpen = targets.map(({ kind }) => kind === 'candidate');
    this.#movable = targets.map(() => new CostBuckets());
    this.#open = new Tournament(this.#excess);
    this.#allowed = new Tournament(this.#excess);
  }

  get isImprovement(): boolean {
    return this.#imbalance() < this.#imbalanceBefore * (1 - ROUNDING);
  }

  #imbalance(): number {
    return this.#excess.reduce((sum, excess) => sum + excess ** 2, 0);
  }

  /** Leaves each shard with its owner if the rules allow it, and computes the quotas. */
  *keepOwners(): Sliced<void> {
    const { targets, costs } = this.#spread;
    const floors = new Float64Array(targets.length);
    let total = 0;
    yield* forEachIndex(costs.length, (shard) => {
      total += costs[shard] as number;
      this.#keep(shard, floors);
      return MOVE_WORK;
    });
    const fair = computeShares({ weights: targets.map((target) => target.weight), floors, total });
    const shares = this.#spread.isUpdating ? sharesInUpdate(targets, { fair, held: [...this.#loads] }) : fair;
    // The quotas are integers if all shards have the same cost.
    this.#quotas = this.#highestCost === 1 ? computeQuotas({ shares, total, held: this.#loads }) : shares;
    for (let target = 0; target < targets.length; target++) this.#addLoad(target, 0);
    this.#imbalanceBefore += this.#imbalance();
    for (let target = 0; target < targets.length; target++) while (!this.#shed(target)) yield CHUNK_WORK;
    this.#open.fill((target) => this.#isOpen[target] === true);
  }

  *placeOrphans(): Sliced<void> {
    const position = { shedding: NO_TARGET };
    while (this.#orphans.length > 0 || position.shedding !== NO_TARGET) yield this.#placeSome(position);
  }

  /**
   * Moves shards to targets that are still below their quota by more than the cost of the most expensive shard. This
   * can happen if no other target was far enough above its quota to give up a shard. A target that gives one up is
   * below its quota afterward, so there are at most as many moves as targets.
   */
  *fillUnderloaded(): Sliced<void> {
    const { targets, costs } = this.#spread;
    for (let turns = 0; turns < targets.length; turns++) {
      const low = this.#open.winner;
      if (low < 0 || -(this.#excess[low] as number) <= this.#highestCost + ROUNDING) return;
      const high = this.#findFullest();
      const shard = (this.#excess[high] as number) > ROUNDING ? this.#takeAllowed(high, low) : undefined;
      if (shard === undefined) return;
      this.#addLoad(high, -(costs[shard] as number));
      this.#put(shard, low);
      this.#makeMovable(shard, low);
      this.#onLoadChanged(high);
      this.#onLoadChanged(low);
      yield 3 * targets.length + Math.ceil(costs.length / targets.length);
    }
  }

  #findFullest(): number {
    let fullest = this.#open.winner;
    for (let target = 0; target < this.#excess.length; target++) {
      if (this.#isOpen[target] === true && (this.#excess[target] as number) > (this.#excess[fullest] as number))
        fullest = target;
    }
    return fullest;
  }

  /** Removes the most expensive movable shard of `from` that `to` may have. */
  #takeAllowed(from: number, to: number): number | undefined {
    const movable = this.#movable[from] as CostBuckets;
    for (let index = movable.length - 1; index >= 0; index--) {
      const heap = movable.bucketAt(index);
      const at = heap.findIndex((entry) => !this.#spread.avoided.isForbidden(entry & SHARD_BITS, to));
      if (at < 0) continue;
      const shard = removeFromHeap(heap, at) & SHARD_BITS;
      movable.closeIfEmpty(index);
      return shard;
    }
    return undefined;
  }

  /** Places a shard that is pinned, belongs to a silent owner, or may stay. The first two count toward `floors`. */
  #keep(shard: number, floors: Float64Array): void {
    const { targets, before, costs, pinnedTo, avoided } = this.#spread;
    const cost = costs[shard] as number;
    if (cost > this.#highestCost) this.#highestCost = cost;
    const owner = before[shard] as number;
    const hasOwner = owner !== NO_STANDBY;
    const fixed = hasOwner && targets[owner]?.kind === 'pinned' ? owner : (pinnedTo[shard] as number);
    const mayStay = hasOwner && this.#isOpen[owner] === true && !avoided.isForbidden(shard, owner);
    if (fixed < 0 ? !mayStay : fixed !== owner) this.#imbalanceBefore = Number.POSITIVE_INFINITY;
    if (fixed < 0 && !mayStay) {
      this.#orphans.open(cost).push(shard);
      return;
    }
    const target = fixed < 0 ? owner : fixed;
    this.targetOf[shard] = target;
    this.#loads[target] = (this.#loads[target] as number) + cost;
    if (fixed < 0) this.#makeMovable(shard, target);
    else floors[target] = (floors[target] as number) + cost;
  }

  /** Places orphans until a chunk of work is done. `shedding` is a target that has not finished giving up shards. */
  #placeSome(position: { shedding: number }): number {
    this.#open.work = 0;
    this.#allowed.work = 0;
    for (let work = 0; work + this.#open.work + this.#allowed.work < CHUNK_WORK; work += 3 * MOVE_WORK) {
      if (position.shedding === NO_TARGET) {
        if (this.#orphans.length === 0) break;
        position.shedding = this.#placeNext();
      }
      if (!this.#shed(position.shedding)) break;
      this.#onLoadChanged(position.shedding);
      position.shedding = NO_TARGET;
    }
    return Math.max(CHUNK_WORK, this.#open.work + this.#allowed.work);
  }

  /** Places the most expensive orphan, and returns its target. */
  #placeNext(): number {
    const index = this.#orphans.length - 1;
    const cost = this.#orphans.costAt(index);
    const shard = this.#orphans.bucketAt(index).pop() as number;
    this.#orphans.closeIfEmpty(index);
    const target = this.#bestFor(shard);
    this.#put(shard, target);
    // If even the best target was already at its quota, keep the shard there and make the target give up other shards.
    if ((this.#excess[target] as number) < cost - ROUNDING) this.#makeMovable(shard, target);
    return target;
  }

  /**
   * Removes shards from this target as long as that does not take it below its quota. Returns false if it stopped after
   * a chunk of work.
   */
  #shed(target: number): boolean {
    const movable = this.#movable[target] as CostBuckets;
    for (let work = 0; work < CHUNK_WORK; work += 2 * MOVE_WORK) {
      const index = movable.indexUpTo((this.#excess[target] as number) + ROUNDING);
      if (index < 0) return true;
      const cost = movable.costAt(index);
      this.#orphans.open(cost).push(removeFromHeap(movable.bucketAt(index), 0) & SHARD_BITS);
      movable.closeIfEmpty(index);
      this.#addLoad(target, -cost);
      this.#open.work += 2 * MOVE_WORK;
    }
    return false;
  }

  /**
   * Returns the best target for a shard. This is a standby that is below its quota if there is one, and otherwise the
   * allowed target that is furthest below its quota.
   */
  #bestFor(shard: number): number {
    const { standbys, avoided } = this.#spread;
    const segment = avoided.segmentOf(shard);
    for (const column of standbys) {
      const target = column[shard] as number;
      if (target === NO_STANDBY || this.#isOpen[target] !== true || avoided.isForbiddenIn(segment, target)) continue;
      if ((this.#excess[target] as number) < -ROUNDING) return target;
    }
    const best = this.#open.winner;
    if (!avoided.isForbiddenIn(segment, best)) return best;
    if (segment !== this.#allowedSegment) {
      this.#allowedSegment = segment;
      this.#allowed.fill((target) => this.#isOpen[target] === true && !avoided.isForbiddenIn(segment, target));
    }
    // If every target is forbidden, break the rule, because an unowned shard would be worse.
    return this.#allowed.winner === NO_TARGET ? best : this.#allowed.winner;
  }

  #put(shard: number, target: number): void {
    this.targetOf[shard] = target;
    this.#addLoad(target, this.#spread.costs[shard] as number);
  }

  #makeMovable(shard: number, target: number): void {
    const { before, costs } = this.#spread;
    const heap = (this.#movable[target] as CostBuckets).open(costs[shard] as number);
    pushHeap(heap, before[shard] === target ? shard + IS_AT_HOME : shard);
  }

  #addLoad(target: number, cost: number): void {
    this.#loads[target] = (this.#loads[target] as number) + cost;
    this.#excess[target] = (this.#loads[target] as number) - (this.#quotas[target] as number);
  }

  #onLoadChanged(target: number): void {
    this.#open.onKeyChanged(target);
    if (this.#allowedSegment >= 0) this.#allowed.onKeyChanged(target);
  }
}
