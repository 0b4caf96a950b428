/**
 * Chooses the owners of the shards that carry tasks, before the other shards are spread around them (PL-16). Each group
 * of carriers is balanced by itself. Where rounding leaves a choice, it evens out the totals of the numbered tasks.
 */
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import { computeShares } from './quotas.ts';
import type { Sliced } from './slices.ts';
import type { Target } from './targets.ts';
import { type CarrierGroup, type CarrierRules, groupCarriers } from './task-groups.ts';

/** Shares are floating-point quotients, so smaller differences are treated as none. */
const ROUNDING = 1e-6;

export interface TaskPlacementRequest extends CarrierRules {
  /** Each shard's target in the previous map, or `NO_STANDBY`. */
  readonly before: Uint16Array;
  readonly isUpdating: boolean;
}

export interface TaskPlacement {
  /** The operators' pins, together with the chosen owners of the carriers. */
  readonly fixed: Uint16Array;
  /** The carriers whose live owners do not declare their tasks. These moves are not voluntary (PL-9). */
  readonly stranded: ReadonlySet<number>;
}

/** The interchangeable carriers of one class. */
interface Pool {
  readonly takers: readonly number[];
  /** The carriers that each target may give away. Those that this plan has moved already come last. */
  readonly held: Map<number, number[]>;
  readonly unowned: number[];
}

interface Balance {
  readonly pools: readonly Pool[];
  readonly loads: number[];
  readonly shares: readonly number[];
  readonly countsInTotal: boolean;
}

interface Move {
  readonly balance: Balance;
  readonly pool: Pool;
  readonly from: number;
  readonly to: number;
  /** How much the move improves its group's balance. */
  readonly gain: number;
  /** The difference between the two targets' totals. */
  readonly gap: number;
}

export function* placeTasks(request: TaskPlacementRequest): Sliced<TaskPlacement> {
  const { targets, isUpdating } = request;
  const groups = yield* groupCarriers(request);
  const placer = new Placer(request);
  const balances: Balance[] = [];
  for (const group of groups) {
    balances.push(placer.open(group));
    yield [...group.classes.values()].reduce((sum, { shards }) => sum + 10 * (shards.length + targets.length), 0);
  }
  for (const balance of balances) yield* placer.placeUnowned(balance);
  // A silent owner is about to return or to lose its tasks, so moves for balance would have to be undone.
  if (isUpdating || targets.some(({ kind }) => kind === 'frozen')) return placer;
  // Tasks that have left a process because they fail must not cause other tasks to move there.
  const tolerance = 1 + groups.filter(({ isNumbered, isFailing }) => isNumbered && isFailing).length;
  for (const balance of balances) yield* placer.improve([balance], Number.POSITIVE_INFINITY);
  yield* placer.improve(balances, tolerance);
  return placer;
}

class Placer implements TaskPlacement {
  readonly fixed: Uint16Array;
  readonly stranded: Set<number> = new Set();
  readonly #request: TaskPlacementRequest;
  /** By how many numbered carriers each target exceeds the sum of its shares. */
  readonly #surplus: number[];

  constructor(request: TaskPlacementRequest) {
    this.#request = request;
    this.fixed = request.pinned.slice();
    this.#surplus = request.targets.map(() => 0);
  }

  /** Leaves a group's carriers with their owners wherever that is allowed, and computes the targets' shares. */
  open({ classes, isNumbered, isFailing }: CarrierGroup): Balance {
    const { targets, before, pinned } = this.#request;
    const loads = targets.map(() => 0);
    const floors = targets.map(() => 0);
    const weights = targets.map(() => 0);
    const pools: Pool[] = [];
    let total = 0;
    for (const { takers, keepers, declarers, shards } of classes.values()) {
      if (takers.length === 0) continue;
      const pool: Pool = { takers, held: new Map(takers.map((target) => [target, []])), unowned: [] };
      pools.push(pool);
      total += shards.length;
      for (const target of takers) weights[target] = (targets[target] as Target).weight;
      for (const shard of shards) {
        const owner = before[shard] as number;
        const kind = targets[owner]?.kind;
        const isKept = kind === 'frozen' || keepers.has(owner);
        const held = isKept ? [] : pool.held.get(owner);
        if (kind === 'candidate' && pinned[shard] === NO_STANDBY && !declarers.has(owner)) this.stranded.add(shard);
        (held ?? pool.unowned).push(shard);
        const bound = isKept ? owner : takers.length === 1 ? takers[0] : undefined;
        if (bound !== undefined) floors[bound] = (floors[bound] as number) + 1;
        if (held === undefined) continue;
        this.fixed[shard] = owner;
        loads[owner] = (loads[owner] as number) + 1;
      }
    }
    const shares = computeShares({ weights, floors, total });
    const countsInTotal = isNumbered && !isFailing;
    for (const [target, share] of countsInTotal ? shares.entries() : [])
      this.#surplus[target] = (this.#surplus[target] as number) + (loads[target] as number) - share;
    // The carriers with the fewest takers are placed first.
    return { pools: pools.sort((a, b) => a.takers.length - b.takers.length), loads, shares, countsInTotal };
  }

