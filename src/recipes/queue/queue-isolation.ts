/**
 * Separates the jobs that were running when a process crashed, so that only the one that causes the crashes uses up its
 * attempts. It covers all queues of a `Coordination`, because a crash ends all of their jobs.
 *
 * Most crashes have nothing to do with a job, so the items are first retried at full concurrency. The more often an
 * item has been involved, the fewer such suspects run beside it. Jobs that are not suspects are never held back.
 */
import type { Context } from '../context.ts';
import { type AttemptLog, countCrashes, finalErrorOf } from './queue-log.ts';
import { delayAfterFailuresMs } from '../retry-policy.ts';

/** The suspects that run at the same time have a total weight of at most this. */
const CAPACITY = 2 ** 20;
/** The weight of a suspect, by its level. */
const WEIGHTS = [0, 1, CAPACITY / 16, CAPACITY] as const;
/** From this level on, a suspect runs without other suspects. */
const EXCLUSIVE = WEIGHTS.length - 1;
/**
 * A job's weight counts for this long, because the job may be waiting for one that it holds back. The time doubles with
 * each level above {@link EXCLUSIVE}, so that long jobs are separated too.
 */
const SEPARATION_MS = 60_000;

/** A job's place among the jobs of its process, from its claim until its outcome has been recorded. */
export interface Seat {
  /** Called when the job's outcome has been recorded, or cannot be. */
  leave(): void;
}

const NO_SEAT: Seat = { leave: () => undefined };
const ISOLATIONS: WeakMap<Context, Isolation> = new WeakMap();

export function isolationOf(context: Context): Isolation {
  const isolation = ISOLATIONS.get(context) ?? new Isolation(context);
  ISOLATIONS.set(context, isolation);
  return isolation;
}

/** Returns how strongly an item is suspected: usually the number of its consecutive crashes. */
export function suspicionOf(log: AttemptLog, maxAttempts: number): number {
  // An item that has exhausted its attempts is claimed only to be moved.
  if (finalErrorOf(log, maxAttempts) !== undefined) return 0;
  const crashes = countCrashes(log);
  const isLastAttempt = log.attempts + 1 >= maxAttempts;
  return isLastAttempt && crashes > 1 ? Math.max(crashes, EXCLUSIVE) : crashes;
}

export class Isolation {
  readonly #context: Context;
  readonly #listeners: Set<() => void> = new Set();
  #weight = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns true if a job may start now. */
  admits(level: number): boolean {
    return level === 0 || this.#weight + weightOf(level) <= CAPACITY;
  }

  enter(level: number): Seat {
    if (level === 0) return NO_SEAT;
    let weight = weightOf(level);
    const leave = (): void => {
      timer.cancel();
      this.#weight -= weight;
      weight = 0;
      for (const listener of this.#listeners) listener();
      this.#listeners.clear();
    };
    const ms = delayAfterFailuresMs(2 + Math.max(0, level - EXCLUSIVE), { retryDelayMs: SEPARATION_MS });
    const timer = this.#context.timers.after(ms, leave);
    timer.keepAlive(false);
    this.#weight += weight;
    return { leave };
  }

  /** Calls the listener once, when the weight of a suspect no longer counts. */
  onceChanged(listener: () => void): void {
    this.#listeners.add(listener);
  }
}

function weightOf(level: number): number {
  return WEIGHTS[level] ?? CAPACITY;
}
