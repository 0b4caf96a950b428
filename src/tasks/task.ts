/** The public types of `funknode/tasks`. */
import { FunkError } from '../base/errors.ts';
import type { TaskControl, TaskStore } from './task-control.ts';

/** One run of a task. */
export interface TaskContext<Key extends number | string = number | string, Config = undefined, State = unknown> {
  readonly key: Key;
  /** In a stored set, the value that was passed to `put`. */
  readonly config: Config;
  readonly state: TaskState<State>;
  /**
   * Resolves after `ms` milliseconds, or rejects with the signal's reason as soon as that is aborted, which ends the run
   * without an error. In a test cluster, it follows the cluster's clock.
   */
  readonly sleep: (ms: number) => Promise<void>;
  /** Shows that the task is not stalled. See `stallAfterMs`. */
  readonly progress: () => void;
  /**
   * The fencing token. It rises whenever the key moves to another process, also across a resize, and may stay the same
   * when the task restarts in this one, but runs with the same token never overlap. Have your database reject a write
   * whose token is lower than the highest that it has seen for the key.
   */
  readonly token: number;
  /** Aborted with a {@link TaskStoppedError} when the task must finish its work and return. */
  readonly signal: AbortSignal;
  /**
   * Returns true if no other run of this key can have started. After the signal, it remains true until the task has
   * returned, unless the node's lease has expired or `releaseTimeout` has passed. It is correct even right after a pause.
   */
  readonly held: () => boolean;
}

/**
 * One value that a task keeps across restarts, moves and edits. It can consist of JSON values, `Map`, `Set`, `Date`,
 * `bigint` and bytes, and can take up to 64 KiB as JSON. The methods also work after the signal, for a last checkpoint.
 * Once the run has lost its lease, or after `setState` or `delete`, a write aborts the signal, and rejects with its reason.
 */
export interface TaskState<State> {
  /** Resolves with a copy of the latest value, or with undefined if there is none. */
  get(): Promise<State | undefined>;
  /**
   * Saves the value in the cluster's store. Undefined removes it.
   * @throws {InvalidArgumentError} if the value is too large, or cannot be saved.
   */
  set(value: State | undefined): Promise<void>;
}

/** Does the work for one key until its signal is aborted. If it returns or throws before that, it is restarted. */
export type Task<Key extends number | string = number | string, Config = undefined, State = unknown> = (
  task: TaskContext<Key, Config, State>,
) => Promise<unknown> | void;

export interface TaskOptions<Key extends number | string = number | string> {
  /**
   * Receives the errors that tasks throw, except the abort errors that their signals cause. Default: errors are emitted
   * as process warnings, at most five per minute.
   */
  readonly onError?: (error: unknown, key: Key) => void;
  /**
   * Runs a named task where `node.shardOf(key)` is served, together with the key's routed requests and entities, and task
   * number `i` where shard `i % node.shards.count` is. Every process that owns shards must then declare the set, and its
   * tasks do not leave a process in which they fail. Default: false.
   */
  readonly colocate?: boolean;
  /**
   * If a run neither calls `progress()` nor saves its state for this long, it is reported with a {@link TaskStalledError},
   * aborted, and restarted once it has returned. The minimum is 100. Default: no limit.
   */
  readonly stallAfterMs?: number;
}

export interface TaskSet<State = unknown, Config = unknown> extends AsyncDisposable, TaskControl<Config, State> {
  readonly name: string;
  /**
   * Stops the set's tasks in this process, and waits for at most `releaseTimeout` until they have returned. They then
   * move to the other processes that declare the set, unless it is colocated.
   */
  stop(): Promise<void>;
}

export interface NamedTaskSet<State = unknown> extends TaskSet<State, undefined> {
  /**
   * Replaces the keys in this process, so every process that declares the set must call it with the whole list. The tasks of removed keys are
   * stopped, those of new keys are started, and the others continue. It has no effect once the set has stopped.
   * @throws {InvalidArgumentError} if a key is not a string, or there are more than 100,000. The keys are then unchanged.
   */
  setKeys(keys: Iterable<string>): void;
}

export interface StoredTaskSet<Config = unknown, State = unknown>
  extends TaskSet<State, Config>,
    TaskStore<Config, State> {}

/**
 * The reason why a task must stop:
 *
 * - `moving`: Its shard is being released. The next run waits until this one has returned.
 * - `lost`: The node has lost its lease or has failed, so another process may already be running the key.
 * - `removed`: `setKeys` or `delete` has removed its key.
 * - `changed`: `put` or `update` has changed its config.
 * - `reset`: `setState` or `delete` has replaced its state, so it can no longer save.
 * - `paused`, `restarted`: A program or an operator has asked for that.
 * - `stalled`: It has made no progress for `stallAfterMs`.
 * - `stopped`: The node or the set is stopping.
 * - `ended`: The task itself has returned or thrown, so any work that it has left running must end.
 */
export type TaskStopReason =
  'moving' | 'lost' | 'removed' | 'changed' | 'reset' | 'paused' | 'restarted' | 'stalled' | 'stopped' | 'ended';

const STOP_TEXTS: Readonly<Record<TaskStopReason, string>> = {
  moving: 'its shard is moving',
  lost: 'the node has lost its shard',
  removed: 'its key was removed',
  changed: 'its config has changed',
  reset: 'its state was replaced',
  paused: 'it was paused',
  restarted: 'it is being restarted',
  stalled: 'it has made no progress',
  stopped: 'its node or set is stopping',
  ended: 'its function has returned',
};

/** The abort reason of a task's signal. */
export class TaskStoppedError extends FunkError {
  readonly code = 'FUNK_TASK_STOPPED';
  readonly reason: TaskStopReason;

  constructor(reason: TaskStopReason) {
    super(`the task must stop, because ${STOP_TEXTS[reason]}`);
    this.reason = reason;
  }
}

/**
 * Passed to `onError` for a run that has made no progress for `stallAfterMs`, and for a task that cannot start because
 * its previous run has not returned.
 */
export class TaskStalledError extends FunkError {
  readonly code = 'FUNK_TASK_STALLED';

  constructor(stallAfterMs?: number) {
    super(
      stallAfterMs === undefined
        ? 'the task cannot start, because its previous run has ignored its signal and has not returned: give its ' +
            'queries and waits a timeout or the signal, and restart this process if the run never returns'
        : `the task has neither called progress() nor saved its state for ${stallAfterMs / 1_000} s`,
    );
  }
}
