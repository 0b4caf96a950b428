/** Checks the arguments of `runTasks`, and connects a task set to its node's start, stop, tags and metrics. */
import { applicationErrorReporter, callHook } from '../api/application-errors.ts';
import { findHost, hostOf, type NodeHost, type NodePart } from '../api/node-host.ts';
import { timersOf } from '../api/timers-of.ts';
import { callback, checkCall, InvalidArgumentError, kind, optional, text, wholeNumber } from '../base/arguments.ts';
import type { FunkError } from '../base/errors.ts';
import { optionFields } from '../io/option-fields.ts';
import type { Timer } from '../model/ports/timers.ts';
import { TAG_TASKS } from '../model/gossip/tags.ts';
import { formatTaskSets, TASK_SET_NAME, TASK_SETS_MAX } from '../model/workloads/task-sets.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { NamedTaskSet, Task, TaskOptions, TaskSet } from './task.ts';
import { TaskRunner } from './task-runner.ts';

/** Every process keeps all keys of a set, and looks at each of them whenever shards move. */
const KEYS_MAX = 100_000;
/** Changes to the metrics are collected for this long, because each report wakes the node's thread. */
const REPORT_DELAY_MS = 50;

const ARGUMENTS = {
  node: kind('a FunkNode from this version of funknode', (node) => findHost(node) !== undefined),
  name: kind(
    '1 to 64 letters, digits, dots, underscores or hyphens',
    (name) => typeof name === 'string' && TASK_SET_NAME.test(name),
  ),
  keys: kind('a count or a list of strings', (keys) => typeof keys === 'number' || isIterable(keys)),
  task: callback,
  options: optionFields({ onError: optional(callback) }),
};

/**
 * Runs `task` for each number from 0 to `count - 1`, in exactly one process of the cluster. Task `i` runs where shard
 * `i % node.shards.count` is served, which spreads even a few tasks evenly. Call it with the same arguments in every
 * process that owns shards, before or after `node.start()`.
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
 * Given a list, it runs `task` for each of the `keys`, which `setKeys` can replace. A key's task runs where `node.shardOf(key)` is
 * served, so routed requests for the key reach the same process.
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

  const part = new TaskSetPart(node, host, { name, count, task: task as Task, ...(options as TaskOptions) });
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

interface Definition extends TaskOptions {
  readonly name: string;
  readonly count: number | undefined;
  readonly task: Task;
}

class TaskSetPart implements NodePart {
  readonly runner: TaskRunner<number | string>;
  readonly #host: NodeHost;
  #report: Timer | undefined;
  #stopping: Promise<void> | undefined;

  constructor(node: FunkNode, host: NodeHost, { name, count, task, onError }: Definition) {
    this.#host = host;
    const warn = applicationErrorReporter(`tasks ${name}`, undefined);
    this.runner = new TaskRunner({
      name,
      count,
      task,
      host,
      releaseTimeoutMs: node.config.releaseTimeoutMs || node.config.ackTimeoutMs,
      onError: (error, key) => {
        if (onError === undefined) warn(error, `the task ${JSON.stringify(key)}`);
        else callHook(warn, 'onError', () => onError(error, key));
      },
      onCountsChange: () => this.#reportSoon(),
    });
  }

  start(keys: Iterable<number | string>): void {
    this.#host.taskSets.set(this.runner.name, this.runner);
    this.#host.parts.add(this);
    this.runner.setKeys(keys);
    this.#host.whenStarted(() => {
      this.#publishSets();
      this.#reportSoon();
    });
  }

  stop(): Promise<void> {
    this.#stopping ??= this.runner.stop().then(() => {
      if (!this.#host.parts.delete(this)) return;
      this.#host.taskSets.delete(this.runner.name);
      // The other nodes would report a stopping node that still owns shards.
      if (!this.#host.isStopping()) this.#publishSets();
    });
    return this.#stopping;
  }

  /** Until now, the tasks continue, because their shards may stay for long, as while a load balancer is being notified. */
  finishWork(): Promise<void> {
    return this.stop();
  }

  #publishSets(): void {
    const host = this.#host;
    const tags = new Map([[TAG_TASKS, formatTaskSets([...host.taskSets.values()])]]);
    host
      .handle()
      ?.setTags(tags)
      .catch((error: unknown) => {
        if ((error as Partial<FunkError>).code !== 'FUNK_STOPPED')
          host.warn(
            'tasks',
            `failed to publish the task sets, so other nodes may report them missing: ${errorMessage(error)}`,
          );
      });
  }

  #reportSoon(): void {
    const handle = this.#host.handle();
    if (handle === undefined || this.#report !== undefined) return;
    this.#report = timersOf(handle).after(REPORT_DELAY_MS, () => {
      this.#report = undefined;
      handle.reportWorkload({ kind: 'tasks', stats: { set: this.runner.name, counts: this.runner.counts } });
    });
    this.#report.keepAlive(false);
  }
}
