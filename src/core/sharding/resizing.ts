/**
 * Changes the number of shards. During a resize, the map has two sets of shards, called the old and the new numbering.
 * Every shard in both sets has an owner and an epoch as usual (docs/internals/ownership.md section 10).
 *
 * ```
 * [a]   -> [a b]   started: nextShardCount is b
 * [a b] -> [b]     done:    shardCount is b, and nextShardCount is 0
 * [a b] -> [a]     aborted: shardCount is a, and nextShardCount is 0
 * ```
 */
import { endsResize, type ShardMap } from '../../model/shards/shard-map.ts';
import type { ShardSettings } from '../../model/shards/shard-settings.ts';
import { rebindsTasks } from '../../model/workloads/task-table.ts';

export type Numbering = Pick<ShardMap, 'shardCount' | 'nextShardCount'>;
type Layout = Numbering & Pick<ShardMap, 'taskTable'>;

/** Returns true if keys or tasks change their shards, so that every shard is released and gets a new epoch (O-40, O-44). */
export function restartsAllShards(before: Layout, after: Layout): boolean {
  return endsResize(before, after) || rebindsTasks(before.taskTable, after.taskTable);
}

/**
 * Returns the next map's numbering, given the current map's numbering and the settings. It advances one step at a time.
 */
export function numberingAfter({ shardCount, nextShardCount }: Numbering, settings: ShardSettings): Numbering {
  if (nextShardCount === undefined) {
    const isStarted = settings.nextShardCount !== 0 && settings.nextShardCount !== shardCount;
    return isStarted ? { shardCount, nextShardCount: settings.nextShardCount } : { shardCount };
  }
  if (settings.nextShardCount === nextShardCount) return { shardCount, nextShardCount };
  return { shardCount: settings.shardCount === nextShardCount ? nextShardCount : shardCount };
}
