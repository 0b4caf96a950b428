/** The public function that computes a key's shard from a shard map. */
import { type Check, fields } from '../base/arguments.ts';
import type { ShardId } from '../model/ids.ts';
import type { KeyLayout, ShardKey, ShardNumbering } from '../model/shards/shard-hash.ts';
import { checkedShardOf } from './shared-checks.ts';

const anyObject: Check = fields({});

/**
 * Returns a key's shard in the cluster that `layout` describes. Pass a shard map as it is: `node.view().shardMap`,
 * `reader.shardMap`, or the `map` of `client.shardMap()` or of a `shardMapChanged` event. Without a cluster, pass its
 * settings, such as `{ shardCount: 10_000, shardHash: 'murmur3' }`. The `shardOf` method of a node, a router or a reader
 * does the same with its current map.
 * @throws {NoShardMapError} if `layout` is undefined or null, as a shard map is until the cluster has one.
 * @throws {ShardKeyError} if the key or the number of shards is invalid, or the hash is missing or unknown.
 */
export function shardOfKey(layout: KeyLayout | null | undefined, key: ShardKey, of?: ShardNumbering): ShardId {
  if (layout !== undefined && layout !== null) anyObject(layout, 'layout');
  return checkedShardOf(layout ?? undefined, key, of, () => 'there is no shard map yet, so wait for ready()');
}
