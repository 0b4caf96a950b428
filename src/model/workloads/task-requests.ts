/** The requests with which operators inspect and restart the tasks of one process, and their results. */

/** The default and maximum length of one page of a list. */
export const TASK_LIST_MAX = 1_000;
/** The limit for a config or a state as an operator writes it. It is above that for a stored one, because it may be indented. */
export const TASK_JSON_BYTES_MAX: number = 256 * 1024;

export interface TaskSelection {
  readonly onlyFailing?: boolean;
  /** Text that the keys must contain. */
  readonly search?: string;
}

/** Keys are text, also in a numbered set. A list is in numeric order there, and otherwise in the order of `<`. */
export type TaskRequest =
  | ({ readonly kind: 'list'; readonly after: string | undefined; readonly limit: number } & TaskSelection)
  | ({ readonly kind: 'count' } & Pick<TaskSelection, 'search'>)
  | { readonly kind: 'show' | 'restart'; readonly key: string };

/**
 * - `running`: The task's function has been called, and has not been asked to stop.
 * - `stopping`: Its signal has been aborted, and it has not returned yet.
 * - `stalled`: Likewise, because it made no progress.
 * - `restarting`: It has failed or returned, and waits for its next run.
 * - `paused`: An operator has paused it. Every process that declares the set knows that.
 * - `elsewhere`: This process declares the task, but does not run it.
 */
export type TaskStatus = 'running' | 'stopping' | 'stalled' | 'restarting' | 'paused' | 'elsewhere';

/** A task, as one process sees it. The figures start over when the task moves, is edited or is paused. */
export interface TaskRow {
  readonly key: string;
  readonly status: TaskStatus;
  /** The shard that carries the task, or -1 if it has none yet. */
  readonly shard: number;
  /** Whether its latest run in this process has failed or stalled, and it has not recovered since. */
  readonly isFailing: boolean;
  readonly restarts: number;
  /** The message of the latest error, shortened to 1,000 characters, or '' if there has been none. */
  readonly lastError: string;
  /** The token and the age of the current run. They are 0 if there is none. */
  readonly token: number;
  readonly runningMs: number;
}

/**
 * Counts the tasks that match the search. Each is in at most one group. Those that this process declares but does not
 * run count only in `tasks`.
 */
export interface TaskTotals {
  readonly tasks: number;
  readonly running: number;
  readonly failing: number;
  readonly paused: number;
  /** The checksum of all of the set's names, which is 0 for numbers. */
  readonly digest: number;
  /** The runs of the whole set that have not returned, whatever their status. */
  readonly unfinishedRuns: number;
}

/** `show` and `restart` give one row, or none if the process does not declare the task. */
export interface TaskPage {
  readonly rows: readonly TaskRow[];
  readonly more: boolean;
  /** The result of `count`. */
  readonly totals?: TaskTotals;
}
