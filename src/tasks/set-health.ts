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

/** `retries` counts how often the tasks have come back and failed again. */
type State =
  /** The tasks have never had to leave. */
  | { readonly kind: 'trusted' }
  /** `loneOf` is the size of the set if a single task has failed here, which says little about this process. */
  | { readonly kind: 'avoided'; readonly retries: number; readonly until: number; readonly loneOf: number | undefined }
  | { readonly kind: 'retrying'; readonly retries: number; readonly since: number };

export class SetHealth {
  flags: SetFlags = {};
  #state: State = { kind: 'trusted' };

  /** Updates the flags, and returns the time at which they can change even if no task fails. */
  update(sample: SetSample, now: number, failsElsewhere: () => boolean): number {
    const { assigned, failures } = sample;
    const isFailing = 2 * failures.filter((count) => count >= PERSISTENT_FAILURES).length > assigned;
    const state = isFailing ? avoid(this.#state, sample, now) : reconsider(this.#state, sample, now, failsElsewhere);
    this.#state = state;
    const isAvoided = state.kind === 'avoided';
    this.flags = { hasFailures: failures.length > 0, isInDoubt: 2 * failures.length > assigned, isAvoided };
    return isAvoided ? state.until : Number.POSITIVE_INFINITY;
  }
}

function avoid(state: State, { keys, assigned }: SetSample, now: number): State {
  let retries = state.kind === 'avoided' ? state.retries : 0;
  if (state.kind === 'retrying' && now < state.since + FORGIVE_MS) retries = state.retries + 1;
  const until = now + backoffMs(retries, AVOID_MS, AVOID_MS_MAX);
  return { kind: 'avoided', retries, until, loneOf: assigned === 1 ? keys : undefined };
}

function reconsider(state: State, sample: SetSample, now: number, failsElsewhere: () => boolean): State {
  if (state.kind !== 'avoided') return state;
  const hasRecoveredHere = sample.assigned > 0 && sample.failures.length === 0;
  if (!hasRecoveredHere) {
    if (now < state.until) return state;
    // The task is at fault, and would only keep moving between the processes.
    if (state.loneOf === sample.keys && failsElsewhere()) return { ...state, until: now + AVOID_MS };
  }
  return { kind: 'retrying', retries: state.retries, since: now };
}
