/** The shard map, which assigns an owner to each shard. Once published, it is immutable, including its typed arrays. */
import type { Boot, LogIndex, NodeId, ShardId } from '../ids.ts';
import type { TaskTable } from '../workloads/task-table.ts';
import type { ShardHash } from './shard-hash.ts';

export const DEFAULT_SHARD_COUNT = 10_000;

/** Identifies a process by its node ID and boot ID. A restarted process counts as a different owner. */
export interface OwnerPair {
  readonly node: NodeId;
  readonly boot: Boot;
}

/** A shard owner. */
export interface Owner extends OwnerPair {
  /** The clusterfunk-compatible worker ID, from 2 to 16383. IDs are assigned in ascending order. */
  readonly workerId: number;
}

/** The value in a standby column that indicates that the shard has no standby. */
export const NO_STANDBY = 0xffff;

export interface ShardMap {
  /** The log index of the `ShardPropose` entry that proposed this map. */
  readonly version: LogIndex;
  /** The epoch that this map's commit assigned, or 0 while it is only proposed. It rises with every map. */
  readonly committedAt: LogIndex;
  readonly shardCount: number;
  /**
   * The new number of shards during a resize, and absent otherwise. The new shards also have owners. In every per-shard
   * array, they come after the `shardCount` shards in the old numbering.
   */
  readonly nextShardCount?: number;
  /** The cluster's hash. Every map that a node or a client returns has it. */
  readonly shardHash?: ShardHash;
  /** The distinct owners, sorted by node ID. */
  readonly owners: readonly Owner[];
  /** For each shard, an index into `owners`. The length is `shardCount` plus `nextShardCount`. */
  readonly ownerOf: Uint16Array;
  /**
   * The fencing token for each shard, which is the `committedAt` of the map that assigned the shard to its owner. The
   * array has the same length as `ownerOf`.
   */
  readonly epochs: Float64Array;
  /**
   * One column for each standby rank. For each shard, a column holds an index into `owners`, or {@link NO_STANDBY}. A
   * standby does not serve the shard, but is the first choice as its next owner. The field is absent if no standbys are
   * configured.
   */
  readonly standbys?: readonly Uint16Array[];
  /** The shards that carry the tasks of each set. Only a node's own map has it. */
  readonly taskTable?: TaskTable;
}

/**
 * Returns a shard's standbys in order of rank, or an empty list if the shard does not exist. `slot` is the shard's
 * index in the map's columns.
 */
export function standbysOf(map: Pick<ShardMap, 'owners' | 'standbys'>, slot: number): Owner[] {
  const owners: Owner[] = [];
  for (const column of map.standbys ?? []) {
    const owner = map.owners[column[slot] ?? NO_STANDBY];
    if (owner !== undefined) owners.push(owner);
  }
  return owners;
}

type OwnedShards = Pick<ShardMap, 'ownerOf'> & { readonly owners: readonly { readonly node: string }[] };

const SHARD_COUNTS: WeakMap<OwnedShards, readonly number[]> = new WeakMap();

/** Returns the number of shards per owner, in the order of the owners. During a resize, it counts both numberings. */
export function shardCounts(map: OwnedShards): readonly number[] {
  const known = SHARD_COUNTS.get(map);
  if (known !== undefined) return known;
  const counts = new Array<number>(map.owners.length).fill(0);
  for (const owner of map.ownerOf) counts[owner] = (counts[owner] ?? 0) + 1;
  SHARD_COUNTS.set(map, counts);
  return counts;
}

/** Returns each owner's node with its {@link shardCounts}. */
export function shardsByNode(map: OwnedShards | undefined): [node: string, shards: number][] {
  return map?.owners.map(({ node }, at) => [node, shardCounts(map)[at] ?? 0]) ?? [];
}

/** Returns the length of a map's columns. During a resize, it covers both numberings. */
export function slotCount(map: Pick<ShardMap, 'shardCount' | 'nextShardCount'>): number {
  return map.shardCount + (map.nextShardCount ?? 0);
}

/**
 * Returns a shard's index in the map's columns, or undefined if there is no such shard. During a resize, `shardCount`
 * selects the numbering, and defaults to the old one.
 */