  *placeUnowned(balance: Balance): Sliced<void> {
    const { targets, isUpdating } = this.#request;
    // In a rolling update, a task that goes to an older process has to move again (PL-8).
    const isNewWithSpace = (target: number): boolean =>
      targets[target]?.isOlder !== true &&
      this.#cost(balance, target, 0) <= 0 &&
      (!balance.countsInTotal || (this.#surplus[target] as number) < -ROUNDING);
    for (const pool of balance.pools) {
      for (const shard of pool.unowned) {
        const newer = isUpdating ? pool.takers.filter(isNewWithSpace) : [];
        this.#give(balance, pool, shard, this.#extreme(balance, newer.length > 0 ? newer : pool.takers, 'emptiest'));
        yield 10 * pool.takers.length;
      }
    }
  }

  /**
   * Moves carriers while that improves a group, or narrows a gap of more than `tolerance` between two totals without
   * harming a group. Every move lowers the sum of the costs, or else of the squared surpluses, so the loop ends.
   */
  *improve(balances: readonly Balance[], tolerance: number): Sliced<void> {
    const { before, targets } = this.#request;
    const isUseful = ({ balance, gain, gap }: Move): boolean =>
      gain > ROUNDING || (gain > -ROUNDING && balance.countsInTotal && gap > tolerance + ROUNDING);
    const bestMove = (isAvailable: (shard: number, owner: number) => boolean): Move | undefined =>
      balances
        .flatMap((balance) => balance.pools.flatMap((pool) => this.#bestMove(balance, pool, isAvailable) ?? []))
        .filter(isUseful)
        .sort((a, b) => (Math.abs(b.gain - a.gain) > ROUNDING ? b.gain - a.gain : b.gap - a.gap))[0];
    for (;;) {
      // A carrier that moves anyway can go to another target at no cost.
      const move = bestMove((shard, owner) => before[shard] !== owner) ?? bestMove(() => true);
      yield 30 * targets.length * balances.length;
      if (move === undefined) return;
      const { balance, pool, from, to } = move;
      this.#count(balance, from, -1);
      this.#give(balance, pool, pool.held.get(from)?.pop() as number, to);
    }
  }

  #bestMove(balance: Balance, pool: Pool, isAvailable: (shard: number, owner: number) => boolean): Move | undefined {
    const givers = pool.takers.filter((target) => {
      const shard = pool.held.get(target)?.at(-1);
      return shard !== undefined && isAvailable(shard, target);
    });
    if (givers.length === 0) return undefined;
    const from = this.#extreme(balance, givers, 'fullest');
    const to = this.#extreme(balance, pool.takers, 'emptiest');
    const gain = this.#cost(balance, from, -1) - this.#cost(balance, to, 0);
    return { balance, pool, from, to, gain, gap: (this.#surplus[from] as number) - (this.#surplus[to] as number) };
  }

  /** Returns the target that should be the next to give or to get a carrier. */
  #extreme(balance: Balance, among: readonly number[], which: 'fullest' | 'emptiest'): number {
    const [sign, offset] = which === 'fullest' ? [1, -1] : [-1, 0];
    return among.reduce((best, target) => {
      const byCost = this.#cost(balance, target, offset) - this.#cost(balance, best, offset);
      const bySurplus = (this.#surplus[target] as number) - (this.#surplus[best] as number);
      return sign * (Math.abs(byCost) > ROUNDING ? byCost : bySurplus) > ROUNDING ? target : best;
    });
  }

  /**
   * Returns the cost of the target's next carrier, or with an `offset` of -1, of its last one. It is negative below the
   * target's share, positive above it, and 0 for the carrier that only rounds the share up.
   */
  #cost({ loads, shares }: Balance, target: number, offset: number): number {
    const excess = (loads[target] as number) + offset - (shares[target] as number);
    if (excess > ROUNDING - 1 && excess < -ROUNDING) return 0;
    return (excess + 0.5) / (this.#request.targets[target] as Target).weight;
  }

  #give(balance: Balance, pool: Pool, shard: number, to: number): void {
    pool.held.get(to)?.push(shard);
    this.fixed[shard] = to;
    this.#count(balance, to, 1);
  }

  #count({ loads, countsInTotal }: Balance, target: number, change: number): void {
    loads[target] = (loads[target] as number) + change;
    if (countsInTotal) this.#surplus[target] = (this.#surplus[target] as number) + change;
  }
}
