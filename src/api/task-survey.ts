/** Finds the cluster's task sets in the members' tags and in the store, for operators and for a node's health. */
import { TAG_CLUSTER_ID, TAG_ROLE, TAG_TASKS } from '../model/gossip/tags.ts';
import { keyAfter } from '../model/kv/prefix-range.ts';
import type { NodeView } from '../model/node/node-view.ts';
import { parseTaskSets, TASK_SET_NAME, type TaskSetInfo } from '../model/workloads/task-sets.ts';
import { type ReadRange, toText, under } from './recipe-survey.ts';
import { taskPrefix } from './task-store.ts';

const ROOT: string = taskPrefix('').slice(0, -1);

export interface Declaration extends TaskSetInfo {
  readonly node: string;
}

/** Returns the sets of the live members, by name. A non-member never runs tasks, so its sets do not count. */
export function findDeclarations({ members, clusterId }: NodeView): Map<string, Declaration[]> {
  const sets = new Map<string, Declaration[]>();
  for (const { name: node, status, tags } of members) {
    const isOurs = (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId;
    if (status !== 'alive' || !isOurs || tags.get(TAG_ROLE) === 'non-member') continue;
    for (const set of parseTaskSets(tags.get(TAG_TASKS))) {
      const declarations = sets.get(set.name) ?? [];
      declarations.push({ ...set, node });
      sets.set(set.name, declarations);
    }
  }
  return sets;
}

/** Returns the names of the sets that have any key in the store, as far as `readsMax` reads find them, one each. */
export async function findSetsInStore(read: ReadRange, readsMax: number = Infinity): Promise<string[]> {
  const names: string[] = [];
  const query = { ...under(ROOT), limit: 1, keysOnly: true };
  for (let key = query.key, visited = 0; visited < readsMax; visited++) {
    const [first] = (await read({ ...query, key })).kvs;
    if (first === undefined) break;
    const [, name = '', part] = toText(first.key).split('/');
    const isSet = part !== undefined && TASK_SET_NAME.test(name);
    if (isSet) names.push(name);
    key = isSet ? under(taskPrefix(name)).rangeEnd : keyAfter(first.key);
  }
  return names;
}

export async function isSetPaused(read: ReadRange, set: string): Promise<boolean> {
  const mark = under(`${taskPrefix(set)}paused`);
  return (await read({ ...mark, rangeEnd: keyAfter(mark.key), countOnly: true })).count > 0;
}

/** Counts a set's configs, and the paused ones among them. `isPaused` is about the whole set. */
export async function countStoredTasks(
  read: ReadRange,
  set: string,
): Promise<{ readonly tasks: number; readonly paused: number; readonly isPaused: boolean }> {
  const count = async (part: string): Promise<number> =>
    (await read({ ...under(taskPrefix(set) + part), countOnly: true })).count;
  const [tasks, single] = await Promise.all([count('config/'), count('paused/')]);
  const isPaused = await isSetPaused(read, set);
  return { tasks, paused: isPaused ? tasks : Math.min(tasks, single), isPaused };
}
