/**
 * Finds the shares that rules and indivisible shards permit (ownership.md PL-4). A target's *level* is its load divided
 * by its weight. The aim is to lower the highest level, then the second highest, and so on.
 *
 * The search *descends* by moving shards from the busiest target to one that remains less busy. With small shards, that
 * ends within a shard or two of the optimum, whatever the rules are. Large shards make the problem NP-hard, and can
 * block the descent. The search then *forces* one of them onto another target, descends from there, and keeps the
 * result only if it is better. This finds swaps, chains of moves, and exchanges of one large shard for many small ones.
 */
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import { forEachIndex, type Sliced } from './slices.ts';

/** Levels that differ by less than this fraction are close enough, and a shard below it is small. */
const CLOSE = 0.02;
/** A shard above this fraction of the mean load is likely to block the descent. */
const LARGE = 0.1;
const ROUNDING = 1e-9;
/** The work that one plan may spend on forced moves (slices.ts). */
const FORCING_WORK = 2_000_000;
/** One step moves at most this part of a holding, so that a target gives up shards from all of its groups. */
const STEP = 1 / 8;
/** The search follows pointers, so its work takes this much longer than the array accesses that slices count. */
const WORK_FACTOR = 3;
const NONE = -1;

/** Interchangeable shards. */
export interface Group {
  readonly cost: number;
  /** 1 for each target that may own them. There is at least one. */
  readonly allowed: Uint8Array;
  readonly shards: number[];
  /** The result of the search, keyed by target. */
  readonly holdings: Map<number, Holding>;
}

/** The number of a group's shards that a target has. */
interface Holding {
  readonly group: Group;
  readonly target: number;
  count: number;
  countBefore: number;
}

export class LevelSearch {
  readonly loads: Float64Array;
  readonly #weights: Float64Array;
  readonly #floors: readonly number[];
  readonly #levels: Float64Array;
  readonly #holdings: readonly Holding[][];
  /** The targets that take part. */
  readonly #open: readonly number[];
  readonly #totalWeight: number;
  #totalCost = 0;
  #shardCount = 0;
  #hasUnitCosts = true;
  /** The changes in the current attempt, and the holdings that must keep the shards that were forced into them. */
  #attempt: { readonly forced: Set<Holding>; readonly changes: [Holding, number][] } | undefined;
  /** The changes that `lookAhead` has made so far. */
  #tentative: [Holding, number][] | undefined;
  #work = 0;
  #workLeft = 0;

  constructor(weights: readonly number[], floors: readonly number[]) {
    this.loads = Float64Array.from(floors);
    this.#weights = Float64Array.from(weights, (weight) => Math.max(weight, ROUNDING));
    this.#floors = floors;
    this.#levels = this.loads.map((load, target) => load / this.#weight(target));
    this.#holdings = weights.map(() => []);
    this.#open = weights.flatMap((weight, target) => (weight > 0 ? [target] : []));
    this.#totalWeight = this.#weights.reduce((sum, weight) => sum + weight, 0);
  }

  get averageCost(): number {
    return this.#totalCost / this.#shardCount;
  }

  /** Gives the group's shards to their owners in `start`. Moves are counted from `before`. */
  add(group: Group, { start, before }: { readonly start: Uint16Array; readonly before: Uint16Array }): Sliced<void> {
    this.#totalCost += group.cost * group.shards.length;
    this.#hasUnitCosts &&= group.cost === 1;
    this.#shardCount += group.shards.length;
    return forEachIndex(group.shards.length, (i) => {
      const shard = group.shards[i] as number;
      if (start[shard] !== NO_STANDBY) this.#change(this.#holding(group, start[shard] as number), 1);
      if (before[shard] !== NO_STANDBY) this.#holding(group, before[shard] as number).countBefore += 1;
      return 80;
    });
  }

