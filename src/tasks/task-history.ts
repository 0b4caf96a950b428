/** What a process remembers about a task that has ended on its own or has stalled, and when it may run again. */
import { backoffMs } from '../base/backoff.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { Ownership } from '../model/shards/shard-map.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { TaskVersion } from './stored-records.ts';

/** A task that ran for at least this long counts as recovered, and is restarted with the shortest delay. */
const STABLE_MS = 60_000;
/** These give the same delays as a singleton has: 1 s after the first two failures, and then 2 s, 4 s and so on. */
const RESTART_MS = 1_000;
const RESTART_MS_MAX = 64_000;
const ERROR_LENGTH_MAX = 1_000;

interface RunTimes {
  readonly startedAt: number;
  readonly progressAt: number;
}

export type RunEnd = { readonly kind: 'returned' } | { readonly kind: 'failed' | 'stalled'; readonly error: unknown };

/** It is forgotten when the ownership or the key is gone, and when the task is edited or paused. */
export class TaskHistory {
  readonly ownership: Ownership;
  readonly version: TaskVersion;
  restarts = 0;
  lastError = '';
  lastEnd: RunEnd['kind'] = 'returned';
  /** It is set while the task waits for its restart. */
  timer: Timer | undefined;
  /** Whether the task waits for an earlier run that has its token. */
  isBlocked = false;
  #failures = 0;
  /** The run that was recorded last. One that has stalled may not have returned yet. */
  #recorded: RunTimes | undefined;

  constructor({ ownership, version }: Pick<TaskHistory, 'ownership' | 'version'>) {
    this.ownership = ownership;
    this.version = version;
  }

  /** Returns the number of consecutive failures, or 0 if the current run shows that the task has recovered. */
  failuresAt(now: number, run: RunTimes | undefined): number {
    if (run === undefined || run === this.#recorded) return this.#failures;
    // A task that has hung also lasts long when it hangs again.
    const workedUntil = this.lastEnd === 'stalled' ? run.progressAt : now;
    return workedUntil - run.startedAt >= STABLE_MS ? 0 : this.#failures;
  }

  record(end: RunEnd, run: RunTimes, now: number): void {
    const workedUntil = end.kind === 'stalled' ? run.progressAt : now;
    const earlier = workedUntil - run.startedAt >= STABLE_MS ? 0 : this.#failures;
    this.#failures = end.kind === 'returned' ? 0 : earlier + 1;
    this.lastEnd = end.kind;
    this.#recorded = run;
    if (end.kind !== 'returned') this.lastError = errorMessage(end.error, ERROR_LENGTH_MAX);
  }

  get delayMs(): number {
    return backoffMs(Math.max(0, this.#failures - 2), RESTART_MS, RESTART_MS_MAX);
  }
}
