/** Reading the active shard map, for applications. */
import { checkShard } from '../../api/shared-checks.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import { ShardKeyError, shardOfBytes, shardOfInteger, shardOfString } from '../../model/shard-functions.ts';
import { type Ownership, type ShardMap, slotOf, standbysOf } from '../../model/shard-map.ts';
import type { NodeHandle } from '../../api/node-handle.ts';

export interface ShardNumbering {
  /**
   * Selects a numbering by its number of shards. While the number of shards is being changed there are two numberings,
   * and the shards of both have owners. Default: the older numbering, until the change is done.
   */
  readonly shardCount?: number;
}

export interface ShardReadings {
  /** The node that owns `shard` by the active map; undefined when there is no map or no such shard. */
  ownerOf(shard: number, of?: ShardNumbering): NodeId | undefined;
  /** The standbys of `shard` in the order of succession. Its owner sends them what they need. */
  standbysOf(shard: number, of?: ShardNumbering): NodeId[];
  /** As `FunkNode.owns`. */
  owns(shard: number, of?: ShardNumbering): Ownership | undefined;
  /** The number of shards in the default numbering; 0 before the first map. */
  readonly count: number;
  /** The new number of shards while it changes; else undefined. */
  readonly nextCount: number | undefined;
}

/** Text, bytes or an integer; a hash function makes a shard of it. */
export type ShardKey = string | Uint8Array | number | bigint;

/** `handleOf`: undefined before the node has started. */
export function shardReadings(handleOf: () => NodeHandle | undefined): ShardReadings {
  const mapOf = (): ShardMap | undefined => handleOf()?.view().shardMap;
  return {
    ownerOf: (shard, of) => {
      checkShard(shard, of);
      const map = mapOf();
      const slot = map === undefined ? undefined : slotOf(map, shard, of?.shardCount);
      return slot === undefined ? undefined : map?.owners[map.ownerOf[slot] ?? -1]?.node;
    },
    standbysOf: (shard, of) => {
      checkShard(shard, of);
      const map = mapOf();
      const slot = map === undefined ? undefined : slotOf(map, shard, of?.shardCount);
      return map === undefined || slot === undefined ? [] : standbysOf(map, slot).map(({ node }) => node);
    },
    owns: (shard, of) => ownsOf(handleOf(), shard, of),
    get count() {
      return mapOf()?.shardCount ?? 0;
    },
    get nextCount() {
      return mapOf()?.nextShardCount;
    },
  };
}

/** By the default hash functions, which are those of clusterfunk. */
export function ownerOfKey(map: ShardMap | undefined, key: ShardKey): NodeId | undefined {
  // The key is checked without a map, too: a wrong one is an error from the first call on.
  const shard = shardOfKey(key, map?.shardCount ?? 1);
  return map?.owners[map.ownerOf[shard] ?? -1]?.node;
}

function shardOfKey(key: ShardKey, shardCount: number): ShardId {
  if (typeof key === 'string') return shardOfString(key, shardCount);
  if (typeof key === 'number' || typeof key === 'bigint') return shardOfInteger(key, shardCount);
  if (key instanceof Uint8Array) return shardOfBytes(key, shardCount);
  throw new ShardKeyError(`the key must be text, bytes or an integer, not ${key === null ? 'null' : typeof key}`);
}

/** Whether the node serves a shard of a numbering at this instant. */
export function ownsOf(handle: NodeHandle | undefined, shard: number, of?: ShardNumbering): Ownership | undefined {
  checkShard(shard, of);
  if (handle === undefined) return undefined;
  if (of?.shardCount === undefined) return handle.owns(shard as ShardId);
  const before = handle.view().shardMap;
  const slot = before === undefined ? undefined : slotOf(before, shard, of.shardCount);
  if (slot === undefined) return undefined;
  const ownership = handle.owns(slot as ShardId);
  if (ownership === undefined) return undefined;
  // A node in another thread may have changed the numbering in between: then this is the answer for another shard.
  const after = handle.view().shardMap;
  const isSame = after?.shardCount === before?.shardCount && after?.nextShardCount === before?.nextShardCount;
  return isSame ? { ...ownership, shard: shard as ShardId } : undefined;
}
