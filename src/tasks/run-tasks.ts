/** Checks the arguments of `runTasks`, and starts a task set. */
import { findHost, hostOf } from '../api/node-host.ts';
import {
  booleanValue,
  callback,
  checkCall,
  InvalidArgumentError,
  kind,
  optional,
  text,
  wholeNumber,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import { TASK_SET_NAME, TASK_SETS_MAX } from '../model/workloads/task-sets.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { NamedTaskSet, Task, TaskOptions, TaskSet } from './task.ts';
import { TaskSetPart } from './task-set-part.ts';

/** Every process keeps all keys of a set, and looks at each of them whenever shards move. */
const KEYS_MAX = 100_000;

const ARGUMENTS = {
  node: kind('a FunkNode from this version of funknode', (node) => findHost(node) !== undefined),
  name: kind(
    '1 to 64 letters, digits, dots, underscores or hyphens',
    (name) => typeof name === 'string' && TASK_SET_NAME.test(name),
  ),
  keys: kind('a count or a list of strings', (keys) => typeof keys === 'number' || isIterable(keys)),
  task: callback,
  options: optionFields({ onError: optional(callback), colocate: optional(booleanValue) }),
};

/**
 * Runs `task` for each number from 0 to `count - 1`, in exactly one of the processes that declare the set with this
 * call, and spreads the tasks evenly over them. Call it before or after `node.start()`.
 *
 * ```ts
 * runTasks(node, 'relay', 32, async ({ key, token, signal }) => {
 *   while (!signal.aborted) await relayPartition(key, token, signal);
 * });
 * ```
 * @throws {InvalidArgumentError} if an argument is invalid, or the node already has a set with this name.
 */
export function runTasks(
  node: FunkNode,
  name: string,
  count: number,
  task: Task<number>,
  options?: TaskOptions<number>,
): TaskSet;
/**
 * Given a list, it runs `task` for each of the `keys`, which `setKeys` can replace. Names are spread by their hash.
 */
export function runTasks(
  node: FunkNode,
  name: string,
  keys: Iterable<string>,
  task: Task<string>,
  options?: TaskOptions<string>,
): NamedTaskSet;
export function runTasks(
  node: FunkNode,
  name: string,
  keys: number | Iterable<string>,
  task: Task<never>,
  options: TaskOptions<never> = {},
): NamedTaskSet {
  checkCall(ARGUMENTS, node, name, keys, task, options);
  const host = hostOf(node);
  const count = typeof keys === 'number' ? keys : undefined;
  optional(wholeNumber(0, KEYS_MAX))(count, 'count');
  const initial = count === undefined ? checkedKeys(keys) : Array.from({ length: count }, (_, key) => key);
  if (host.taskSets.has(name))
    throw new InvalidArgumentError(
      `this node already has a task set named ${name}: await its stop(), or use setKeys()`,
    );
  if (host.taskSets.size >= TASK_SETS_MAX)
    throw new InvalidArgumentError(`a node can have at most ${TASK_SETS_MAX} task sets: use one set with more keys`);

  const releaseTimeoutMs = node.config.releaseTimeoutMs || node.config.ackTimeoutMs;
  const part = new TaskSetPart(host, {
    ...(options as TaskOptions),
    name,
    count,
    task: task as Task,
    releaseTimeoutMs,
  });
  if (host.isStopping()) void part.stop();
  else part.start(initial);
  const stop = (): Promise<void> => part.stop();
  const setKeys = (newKeys: Iterable<string>): void => {
    if (count !== undefined)
      throw new InvalidArgumentError(`the tasks of ${name} are numbered: pass runTasks() a list to use setKeys()`);
    part.runner.setKeys(checkedKeys(newKeys));
  };
  return { name, setKeys, stop, [Symbol.asyncDispose]: stop };
}

/** A string is iterable too, but whoever passes one does not want a task for each character. */
function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value;
}

function checkedKeys(keys: unknown): Set<string> {
  kind('a list of strings', isIterable)(keys, 'keys');
  const checked = new Set<string>();
  for (const key of keys as Iterable<unknown>) {
    text(key, 'each key');
    if (checked.add(key as string).size > KEYS_MAX)
      throw new InvalidArgumentError(
        `a task set can have at most ${KEYS_MAX} keys: let each task handle several items`,
      );
  }
  return checked;
}
