/** Finds the cluster's task sets in the members' tags and in the store, for operators and for a node's health. */
import { TAG_CLUSTER_ID, TAG_ROLE, TAG_TASKS } from '../model/gossip/tags.ts';
import { keyAfter } from '../model/kv/prefix-range.ts';
import type { NodeView } from '../model/node/node-view.ts';
import { parseTaskSets, TASK_SET_NAME, type TaskSetInfo } from '../model/workloads/task-sets.ts';
import { type ReadRange, toText, under } from './recipe-survey.ts';
import { partKey, type TaskPart, taskPrefix } from './task-store.ts';

const ROOT: string = taskPrefix('').slice(0, -1);
/** A pause outlasts its task. Up to this many keys are read to leave those out, and beyond it, the count is an estimate. */
const MATCHED_KEYS_MAX = 4_000;

export interface Declaration extends TaskSetInfo {
  readonly node: string;
}

/** Returns the sets of the live members, by name. A non-member never runs tasks, so its sets do not count. */
export function findDeclarations(view: NodeView): Map<string, Declaration[]> {
  return declarationsOf(view, () => false);
}

/** Also includes a member that gossip has given up on, but that still owns shards, and so may still run tasks. */
export function findPossibleRunners(view: NodeView, set: string): Declaration[] {
  return (
    declarationsOf(view, (name) => view.shardMap?.owners.some(({ node }) => node === name) === true).get(set) ?? []
  );
}

function declarationsOf(
  { members, clusterId }: NodeView,
  mayRun: (node: string) => boolean,
): Map<string, Declaration[]> {
  const sets = new Map<string, Declaration[]>();
  for (const { name: node, status, tags } of members) {
    const isOurs = (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId;
    if ((status !== 'alive' && !mayRun(node)) || !isOurs || tags.get(TAG_ROLE) === 'non-member') continue;
    for (const set of parseTaskSets(tags.get(TAG_TASKS))) {
      sets.getOrInsert(set.name, []).push({ ...set, node });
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

/** Counts a set's configs, and the paused ones among them. */
export async function countStoredTasks(
  read: ReadRange,
  set: string,
): Promise<{ readonly tasks: number; readonly paused: number }> {
  const rangeOf = (part: TaskPart) => under(partKey(set, part, ''));
  const count = async (part: TaskPart): Promise<number> => (await read({ ...rangeOf(part), countOnly: true })).count;
  const [tasks, pauses, isPaused] = await Promise.all([count('config'), count('paused'), isSetPaused(read, set)]);
  if (isPaused) return { tasks, paused: tasks };
  if (pauses === 0 || tasks + pauses > MATCHED_KEYS_MAX) return { tasks, paused: Math.min(tasks, pauses) };
  const readKeys = async (part: TaskPart): Promise<Set<string>> => {
    const { kvs } = await read({ ...rangeOf(part), limit: MATCHED_KEYS_MAX, keysOnly: true });
    return new Set(kvs.map(({ key }) => toText(key).slice(partKey(set, part, '').length)));
  };
  return { tasks, paused: (await readKeys('config')).intersection(await readKeys('paused')).size };
}
