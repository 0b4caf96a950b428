/**
 * Places each shard's standbys on nodes other than its owner, and in other zones if there are enough. The standbys for
 * one node's shards are spread over all other nodes, so that each of them gains only a little load if that node fails.
 * Existing standbys stay in place if possible.
 */
import { NO_STANDBY } from '../../model/shard-map.ts';
import type { Target } from './targets.ts';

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

export interface StandbyRequest {
  readonly replicas: number;
  readonly targets: readonly Target[];
  /** The target that owns each shard. */
  readonly ownerOf: Uint16Array;
  /** Returns a shard's current standbys, ordered by rank. */
  readonly standbysOf: (shard: number) => readonly number[];
  /** Returns a shard's previous owner, which still has the shard's state, or -1 if there is none. */
  readonly before: (shard: number) => number;
  readonly isForbidden: (shard: number, target: number) => boolean;
}

/** Places the standbys, and returns one array per rank, indexed by shard. */
export function placeStandbys(request: StandbyRequest): Uint16Array[] {
  if (request.replicas === 0) return [];
  const placement = new StandbyPlacement(request);
  placement.keepExisting();
  placement.fill();
  for (let pass = 0; pass < BALANCING_PASSES && placement.balance(); pass++);
  return placement.columns;
}

/** Returns the maximum number of copies of a shard per zone, which is one if there are enough zones. */
export function copiesPerZone(targets: readonly Target[], replicas: number): number {
  const zones = new Set<string>();
  let candidateCount = 0;
  for (const target of targets) {
    if (target.kind !== 'candidate') continue;
    zones.add(target.zone);
    candidateCount += 1;
  }
  return Math.ceil(Math.min(replicas + 1, Math.max(1, candidateCount)) / Math.max(1, zones.size));
}

class StandbyPlacement {
  readonly columns: Uint16Array[];
  readonly #request: StandbyRequest;
  readonly #perZone: number;
  readonly #loads: Float64Array;
  /** The number of standbys for each pair of owner and standby node, indexed by `owner * targets.length + standby`. */
  readonly #pairs: Uint32Array | undefined;

  constructor(request: StandbyRequest) {
    const { replicas, ownerOf, targets } = request;
    this.#request = request;
    this.columns = Array.from({ length: replicas }, () => new Uint16Array(ownerOf.length).fill(NO_STANDBY));
    this.#perZone = copiesPerZone(targets, replicas);
    this.#loads = new Float64Array(targets.length);
    // A very large cluster does not need this table, because each node is a standby for only a few of another node's
    // shards anyway.
    if (targets.length <= 512) this.#pairs = new Uint32Array(targets.length * targets.length);
  }

