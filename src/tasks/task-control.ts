/** The public methods that read and change a set's tasks from any process. */
import { type TaskPauseOptions, TaskEditor, type TaskSource } from '../api/task-editor.ts';
import { TaskStillStoppingError } from '../api/task-errors.ts';
import { listRecords, readRecord, type TaskRecord, taskKey, taskKeyOrNumber } from '../api/task-store.ts';
import { callback, checkCall, milliseconds, optional, signal } from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';

/** The methods for every kind of set. They work in every process, once its node has started. `7` and `'7'` are one key. */
export interface TaskControl<Config = unknown, State = unknown> {
  /** Resolves with undefined if the task has no config, state or pause, or is a stored task that has been deleted. */
  get(key: string | number): Promise<TaskRecord<Config, State> | undefined>;
  /** Lists the tasks that `get` finds, in the order of their keys as text. It reads them a page at a time. */
  list(options?: {
    /** Lists only the tasks whose keys come after this one. */
    readonly after?: string | undefined;
  }): AsyncIterable<TaskRecord<Config, State>>;
  /**
   * Replaces a task's state, or removes it if `state` is undefined. The current run is aborted and can no longer save,
   * and the next one starts from this value. A paused task stays paused.
   * @throws {TaskNotFoundError} if the task does not exist. Without a node, that is noticed only in a stored set.
   * @throws {InvalidArgumentError} if the state is too large, or cannot be saved.
   */
  setState(key: string | number, state: State | undefined): Promise<void>;
  /**
   * Stops a stored task, and removes its config and its state. In another set, it removes the state as `setState` does.
   * The key's pause remains until `resume`. Resolves with false if there was nothing to remove.
   */
  delete(key: string | number): Promise<boolean>;
  /**
   * Stops a task until `resume`, even across moves and restarts. Resolves when its run has returned, or has lost the key
   * to another process, so do not await it inside that run.
   * @throws {TaskStillStoppingError} after the timeout. The task stays paused.
   * @throws {TaskConflictError} if another caller resumes the task meanwhile.
   * @throws {TaskNotFoundError} as `setState` does.
   */
  pause(key: string | number, options?: TaskPauseOptions): Promise<void>;
  /** Ends a task's pause, but not that of the whole set. Resolves with false if it had none. */
  resume(key: string | number): Promise<boolean>;
}

/** The methods for a stored set. */
export interface TaskStore<Config = unknown, State = unknown> extends TaskControl<Config, State> {
  /**
   * Creates a task, or restarts it with the new config and its old state. Resolves with false if the config is equal to
   * the stored one, which changes nothing. To edit a config, use `update`, which cannot undo another caller's change.
   * @throws {InvalidArgumentError} if the key is empty or exceeds 1,024 bytes, or the config cannot be saved.
   */
  put(key: string, config: Config): Promise<boolean>;
  /**
   * Atomically replaces a task's config with the result of `change`, and resolves with that. The task restarts as after
   * `put`. If another caller changes the config meanwhile, `change` is called again, so it must have no side effects.
   * @throws {TaskNotFoundError} if the task does not exist.
   * @throws {TaskConflictError} if other callers keep changing the config for 30 s.
   * @throws {InvalidArgumentError} if the result is undefined, or cannot be saved.
   */
  update(key: string, change: (config: Config) => Config | Promise<Config>): Promise<Config>;
}

const PAUSE_OPTIONS = optional(optionFields({ timeoutMs: optional(milliseconds), signal: optional(signal) }));

/** The methods do not depend on `this`, so that they can be copied to another object. */
export function openTaskStore(source: TaskSource, set: string): TaskStore {
  const editor = new TaskEditor(source, set);
  return {
    get: async (key) => await readRecord(source.kv, set, keyText(key)),
    list: ({ after } = {}) => listRecords(source.kv, set, after),
    setState: async (key, state) => await editor.setState(keyText(key), state),
    delete: async (key) => await editor.delete(keyText(key)),
    pause: async (key, options) => {
      PAUSE_OPTIONS(options, 'options');
      if (!(await editor.pause(keyText(key), options))) throw new TaskStillStoppingError();
    },
    resume: async (key) => await editor.resume(keyText(key)),
    put: async (key, config) => {
      taskKey(key, 'key');
      return await editor.put(key, config);
    },
    update: async (key, change) => {
      checkCall({ key: taskKey, change: callback }, key, change);
      return (await editor.update(key, change)).config;
    },
  };
}

function keyText(key: string | number): string {
  taskKeyOrNumber(key, 'key');
  return String(key);
}
