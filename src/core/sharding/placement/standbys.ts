/**
 * Places each shard's standbys on nodes other than its owner, and in other zones if there are enough. The standbys for
 * one node's shards are spread over all other nodes, so that each of them gains only a little load if that node fails.
 * Existing standbys stay in place if possible.
 */
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';
import type { AvoidTable } from './avoid-table.ts';
import { forEachIndex, type Sliced } from './slices.ts';
import type { Target } from './targets.ts';
import { type Exclusions, NO_TARGET, Tournament } from './tournament.ts';

/**
 * The maximum number of balancing passes, which move standbys from heavily loaded nodes to lightly loaded ones. A few
 * passes are enough.
 */
const BALANCING_PASSES = 8;
/**
 * A prime that is much larger than any shard count (from Knuth's multiplicative hash), so its multiples visit each
 * shard exactly once.
 */
const STRIDE = 2_654_435_761;
/**
 * A node's level is its number of standbys divided by its weight. Differences in level below this value are rounding
 * errors.
 */
const ROUNDING = 1e-9;
/** The work of examining the copies of one shard (slices.ts). */
const SLOT_WORK = 20;
/** About how often a balancing pass over one rank changes between the segments of the avoid rules. */
const SEGMENT_TURNS = 256;

export interface StandbyRequest {
  readonly replicas: number;
  readonly targets: readonly Target[];
  /** The target that owns each shard. */
  readonly ownerOf: Uint16Array;
  /** For each rank and shard, the target index of the current standby, or `NO_STANDBY`. */
  readonly standbys: readonly Uint16Array[];
  /** Each shard's previous owner, which still has the shard's state, or `NO_STANDBY` if there is none. */
  readonly before: Uint16Array;
  readonly avoided: AvoidTable;
}

/** Places the standbys, and returns one array per rank, indexed by shard. */
export function* placeStandbys(request: StandbyRequest): Sliced<Uint16Array[]> {
  const placement = new StandbyPlacement(request);
  yield* placement.keepExisting();
  yield* placement.fill();
  for (let pass = 0; pass < BALANCING_PASSES && (yield* placement.balance()); pass++);
  return placement.columns;
}

class StandbyPlacement {
  readonly columns: Uint16Array[];
  readonly #request: StandbyRequest;
  readonly #isStaying: readonly boolean[];
  readonly #stayingCount: number;
  /** For each segment of the avoid rules, the zones that may have standbys. */
  readonly #zonesIn: (ReadonlySet<number> | undefined)[] = [];
  readonly #zoneOf: Int32Array;
  readonly #isOpen: readonly boolean[];
  readonly #weights: Float64Array;
  readonly #loads: Float64Array;
  /** The level that each target would have with one more standby. */
  readonly #nextLevels: Float64Array;
  /** The number of standbys for each pair of owner and standby node, indexed by `owner * targets.length + standby`. */
  readonly #pairs: Uint32Array | undefined;
  /** The candidates that may be standbys for the shards in `#segment`. */
  readonly #allowed: Tournament;
  #segment = -1;
  /** The targets and zones that cannot take another copy of the shard at hand. */
  readonly #excluded: Exclusions;
  /** The number of copies in each zone, which is valid only for the zones of the shard at hand. */
  readonly #copies: Uint8Array;

  constructor(request: StandbyRequest) {
    const { replicas, ownerOf, targets } = request;
    const zones = new Map(targets.map(({ zone }, i) => [zone, i]));
    this.#request = request;
    this.columns = Array.from({ length: replicas }, () => new Uint16Array(ownerOf.length).fill(NO_STANDBY));
    this.#zoneOf = Int32Array.from(targets, ({ zone }) => zones.get(zone) as number);
    this.#isOpen = targets.map(({ kind }) => kind === 'candidate');
    this.#isStaying = targets.map(({ kind }) => kind !== 'leaving');
    this.#stayingCount = this.#isStaying.filter(Boolean).length;
    this.#weights = Float64Array.from(targets, ({ weight }) => weight || 1);
    this.#loads = new Float64Array(targets.length);
    this.#nextLevels = this.#weights.map((weight) => 1 / weight);
    this.#allowed = new Tournament(this.#nextLevels, this.#zoneOf);
    this.#excluded = { mark: 0, targets: new Int32Array(targets.length), zones: new Int32Array(targets.length) };
    this.#copies = new Uint8Array(targets.length);
    // A very large cluster does not need this table, because each node is a standby for only a few of another node's
    // shards anyway.
    if (targets.length <= 512) this.#pairs = new Uint32Array(targets.length * targets.length);
  }