  /** Gives each unowned shard to the target whose level is then lowest. Shards without a cost are spread by number. */
  *placeUnowned(group: Group): Sliced<void> {
    const { cost, allowed, holdings } = group;
    let left = group.shards.length;
    for (const { count } of holdings.values()) left -= count;
    while (left > 0) {
      let best = NONE;
      let lowest = Number.POSITIVE_INFINITY;
      for (let target = 0; target < allowed.length; target++) {
        if (allowed[target] === 0) continue;
        const load = cost > 0 ? (this.loads[target] as number) + cost : (holdings.get(target)?.count ?? 0) + 1;
        if (load / this.#weight(target) < lowest) [best, lowest] = [target, load / this.#weight(target)];
      }
      const count = Math.max(1, Math.floor((left * this.#weight(best)) / this.#totalWeight));
      this.#change(this.#holding(group, best), count);
      left -= count;
      yield 200 + 5 * allowed.length;
    }
  }

  /** Lowers the levels, with about this much work at most. */
  *improve(work: number): Sliced<void> {
    this.#workLeft = work;
    yield* this.#descend();
    while (this.#workLeft > 0 && (yield* this.#try(this.#separateLargeShards(), this.#rankLevels())))
      yield* this.#descend();
    this.#workLeft = Math.min(this.#workLeft, FORCING_WORK);
    while (yield* this.#forceMove()) yield* this.#descend();
  }

  /**
   * Continues `improve` with forced moves that gain only a little, because they may open the way to a clear gain. They
   * are reverted if they do not. This needs exact costs, since noise offers slight gains everywhere.
   */
  *lookAhead(): Sliced<void> {
    const before = this.#rankLevels();
    const changes: [Holding, number][] = [];
    this.#tentative = changes;
    while (yield* this.#forceMove()) yield* this.#descend();
    this.#tentative = undefined;
    if (this.#rankLevels().some((level, rank) => level < (1 - 2 * CLOSE) * (before[rank] as number))) return;
    for (const [changed, count] of changes) this.#change(changed, -count);
  }

  *#descend(): Sliced<void> {
    for (let hasMoved = true; hasMoved;) {
      hasMoved = false;
      // A target that cannot be relieved drops out until the next pass.
      const remaining = [...this.#open];
      while (remaining.length > 1 && this.#workLeft > 0) {
        const { busiest, idlest, mean } = this.#survey(remaining);
        if (this.#relieve(busiest, idlest, mean) || this.#relieve(busiest, this.#findReceiver(busiest), mean))
          hasMoved = true;
        else remaining.splice(remaining.indexOf(busiest), 1);
        yield this.#takeWork();
      }
    }
  }

  #survey(targets: readonly number[]): { readonly busiest: number; readonly idlest: number; readonly mean: number } {
    let busiest = targets[0] as number;
    let idlest = busiest;
    let load = 0;
    let weight = 0;
    for (const target of targets) {
      if (this.#level(target) > this.#level(busiest)) busiest = target;
      if (this.#level(target) < this.#level(idlest)) idlest = target;
      load += this.loads[target] as number;
      weight += this.#weight(target);
    }
    this.#work += 100 + 2 * targets.length;
    return { busiest, idlest, mean: load / weight };
  }

  /** Returns the cost below which a shard may move between these targets. It is 0 if their levels are close enough. */
  #space(from: number, to: number): number {
    const limit = this.#level(from) * this.#weight(to);
    const space = limit * (1 - ROUNDING) - (this.loads[to] as number);
    return space > Math.min(CLOSE * limit, this.averageCost) ? space : 0;
  }

  #canGive(holding: Holding, to: number, space: number): boolean {
    const { cost, allowed } = holding.group;
    return holding.count > 0 && cost > 0 && cost < space && allowed[to] === 1 && !this.#attempt?.forced.has(holding);
  }

  /** Returns the least busy target that can take a shard of `from`. */
  #findReceiver(from: number): number {
    const holdings = this.#holdings[from] as Holding[];
    let best = from;
    for (const to of this.#open) {
      const space = this.#level(to) < this.#level(best) ? this.#space(from, to) : 0;
      if (space > 0 && holdings.some((holding) => this.#canGive(holding, to, space))) best = to;
      this.#work += space > 0 ? 3 * holdings.length : 2;
    }
    return best;
  }

  /** Moves shards of one group, and returns false if none can move. The levels are expected to end up at `mean`. */
  #relieve(from: number, to: number, mean: number): boolean {
    const space = this.#space(from, to);
    if (space === 0) return false;
    // This much has to move even if all other targets take part.
    const step = (space * this.#weight(from)) / this.#totalWeight;
    const excess = (this.#level(from) - mean) * this.#weight(from);
    const wanted = Math.max(step, Math.min(excess, (mean - this.#level(to)) * this.#weight(to)));
    let best: Holding | undefined;
    for (const holding of this.#holdings[from] as Holding[]) {
      if (this.#canGive(holding, to, space) && (best === undefined || isPreferred(holding, best, wanted)))
        best = holding;
      this.#work += 5;
    }
    if (best === undefined) return false;
    const most = best.count > best.countBefore ? best.count - best.countBefore : STEP * best.count;
    const count = Math.max(1, Math.floor(Math.min(most, step / best.group.cost)));
    this.#change(best, -count);
    this.#change(this.#holding(best.group, to), count);
    return true;
  }

  /** Tries to force each large shard onto each other target. Returns true as soon as that has helped. */
  *#forceMove(): Sliced<boolean> {
    const ascending = this.#open.toSorted((a, b) => this.#level(a) - this.#level(b));
    const levels = this.#rankLevels();
    for (const from of ascending.toReversed()) {
      if (this.#level(from) <= (1 + 2 * this.#precision) * (levels.at(-1) as number)) break;
      const small = this.#precision * (this.loads[from] as number);
      const large = (this.#holdings[from] as Holding[]).filter(({ group, count }) => count > 0 && group.cost > small);
      for (const holding of large.sort((a, b) => a.group.cost - b.group.cost)) {
        for (const to of ascending) {
          const lowest = ((this.#floors[to] as number) + holding.group.cost) / this.#weight(to);
          if (to === from || holding.group.allowed[to] === 0 || lowest > (levels[0] as number)) continue;
          if (this.#workLeft <= 0) return false;
          if (yield* this.#try(this.#force(holding, to), levels)) return true;
        }
        this.#work += 3 * ascending.length;
        yield this.#takeWork();
      }
    }
    return false;
  }

  /**
   * Forces a shard from every target that has only large ones left to the target with the least load in large ones. A
   * large cluster may have too many such targets to try them one at a time.
   */
  *#separateLargeShards(): Sliced<void> {
    const small = (LARGE * this.#totalCost) / this.#open.length;
    const large = this.#holdings.map((all) => all.filter(({ group, count }) => count > 0 && group.cost > small));
    const bulk = large.map((own, target) =>
      own.reduce((sum, { group, count }) => sum + count * group.cost, this.#floors[target] as number),
    );
    for (const from of this.#open) {
      const [holding] = (large[from] as Holding[]).sort((a, b) => a.group.cost - b.group.cost);
      if (holding === undefined || (bulk[from] as number) < (1 - CLOSE) * (this.loads[from] as number)) continue;
      const { cost, allowed } = holding.group;
      let best = NONE;
      let lowest = (1 - 2 * CLOSE) * this.#level(from);
      for (const to of this.#open) {
        const level = ((bulk[to] as number) + cost) / this.#weight(to);
        if (allowed[to] === 1 && level < lowest && this.#level(to) < (1 - 2 * CLOSE) * this.#level(from)) {
          best = to;
          lowest = level;
        }
      }
      yield 3 * this.#open.length;
      if (best === NONE) continue;
      bulk[best] = (bulk[best] as number) + cost;
      bulk[from] = (bulk[from] as number) - cost;
      yield* this.#force(holding, best);
    }
  }

  *#force(from: Holding, to: number): Sliced<void> {
    const holding = this.#holding(from.group, to);
    this.#attempt?.forced.add(holding);
    this.#change(from, -1);
    this.#change(holding, 1);
    yield this.#takeWork();
  }

  /** Runs the forced moves and descends. Reverts all of that unless the levels are clearly better than `before`. */
  *#try(moves: Sliced<void>, before: readonly number[]): Sliced<boolean> {
    const changes: [Holding, number][] = [];
    this.#attempt = { forced: new Set(), changes };
    yield* moves;
    if (changes.length > 0) yield* this.#descend();
    this.#attempt = undefined;
    const reliefs = this.#rankLevels().map((level, rank) => 1 - level / (before[rank] as number));
    const first = reliefs.find((relief) => Math.abs(relief) > ROUNDING) ?? 0;
    if (first > 0 && (this.#tentative !== undefined || reliefs.some((relief) => relief > this.#precision))) return true;
    for (const [changed, count] of changes) this.#change(changed, -count);
    return false;
  }

  /** The smallest gain that justifies a forced move. If all shards cost 1, users can count them, so any gain does. */
  get #precision(): number {
    return this.#hasUnitCosts ? ROUNDING : CLOSE;
  }

  #rankLevels(): number[] {
    this.#work += 20 * this.#open.length;
    return this.#open.map((target) => this.#level(target)).sort((a, b) => b - a);
  }

  #holding(group: Group, target: number): Holding {
    const known = group.holdings.get(target);
    if (known !== undefined) return known;
    const holding = { group, target, count: 0, countBefore: 0 };
    group.holdings.set(target, holding);
    this.#holdings[target]?.push(holding);
    return holding;
  }

  #change(holding: Holding, count: number): void {
    const { group, target } = holding;
    const load = (this.loads[target] as number) + count * group.cost;
    holding.count += count;
    this.loads[target] = load;
    this.#levels[target] = load / this.#weight(target);
    this.#attempt?.changes.push([holding, count]);
    this.#tentative?.push([holding, count]);
  }

  #level(target: number): number {
    return this.#levels[target] as number;
  }

  #weight(target: number): number {
    return this.#weights[target] as number;
  }

  #takeWork(): number {
    const work = this.#work;
    this.#work = 0;
    this.#workLeft -= work;
    return WORK_FACTOR * work;
  }
}

/**
 * Chooses what to give up, for few moves. Among the shards that cost no more than `wanted`, it prefers those that are
 * moving anyway, then the most expensive, and then the group that the target has the largest part of.
 */
function isPreferred(a: Holding, b: Holding, wanted: number): boolean {
  const lead =
    Math.max(wanted, b.group.cost) - Math.max(wanted, a.group.cost) ||
    Number(a.count > a.countBefore) - Number(b.count > b.countBefore) ||
    a.group.cost - b.group.cost ||
    a.count / a.group.shards.length - b.count / b.group.shards.length;
  return lead > 0;
}
