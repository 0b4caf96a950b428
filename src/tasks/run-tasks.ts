/** The functions of `funknode/tasks`, which check their arguments and start a task set or open its records. */
import type { KvClient } from '../api/kv/kv-client.ts';
import { findHost, hostOf } from '../api/node-host.ts';
import type { TaskSource } from '../api/task-editor.ts';
import { type TaskKv, taskSetName, TASK_KEY_BYTES_MAX } from '../api/task-store.ts';
import { findPossibleRunners } from '../api/task-survey.ts';
import { timersOf } from '../api/timers-of.ts';
import {
  booleanValue,
  callback,
  checkCall,
  InvalidArgumentError,
  kind,
  optional,
  textUpTo,
  wholeNumber,
} from '../base/arguments.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import { optionFields } from '../io/option-fields.ts';
import { TASK_SETS_MAX } from '../model/workloads/task-sets.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { NamedTaskSet, StoredTaskSet, Task, TaskOptions, TaskSet } from './task.ts';
import { openTaskStore, type TaskStore } from './task-control.ts';
import { type SetDefinition, TaskSetPart } from './task-set-part.ts';

/** Every process keeps all keys of a set, and looks at each of them whenever shards move. */
const KEYS_MAX = 100_000;
const STALL_MS_MIN = 100;
const listedKey = textUpTo(TASK_KEY_BYTES_MAX);

const ARGUMENTS = {
  node: kind('a FunkNode from this version of funknode', (node) => findHost(node) !== undefined),
  name: taskSetName,
  keys: kind(
    "a count, a list of strings or 'stored'",
    (keys) => typeof keys === 'number' || keys === 'stored' || isIterable(keys),
  ),
  task: callback,
  options: optionFields({
    onError: optional(callback),
    colocate: optional(booleanValue),
    stallAfterMs: optional(wholeNumber(STALL_MS_MIN, TIMER_MS_MAX)),
  }),
};
const STORE_ARGUMENTS = {
  source: kind(
    'a FunkNode or the result of connectKv()',
    (source) => findHost(source) !== undefined || typeof (source as Partial<TaskKv> | undefined)?.txn === 'function',
  ),
  name: taskSetName,
};

/**
 * Runs `task` for each number from 0 to `count - 1`, in exactly one of the processes that declare the set with this
 * call, and spreads the tasks evenly over them. Call it before or after `node.start()`. Another call with the same
 * name replaces the set in this process, as a hot reload needs.
 *
 * ```ts
 * runTasks(node, 'relay', 32, async ({ key, token, signal }) => {
 *   while (!signal.aborted) await relayPartition(key, token, signal);
 * });
 * ```
 * @throws {InvalidArgumentError} if an argument is invalid.
 */
export function runTasks<State = unknown>(
  node: FunkNode,
  name: string,
  count: number,
  task: Task<number, undefined, State>,
  options?: TaskOptions<number>,
): TaskSet<State, undefined>;
/** Given `'stored'`, it runs `task` for each key that any process has `put` into the set, with that key's `config`. */
export function runTasks<Config = unknown, State = unknown>(
  node: FunkNode,
  name: string,
  keys: 'stored',
  task: Task<string, Config, State>,
  options?: TaskOptions<string>,
): StoredTaskSet<Config, State>;
/** Given a list, it runs `task` for each of the `keys`, which `setKeys` can replace. */
export function runTasks<State = unknown>(
  node: FunkNode,
  name: string,
  keys: Iterable<string>,
  task: Task<string, undefined, State>,
  options?: TaskOptions<string>,
): NamedTaskSet<State>;
export function runTasks(
  node: FunkNode,
  name: string,
  keys: number | Iterable<string>,
  task: Task<never, never, never>,
  options: TaskOptions<never> = {},
): TaskSet & Partial<Pick<NamedTaskSet, 'setKeys'>> {
  checkCall(ARGUMENTS, node, name, keys, task, options);
  const host = hostOf(node);
  const isStored = keys === 'stored';
  const count = typeof keys === 'number' ? keys : undefined;
  optional(wholeNumber(0, KEYS_MAX))(count, 'count');
  const initial = isStored || count !== undefined ? new Set(Array(count ?? 0).keys()) : checkedKeys(keys);
  if (host.taskSets.size >= TASK_SETS_MAX && !host.taskSets.has(name))
    throw new InvalidArgumentError(`a node can have at most ${TASK_SETS_MAX} task sets: use one set with more keys`);

  const releaseTimeoutMs = node.config.releaseTimeoutMs || node.config.ackTimeoutMs;
  const definition = { ...options, name, count, isStored, task, kv: node.kv, releaseTimeoutMs };
  const part = new TaskSetPart(host, definition as unknown as SetDefinition);
  if (host.isStopping()) void part.stop();
  else part.start(initial);
  const stop = (): Promise<void> => part.stop();
  const setKeys = (newKeys: Iterable<string>): void => {
    if (isStored) throw new InvalidArgumentError(`the tasks of ${name} are stored: use put() and delete()`);
    if (count !== undefined)
      throw new InvalidArgumentError(`the tasks of ${name} are numbered: pass runTasks() a list to use setKeys()`);
    part.runner.setKeys(checkedKeys(newKeys));
  };
  const { put, update, ...control } = openTaskStore(sourceOf(node, name), name);
  return { name, setKeys, stop, [Symbol.asyncDispose]: stop, ...control, ...(isStored && { put, update }) };
}

/**
 * Reads and changes the tasks of a set without running it, as a web process needs. `source` is a node, or
 * a remote client from `connectKv`.
 * @throws {InvalidArgumentError} if an argument is invalid.
 */
export function taskStore<Config = unknown, State = unknown>(
  source: FunkNode | KvClient,
  name: string,
): TaskStore<Config, State> {
  checkCall(STORE_ARGUMENTS, source, name);
  return openTaskStore(sourceOf(source, name), name) as TaskStore<Config, State>;
}

function sourceOf(source: FunkNode | KvClient, name: string): TaskSource {
  const host = findHost(source);
  return {
    kv: 'kv' in source ? source.kv : source,
    timers: () => timersOf(host?.handle()),
    declarations: () => {
      const view = host?.handle()?.view();
      const own = host?.taskSets.get(name)?.info ?? [];
      return view && [own, findPossibleRunners(view, name)].flat();
    },
  };
}

/** A string is iterable too, but whoever passes one does not want a task for each character. */
function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value;
}

function checkedKeys(keys: unknown): Set<string> {
  kind('a list of strings', isIterable)(keys, 'keys');
  const checked = new Set<string>();
  for (const key of keys as Iterable<unknown>) {
    listedKey(key, 'each key');
    if (checked.add(key as string).size > KEYS_MAX)
      throw new InvalidArgumentError(
        `a task set can have at most ${KEYS_MAX} keys: let each task handle several items`,
      );
  }
  return checked;
}
