/**
 * Decides from a set's failures whether its tasks should leave this process, and when they may be tried here again
 * (ownership.md PL-17). The leader reads the result in the node's tag.
 */
import { backoffMs } from '../base/backoff.ts';
import type { TaskSetInfo } from '../model/workloads/task-sets.ts';

/** A task that fails at once reaches this count after 8 s. Other processes report a common cause well before that. */
const PERSISTENT_FAILURES = 5;
/** A task that has left shows within a minute whether it fails elsewhere too, so the first retry comes later. */
const AVOID_MS = 90_000;
const AVOID_MS_MAX = 3_600_000;
/** The delay before a retry starts over once the tasks have run here for this long. */
const FORGIVE_MS = 600_000;

export type SetFlags = Pick<TaskSetInfo, 'hasFailures' | 'isInDoubt' | 'isAvoided'>;

export interface SetSample {
  /** The number of keys in the whole set. */
  readonly keys: number;
  /** The number of tasks that are running in this process, or waiting for their restart. */
  readonly assigned: number;
  /** For each of them that has not recovered, the number of consecutive failures. */
  readonly failures: readonly number[];
}

export class SetHealth {
  flags: SetFlags = {};
  /** `loneOf` is the size of the set if a single task has failed here, which says little about this process. */
  #avoided: { readonly until: number; readonly loneOf: number | undefined } | undefined;
  #retries = 0;
  #retriedAt: number = Number.NEGATIVE_INFINITY;

  /** Updates the flags, and returns the time at which they can change even if no task fails. */
  update({ keys, assigned, failures }: SetSample, now: number, failsElsewhere: () => boolean): number {
    const avoided = this.#avoided;
    if (2 * failures.filter((count) => count >= PERSISTENT_FAILURES).length > assigned) {
      if (avoided === undefined) this.#retries = now < this.#retriedAt + FORGIVE_MS ? this.#retries + 1 : 0;
      const until = now + backoffMs(this.#retries, AVOID_MS, AVOID_MS_MAX);
      this.#avoided = { until, loneOf: assigned === 1 ? keys : undefined };
    } else if (avoided !== undefined) {
      const hasRecoveredHere = assigned > 0 && failures.length === 0;
      if (!hasRecoveredHere && now >= avoided.until && avoided.loneOf === keys && failsElsewhere())
        // The task is at fault, and would only keep moving between the processes.
        this.#avoided = { ...avoided, until: now + AVOID_MS };
      else if (hasRecoveredHere || now >= avoided.until) [this.#avoided, this.#retriedAt] = [undefined, now];
    }
    const isAvoided = this.#avoided !== undefined;
    this.flags = { hasFailures: failures.length > 0, isInDoubt: 2 * failures.length > assigned, isAvoided };
    return this.#avoided?.until ?? Number.POSITIVE_INFINITY;
  }
}
