/** Lets applications read the active shard map. */
import { checkedShardOf, checkShard } from '../../api/shared-checks.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import {
  checkShardKey,
  type ShardHash,
  shardIn,
  type ShardKey,
  type ShardNumbering,
} from '../../model/shards/shard-hash.ts';
import { type Ownership, type ShardMap, slotOf, standbysOf } from '../../model/shards/shard-map.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Ownerships } from '../ownership/ownerships.ts';
import { NO_MAP_YET, yieldedText } from '../../model/text/no-map-text.ts';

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
  /** The cluster's hash, or undefined if there is no map yet. */
  readonly hash: ShardHash | undefined;
}

/** Creates the shard API for a node. `getHandle` returns undefined until the node has started. */
export function shardReadings(
  getHandle: () => NodeHandle | undefined,
  getOwnerships: () => Ownerships | undefined,
): ShardReadings {
  const getMap = (): ShardMap | undefined => getHandle()?.placement.shardMap;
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
      return getHandle()?.keyLayout?.shardCount ?? 0;
    },
    get hash() {
      return getMap()?.shardHash;
    },
    get nextCount() {
      return getMap()?.nextShardCount;
    },
  };
}

/** Returns a key's owner, using the cluster's hash. */
export function ownerOfKey(map: ShardMap | undefined, key: ShardKey): NodeId | undefined {
  if (map !== undefined) return map.owners[map.ownerOf[shardIn(map, key)] ?? -1]?.node;
  checkShardKey(key);
  return undefined;
}

/** Returns a key's shard. `handle` is undefined until the node has started. */
export function shardOnNode(handle: NodeHandle | undefined, key: ShardKey, of: ShardNumbering | undefined): ShardId {
  return checkedShardOf(handle?.keyLayout, key, of, () => {
    const view = handle?.view();
    if (view?.kind === 'non-member') return 'a non-member does not track the shard map, so use openReader().shardOf()';
    return (view && yieldedText(view)) ?? `${NO_MAP_YET}, so wait for ready()`;
  });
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
  if (of?.shardCount === undefined) return ownerships?.isInNextSet(shard) ? undefined : handle.owns(shard as ShardId);
  if (of.shardCount === handle.keyLayout?.shardCount)
    return shard < of.shardCount ? handle.owns(shard as ShardId) : undefined;
  const before = handle.placement.shardMap;
  const slot = before === undefined ? undefined : slotOf(before, shard, of.shardCount);
  if (slot === undefined) return undefined;
  const ownership = handle.owns(slot as ShardId);
  if (ownership === undefined) return undefined;
  // A node in another thread may have changed the numbering in the meantime, in which case the result is for a
  // different shard.
  const after = handle.placement.shardMap;
  const isSame = after?.shardCount === before?.shardCount && after?.nextShardCount === before?.nextShardCount;
  if (!isSame) return undefined;
  return slot === shard ? ownership : ownerships?.ofNext(shard as ShardId, ownership.epoch);
}
