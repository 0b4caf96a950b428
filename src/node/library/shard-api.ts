/** Lets applications read the active shard map. */
import { checkShard } from '../../api/shared-checks.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import { ShardKeyError, shardOfBytes, shardOfInteger, shardOfString } from '../../model/shard-functions.ts';
import { type Ownership, type ShardMap, slotOf, standbysOf } from '../../model/shard-map.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Ownerships } from '../ownerships.ts';

export interface ShardNumbering {
  /**
   * Selects a shard numbering by its shard count. During a resize, there are two numberings, and the shards in both
   * have owners. Default: the old numbering, until the resize is complete.
   */
  readonly shardCount?: number;
}

export interface ShardReadings {
  /**
   * Returns the node that owns `shard` according to the active map, or undefined if there is no map or no such shard.
   */
  ownerOf(shard: number, of?: ShardNumbering): NodeId | undefined;
  /**
   * Returns the standbys of `shard` in order of succession. The shard's owner is responsible for sending them the data
   * that they need.
   */
  standbysOf(shard: number, of?: ShardNumbering): NodeId[];
  /** Works like `FunkNode.owns`. */
  owns(shard: number, of?: ShardNumbering): Ownership | undefined;
  /** The number of shards in the default numbering, or 0 if there is no map yet. */
  readonly count: number;
  /** The new number of shards during a resize, and undefined otherwise. */
  readonly nextCount: number | undefined;
}

/** A key that a hash function maps to a shard. It can be a string, bytes or an integer. */
export type ShardKey = string | Uint8Array | number | bigint;

/** Creates the shard API for a node. `getHandle` returns undefined until the node has started. */
export function shardReadings(
  getHandle: () => NodeHandle | undefined,
  getOwnerships: () => Ownerships | undefined,
): ShardReadings {
  const getMap = (): ShardMap | undefined => getHandle()?.view().shardMap;
  return {
    ownerOf: (shard, of) => {
      checkShard(shard, of);
      const map = getMap();
      const slot = map === undefined ? undefined : slotOf(map, shard, of?.shardCount);
      return slot === undefined ? undefined : map?.owners[map.ownerOf[slot] ?? -1]?.node;
    },
    standbysOf: (shard, of) => {
      checkShard(shard, of);
      const map = getMap();
      const slot = map === undefined ? undefined : slotOf(map, shard, of?.shardCount);
      return map === undefined || slot === undefined ? [] : standbysOf(map, slot).map(({ node }) => node);
    },
    owns: (shard, of) => checkOwnership(getHandle(), getOwnerships(), shard, of),
    get count() {
      return getMap()?.shardCount ?? 0;
    },
    get nextCount() {
      return getMap()?.nextShardCount;
    },
  };
}

/** Returns a key's owner, using the default hash functions, which match clusterfunk's. */
export function ownerOfKey(map: ShardMap | undefined, key: ShardKey): NodeId | undefined {
  // Validate the key even if there is no map, so that an invalid key fails from the first call.
  const shard = shardOfKey(key, map?.shardCount ?? 1);
  return map?.owners[map.ownerOf[shard] ?? -1]?.node;
}

function shardOfKey(key: ShardKey, shardCount: number): ShardId {
  if (typeof key === 'string') return shardOfString(key, shardCount);
  if (typeof key === 'number' || typeof key === 'bigint') return shardOfInteger(key, shardCount);
  if (key instanceof Uint8Array) return shardOfBytes(key, shardCount);
  throw new ShardKeyError(`the key must be text, bytes or an integer, not ${key === null ? 'null' : typeof key}`);
}

/** Checks whether the node is currently serving a shard in the given numbering. */
export function checkOwnership(
  handle: NodeHandle | undefined,
  ownerships: Ownerships | undefined,
  shard: number,
  of?: ShardNumbering,
): Ownership | undefined {
  checkShard(shard, of);
  if (handle === undefined) return undefined;
  if (of?.shardCount === undefined) return handle.owns(shard as ShardId);
  const before = handle.view().shardMap;
  const slot = before === undefined ? undefined : slotOf(before, shard, of.shardCount);
  if (slot === undefined) return undefined;
  const ownership = handle.owns(slot as ShardId);
  if (ownership === undefined) return undefined;
  // A node in another thread may have changed the numbering in the meantime, in which case the result is for a
  // different shard.
  const after = handle.view().shardMap;
  const isSame = after?.shardCount === before?.shardCount && after?.nextShardCount === before?.nextShardCount;
  if (!isSame) return undefined;
  return slot === shard ? ownership : ownerships?.ofNext(shard as ShardId, ownership.epoch);
}
