/**
 * The task table, which is part of the shard map. It binds each task to an ordinary shard, its *carrier*, whose owner
 * runs the task under that shard's lease and epoch (ownership.md section 13).
 */
import type { ShardId } from '../ids.ts';
import { murmur3Shard } from '../shards/shard-functions.ts';
import { type KeyLayout, shardIn } from '../shards/shard-hash.ts';
import { type TaskSetInfo, taskSetId } from './task-sets.ts';

/** Takes the next `carriers` shards for a set, downward from the last shard. A numbered set can have several. */
export interface TaskRange {
  /** See {@link taskSetId}. */
  readonly set: string;
  /** It is 0 for a colocated set, whose tasks run on the shards of their keys. */
  readonly carriers: number;
}

export type TaskTable = readonly TaskRange[];

/** The part of a shard map that determines a task's shard. */
export interface TaskLayout extends KeyLayout {
  readonly taskTable?: TaskTable | undefined;
}

/** Numbers from here on share the carriers of the lower ones, so that one set cannot use up all shards. */
export const CARRIERS_MAX = 1_024;
export const TASK_RANGES_MAX = 1_024;

/** Returns a set's carriers in order. If the table has more carriers than there are shards, it starts over. */
export function carriersOf(table: TaskTable, set: string, shardCount: number): ShardId[] {
  const shards: ShardId[] = [];
  let position = 0;
  for (const range of table) {
    for (let i = 0; range.set === set && i < range.carriers; i++)
      shards.push((shardCount - 1 - ((position + i) % shardCount)) as ShardId);
    position += range.carriers;
  }
  return shards;
}

/** Returns true if a set's tasks run on the shards of their keys, as all do until the cluster has a table. */
export function isColocated(table: TaskTable | undefined, set: string): boolean {
  return table?.some((range) => range.set === set && range.carriers === 0) ?? true;
}

/** Returns a function that gives the shard of each task of a set, or undefined while the table does not cover it. */
export function taskLocator(layout: TaskLayout, info: TaskSetInfo): (key: number | string) => ShardId | undefined {
  const { taskTable, shardCount } = layout;
  const set = taskSetId(info);
  if (isColocated(taskTable, set))
    return (key) => (typeof key === 'number' ? ((key % shardCount) as ShardId) : shardIn(layout, key));
  const carriers = carriersOf(taskTable ?? [], set, shardCount);
  if (carriers.length === 0) return () => undefined;
  // Without the set's name, sets with the same keys would all put them in the same process.
  return (key) =>
    carriers[typeof key === 'number' ? key % CARRIERS_MAX : murmur3Shard(`${set}/${key}`, carriers.length)];
}

/** Returns true if a task can have another shard in `after`, which is the case unless ranges have only been added. */
export function rebindsTasks(before: TaskTable | undefined, after: TaskTable | undefined): boolean {
  if (before === undefined || after === undefined) return before !== after;
  return before.some(({ set, carriers }, i) => after[i]?.set !== set || after[i].carriers !== carriers);
}

/** Returns true if one of these sets has a carrier in common with another. */
export function sharesCarriers(table: TaskTable, sets: Iterable<string>, shardCount: number): boolean {
  const taken = new Set<ShardId>();
  for (const set of sets) {
    const carriers = carriersOf(table, set, shardCount);
    if (carriers.some((shard) => taken.has(shard))) return true;
    for (const shard of carriers) taken.add(shard);
  }
  return false;
}
