/** The public types of `funknode/tasks`. */
import { FunkError } from '../base/errors.ts';

/** One run of a task. */
export interface TaskContext<Key extends number | string = number | string> {
  readonly key: Key;
  /**
   * The fencing token. It rises whenever the key moves to another process, also across a resize, and may stay the same
   * when the task restarts in this one. Have your database reject a write whose token is lower than the highest that it
   * has seen for the key.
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

/** Does the work for one key until its signal is aborted. If it returns or throws before that, it is restarted. */
export type Task<Key extends number | string = number | string> = (task: TaskContext<Key>) => Promise<unknown> | void;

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
}

export interface TaskSet extends AsyncDisposable {
  readonly name: string;
  /**
   * Stops the set's tasks in this process, and waits for at most `releaseTimeout` until they have returned. They then
   * move to the other processes that declare the set, unless it is colocated.
   */
  stop(): Promise<void>;
}

export interface NamedTaskSet extends TaskSet {
  /**
   * Replaces the keys in this process, so every process that declares the set must call it with the whole list. The tasks of removed keys are
   * stopped, those of new keys are started, and the others continue. It has no effect once the set has stopped.
   * @throws {InvalidArgumentError} if a key is not a string, or there are more than 100,000. The keys are then unchanged.
   */
  setKeys(keys: Iterable<string>): void;
}

/**
 * The reason why a task must stop:
 *
 * - `moving`: Its shard is being released. The next run waits until this one has returned.
 * - `lost`: The node has lost its lease or has failed, so another process may already be running the key.
 * - `removed`: `setKeys` has removed its key.
 * - `stopped`: The node or the set is stopping.
 * - `ended`: The task itself has returned or thrown, so any work that it has left running must end.
 */
export type TaskStopReason = 'moving' | 'lost' | 'removed' | 'stopped' | 'ended';

const STOP_TEXTS: Readonly<Record<TaskStopReason, string>> = {
  moving: 'its shard is moving',
  lost: 'the node has lost its shard',
  removed: 'its key was removed',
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