  keepExisting(): Sliced<void> {
    const { ownerOf, standbys, replicas } = this.#request;
    return forEachIndex(standbys.length === 0 ? 0 : ownerOf.length, (shard) => {
      let rank = 0;
      for (const column of standbys) {
        const target = column[shard] as number;
        if (rank < replicas && target !== NO_STANDBY && this.#mayKeep(shard, target)) this.#put(shard, rank++, target);
      }
      return this.#takeWork();
    });
  }

  /** Fills the empty slots, one rank at a time. */
  *fill(): Sliced<void> {
    for (const [rank, column] of this.columns.entries()) {
      yield* forEachIndex(column.length, (shard) => {
        if (column[shard] !== NO_STANDBY) return 1;
        const target = this.#bestFor(shard, rank, Number.POSITIVE_INFINITY);
        if (target !== NO_TARGET) this.#put(shard, rank, target);
        return this.#takeWork();
      });
    }
  }

  /**
   * Moves standbys from heavily loaded nodes to lightly loaded ones. Returns false if no single move improves the
   * balance. A leaving owner's shards keep their standbys, because the plan is to promote those (PL-5).
   */
  *balance(): Sliced<boolean> {
    const { avoided, targets, ownerOf } = this.#request;
    const order = visitingOrder(avoided.starts);
    yield 2 * order.length;
    let hasMoved = false;
    for (const [rank, column] of this.columns.entries()) {
      yield* forEachIndex(order.length, (i) => {
        const shard = order[i] as number;
        const target = column[shard] as number;
        if (target === NO_STANDBY || this.#isOpen[target] !== true) return 2;
        if ((targets[ownerOf[shard] as number] as Target).kind === 'leaving') return 2;
        const level = (this.#loads[target] as number) / (this.#weights[target] as number);
        const other = this.#bestFor(shard, rank, level - ROUNDING);
        if (other !== NO_TARGET) {
          this.#count(shard, target, -1);
          this.#put(shard, rank, other);
          hasMoved = true;
        }
        return this.#takeWork();
      });
    }
    return hasMoved;
  }

  #takeWork(): number {
    const { work } = this.#allowed;
    this.#allowed.work = 0;
    return work + 5;
  }

  /**
   * Returns the allowed target with the lowest level, if that is below `bound`. Ties go to the previous owner, and then
   * to the target with the fewest standbys for the same owner.
   */
  #bestFor(shard: number, rank: number, bound: number): number {
    const { before, avoided } = this.#request;
    const segment = avoided.segmentOf(shard);
    if (segment !== this.#segment) {
      this.#segment = segment;
      this.#allowed.fill((target) => this.#isOpen[target] === true && !avoided.isForbiddenIn(segment, target));
    }
    const lowest = this.#allowed.winner;
    if (lowest === NO_TARGET || (this.#nextLevels[lowest] as number) >= bound) return NO_TARGET;
    this.#exclude(shard, rank);
    const best = this.#allowed.search(this.#excluded, bound);
    if (best === NO_TARGET) return best;
    const tied = (this.#nextLevels[best] as number) + ROUNDING;
    const former = before[shard] as number;
    if (former !== NO_STANDBY && (this.#nextLevels[former] as number) <= tied && this.#isAllowed(former)) return former;
    return this.#leastPaired(shard, best, tied);
  }

  /** Among the allowed targets with a level up to `tied`, returns the first with the fewest of the owner's shards. */
  #leastPaired(shard: number, best: number, tied: number): number {
    const pairs = this.#pairs;
    if (pairs === undefined) return best;
    const levels = this.#nextLevels;
    const row = (this.#request.ownerOf[shard] as number) * levels.length;
    let least = best;
    let fewest = (pairs[row + best] as number) + 1;
    let target = 0;
    for (; target < levels.length && fewest > 0; target++) {
      if ((levels[target] as number) > tied || (pairs[row + target] as number) >= fewest) continue;
      if (!this.#isAllowed(target)) continue;
      least = target;
      fewest = pairs[row + target] as number;
    }
    this.#allowed.work += target;
    return least;
  }

  /** Returns true if the target may take the copy for which `#bestFor` is searching. */
  #isAllowed(target: number): boolean {
    const { mark, targets, zones } = this.#excluded;
    if (targets[target] === mark || zones[this.#zoneOf[target] as number] === mark) return false;
    return this.#isOpen[target] === true && !this.#request.avoided.isForbiddenIn(this.#segment, target);
  }

  #mayKeep(shard: number, target: number): boolean {
    const { targets, avoided } = this.#request;
    const { kind } = targets[target] as Target;
    if (kind === 'leaving' || avoided.isForbidden(shard, target)) return false;
    this.#exclude(shard, -1);
    const excluded = this.#excluded;
    if (excluded.targets[target] === excluded.mark) return false;
    // A silent node keeps its standby assignments until it is considered gone or is heard from again.
    return kind === 'frozen' || excluded.zones[this.#zoneOf[target] as number] !== excluded.mark;
  }

  /** Marks the targets that have a copy of the shard, apart from the standby at `rank`, and the zones that are full. */
  #exclude(shard: number, rank: number): void {
    const { columns } = this;
    const excluded = this.#excluded;
    const owner = this.#request.ownerOf[shard] as number;
    excluded.mark += 1;
    this.#copies[this.#zoneOf[owner] as number] = 0;
    for (let other = 0; other < columns.length; other++) {
      const taken = (columns[other] as Uint16Array)[shard] as number;
      if (taken !== NO_STANDBY) this.#copies[this.#zoneOf[taken] as number] = 0;
    }
    const perZone = this.#copiesPerZone(shard, owner);
    this.#addCopy(owner, perZone);
    for (let other = 0; other < columns.length; other++) {
      const taken = (columns[other] as Uint16Array)[shard] as number;
      if (taken !== NO_STANDBY && other !== rank) this.#addCopy(taken, perZone);
    }
    this.#allowed.work += SLOT_WORK;
  }

  /**
   * Returns the most copies of the shard that a zone may have, which is one if the rules leave enough zones. Silent
   * nodes and their zones still count, because another limit would drop or move the standbys on live nodes.
   */
  #copiesPerZone(shard: number, owner: number): number {
    const { avoided, replicas } = this.#request;
    const segment = avoided.segmentOf(shard);
    const zones = this.#zonesIn[segment] ?? this.#listZones(segment);
    const standbys = Math.min(replicas, this.#stayingCount - Number(this.#isStaying[owner]));
    // An owner in any other zone leaves these zones to the standbys.
    const copies = standbys + Number(zones.has(this.#zoneOf[owner] as number));
    return Math.ceil(copies / Math.max(1, zones.size));
  }

  #listZones(segment: number): ReadonlySet<number> {
    const zones = new Set<number>();
    for (let target = 0; target < this.#zoneOf.length; target++) {
      if (this.#isStaying[target] === true && !this.#request.avoided.isForbiddenIn(segment, target))
        zones.add(this.#zoneOf[target] as number);
    }
    this.#zonesIn[segment] = zones;
    this.#allowed.work += 3 * this.#zoneOf.length;
    return zones;
  }

  #addCopy(target: number, perZone: number): void {
    const excluded = this.#excluded;
    const zone = this.#zoneOf[target] as number;
    const copies = (this.#copies[zone] as number) + 1;
    this.#copies[zone] = copies;
    excluded.targets[target] = excluded.mark;
    if (copies >= perZone) excluded.zones[zone] = excluded.mark;
  }

  #put(shard: number, rank: number, target: number): void {
    this.#count(shard, target, 1);
    (this.columns[rank] as Uint16Array)[shard] = target;
  }

  #count(shard: number, target: number, by: number): void {
    const load = (this.#loads[target] as number) + by;
    this.#loads[target] = load;
    this.#nextLevels[target] = (load + 1) / (this.#weights[target] as number);
    if (this.#segment >= 0) this.#allowed.onKeyChanged(target);
    const at = (this.#request.ownerOf[shard] as number) * this.#loads.length + target;
    if (this.#pairs !== undefined) this.#pairs[at] = (this.#pairs[at] as number) + by;
  }
}

/**
 * Returns all shards out of order, because adjacent shards often share an owner whose standbys must not all move to one
 * node. It takes turns between the segments that begin at `starts`, but not too often, because each turn rebuilds the
 * tournament.
 */
function visitingOrder(starts: readonly number[]): Uint16Array {
  const order = new Uint16Array(starts.at(-1) as number);
  const segments = starts.length - 1;
  const rounds = Math.ceil(SEGMENT_TURNS / segments);
  let next = 0;
  for (let round = 0; round < rounds; round++) {
    for (let segment = 0; segment < segments; segment++) {
      const start = starts[segment] as number;
      const length = (starts[segment + 1] as number) - start;
      const step = STRIDE % length;
      const first = Math.floor((round * length) / rounds);
      let offset = (first * step) % length;
      for (let left = Math.floor(((round + 1) * length) / rounds) - first; left > 0; left--) {
        order[next++] = start + offset;
        offset += offset + step < length ? step : step - length;
      }
    }
  }
  return order;
}