  keepExisting(): void {
    const { ownerOf, standbysOf, replicas } = this.#request;
    for (let shard = 0; shard < ownerOf.length; shard++) {
      let rank = 0;
      for (const target of standbysOf(shard)) {
        if (rank < replicas && this.#isAllowed(shard, target, rank)) this.#put(shard, rank++, target);
      }
    }
  }

  /** Fills the empty slots, one rank at a time. */
  fill(): void {
    for (let rank = 0; rank < this.columns.length; rank++) {
      const column = this.columns[rank] as Uint16Array;
      for (let shard = 0; shard < column.length; shard++) {
        if (column[shard] !== NO_STANDBY) continue;
        const target = this.#bestFor(shard, rank);
        if (target >= 0) this.#put(shard, rank, target);
      }
    }
  }

  /**
   * Moves standbys from heavily loaded nodes to lightly loaded ones. Returns false if no single move improves the
   * balance.
   */
  balance(): boolean {
    const { targets } = this.#request;
    let hasMoved = false;
    for (let rank = 0; rank < this.columns.length; rank++) {
      const column = this.columns[rank] as Uint16Array;
      for (let i = 0; i < column.length; i++) {
        // Visit the shards out of order, because adjacent shards often share an owner whose standbys must not all move
        // to one node.
        const shard = (i * STRIDE) % column.length;
        const target = column[shard] as number;
        if (target === NO_STANDBY || targets[target]?.kind !== 'candidate') continue;
        if (this.#level(target, 0) <= this.#lowest() + ROUNDING) continue;
        this.#take(shard, rank, target);
        const other = this.#bestFor(shard, rank);
        const isBetter = other >= 0 && this.#level(other, 1) < this.#level(target, 1) - ROUNDING;
        this.#put(shard, rank, isBetter ? other : target);
        hasMoved ||= isBetter;
      }
    }
    return hasMoved;
  }

  /** Returns the lowest level that any candidate would have with one more standby. */
  #lowest(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (let i = 0; i < this.#request.targets.length; i++) {
      if (this.#request.targets[i]?.kind === 'candidate') lowest = Math.min(lowest, this.#level(i, 1));
    }
    return lowest;
  }

  /**
   * Returns the target with the lowest level. Ties go to the previous owner, and then to the target with the fewest
   * standbys for the same owner.
   */
  #bestFor(shard: number, rank: number): number {
    const { targets, ownerOf, before } = this.#request;
    const owner = ownerOf[shard] as number;
    const former = before(shard);
    let best = -1;
    for (let target = 0; target < targets.length; target++) {
      if (!this.#isAllowed(shard, target, rank)) continue;
      if (best < 0 || this.#compare({ target, best, owner, former }) < 0) best = target;
    }
    return best;
  }

  #compare({ target, best, owner, former }: Record<'target' | 'best' | 'owner' | 'former', number>): number {
    const byLevel = this.#level(target, 1) - this.#level(best, 1);
    if (Math.abs(byLevel) > ROUNDING) return byLevel;
    if (target === former) return -1;
    if (best === former) return 1;
    return this.#pair(owner, target) - this.#pair(owner, best);
  }

  #isAllowed(shard: number, target: number, rank: number): boolean {
    const { targets, ownerOf, isForbidden } = this.#request;
    const owner = ownerOf[shard] as number;
    const targetInfo = targets[target];
    if (targetInfo === undefined || targetInfo.kind === 'leaving' || target === owner || isForbidden(shard, target))
      return false;
    // A silent node keeps its standby assignments until it is considered gone or is heard from again.
    if (targetInfo.kind === 'pinned')
      return this.#request.standbysOf(shard).includes(target) && !this.#has(shard, target, rank);
    let inZone = targets[owner]?.zone === targetInfo.zone ? 1 : 0;
    for (let other = 0; other < this.columns.length; other++) {
      const taken = this.columns[other]?.[shard] ?? NO_STANDBY;
      if (other === rank || taken === NO_STANDBY) continue;
      if (taken === target) return false;
      if (targets[taken]?.zone === targetInfo.zone) inZone += 1;
    }
    return inZone < this.#perZone;
  }

  #has(shard: number, target: number, rank: number): boolean {
    return this.columns.some((column, other) => other !== rank && column[shard] === target);
  }

  /** Returns a target's number of standbys plus `more`, divided by its weight. */
  #level(target: number, more: number): number {
    return ((this.#loads[target] as number) + more) / (this.#request.targets[target]?.weight || 1);
  }

  #pair(owner: number, target: number): number {
    return this.#pairs?.[owner * this.#request.targets.length + target] ?? 0;
  }

  #put(shard: number, rank: number, target: number): void {
    this.#count(shard, { target, by: 1 });
    (this.columns[rank] as Uint16Array)[shard] = target;
  }

  #take(shard: number, rank: number, target: number): void {
    this.#count(shard, { target, by: -1 });
    (this.columns[rank] as Uint16Array)[shard] = NO_STANDBY;
  }

  #count(shard: number, { target, by }: { readonly target: number; readonly by: number }): void {
    this.#loads[target] = (this.#loads[target] as number) + by;
    const at = (this.#request.ownerOf[shard] as number) * this.#request.targets.length + target;
    if (this.#pairs !== undefined) this.#pairs[at] = (this.#pairs[at] as number) + by;
  }
}