export function slotOf(
  map: Pick<ShardMap, 'shardCount' | 'nextShardCount'>,
  shard: number,
  shardCount: number = map.shardCount,
): number | undefined {
  if (!Number.isInteger(shard) || shard < 0 || shard >= shardCount) return undefined;
  if (shardCount === map.shardCount) return shard;
  return shardCount === map.nextShardCount ? map.shardCount + shard : undefined;
}

/** The previous owner of a shard, and its fencing token. */
export interface FormerOwner extends OwnerPair {
  readonly epoch: LogIndex;
}

/**
 * The reason why a release was canceled:
 *
 * - `resumed`: A newer proposal leaves the shards on this node.
 * - `superseded`: A newer proposal moves a different set of shards, and another release follows.
 * - `lost`: The shards already have another owner.
 */
export type ReleaseEnd = 'resumed' | 'superseded' | 'lost';

/** The application state for a shard, which is handed over from one owner to the next. */
export interface ShardState {
  readonly shard: ShardId;
  readonly bytes: Uint8Array;
}

/** The maximum size of one shard's state. */
export const SHARD_STATE_BYTES_MAX: number = 1024 * 1024;
/** The maximum total size of the shard states in one release. */
export const HANDED_OVER_BYTES_MAX: number = 16 * 1024 * 1024;

/**
 * Identifies the set of shards and epochs that a node may serve. A new object is created whenever that set may have
 * changed.
 */
export interface ServingEdition {
  readonly shardCount: number;
}

/** Confirms that this node was serving the shard at the time of the call. */
export interface Ownership {
  readonly shard: ShardId;
  /** The fencing token. Within one cluster ID, it increases every time the shard changes owner. */
  readonly epoch: LogIndex;
  /**
   * Aborted with an `OwnershipEndedError` when this node must no longer work on the shard: as soon as its lease
   * expires or it stops, and at the end of a graceful release, after `onRelease` has resolved. If the node serves the
   * shard again later, `owns` returns a new ownership with a new signal. This property is not enumerable.
   */
  readonly signal: AbortSignal;
  /**
   * Delays a graceful release of the shard until the returned function is called. Call it in the same event loop turn
   * as `owns`. Shortly before `releaseTimeout` runs out, the signal is aborted and the shard moves anyway. A hold does
   * not extend the lease. This property is not enumerable.
   */
  hold(): () => void;
}

/** A hold that has delayed a release for this long, or for half of `releaseTimeout`, causes a warning. */
export const SLOW_HOLD_MS = 5_000;

/** Returns how long a release that has `leftMs` waits for holds. The margin lets the node keep its lease. */
export function holdTimeMs(leftMs: number): number {
  return leftMs - Math.min(0.1 * leftMs, 500);
}

/**
 * A run of `count` shards that two maps have in common. It starts at slot `before` in one map and at slot `after` in
 * the other.
 */
export interface SharedShards {
  readonly count: number;
  readonly before: number;
  readonly after: number;
}

/** The sets of shards in a map. A *slot* is an index into the map's columns, in which the new set follows the old. */
export type ShardLayout = Pick<ShardMap, 'shardCount' | 'nextShardCount'>;

export function layoutOf({ shardCount, nextShardCount }: ShardLayout): ShardLayout {
  return nextShardCount === undefined ? { shardCount } : { shardCount, nextShardCount };
}

/** Returns true if `after` lacks a set of shards that `before` has. */
export function endsResize(before: ShardLayout, after: ShardLayout): boolean {
  if (before.shardCount === 0) return false;
  return (
    before.shardCount !== after.shardCount || (before.nextShardCount ?? after.nextShardCount) !== after.nextShardCount
  );
}

/** Returns the shard numberings that two maps have in common. Their numberings differ only during a resize. */
export function sharedShards(before: ShardLayout, after: ShardLayout): SharedShards[] {
  const shared: SharedShards[] = [];
  for (const [count, at] of numberings(before)) {
    for (const [other, place] of numberings(after))
      if (count === other) shared.push({ count, before: at, after: place });
  }
  return shared;
}

function numberings({ shardCount, nextShardCount }: ShardLayout): [count: number, place: number][] {
  return nextShardCount === undefined
    ? [[shardCount, 0]]
    : [
        [shardCount, 0],
        [nextShardCount, shardCount],
      ];
}
