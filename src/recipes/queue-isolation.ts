/**
 * Separates the jobs that were running when a process crashed, so that only the one that causes the crashes is given
 * up. It covers all queues of a `Coordination`, because a crash ends all of their jobs.
 *
 * Most crashes have nothing to do with a job, so the items are first retried at full concurrency. The more often an
 * item has been involved, the fewer such suspects run beside it. Its last attempt also keeps other jobs from starting.
 */
import type { Context } from './context.ts';
import { type AttemptLog, countCrashes, finalErrorOf } from './queue-log.ts';

/** How strongly an item is suspected of crashing its process. */
export type Risk = 'none' | 'low' | 'medium' | 'high' | 'last';

/** The suspects that run at the same time have a total weight of at most this. */
const CAPACITY = 2 ** 20;
const WEIGHTS: Readonly<Record<Risk, number>> = {
  none: 0,
  low: 1,
  medium: CAPACITY / 16,
  high: CAPACITY,
  last: CAPACITY,
};
/**
 * A last attempt and a job that is not a suspect start at least this far apart, unless the earlier one has ended. The
 * limit keeps one long job from stopping all queues of its process.
 */
const SEPARATION_MS = 10_000;
/** Jobs are held back for a last attempt for this long after each request for it. Dispatchers ask every second. */
const RESERVATION_MS = 2_000;

/** A job's place among the jobs of its process, from its claim until its outcome has been recorded. */
export interface Seat {
  /** Whether a crash during this job is attributed to it. */
  readonly isAlone: boolean;
  /** Called when the job has ended. */
  finish(): void;
  /** Called when the job's outcome has been recorded, or cannot be. */
  leave(): void;
}

interface Occupant {
  readonly risk: Risk;
  readonly since: number;
}

const ISOLATIONS: WeakMap<Context, Isolation> = new WeakMap();

export function isolationOf(context: Context): Isolation {
  const isolation = ISOLATIONS.get(context) ?? new Isolation(context);
  ISOLATIONS.set(context, isolation);
  return isolation;
}

export function riskOf(log: AttemptLog, maxAttempts: number): Risk {
  const crashes = countCrashes(log);
  // An item that has exhausted its attempts is claimed only to be moved.
  if (crashes === 0 || finalErrorOf(log, maxAttempts) !== undefined) return 'none';
  if (log.attempts + 1 >= maxAttempts) return 'last';
  return (['low', 'medium'] as const)[crashes - 1] ?? 'high';
}

export class Isolation {
  /** The number of consumers that are waiting for an item, in all queues. The dispatchers maintain it. */
  consumers = 0;
  readonly #context: Context;
  readonly #occupants: Set<Occupant> = new Set();
  readonly #running: Set<Occupant> = new Set();
  readonly #listeners: Set<() => void> = new Set();
  #weight = 0;
  /** Only a last attempt may start before this time. */
  #reservedUntil = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns true if a job may start now. A last attempt that must wait keeps other jobs from starting meanwhile. */
  admits(risk: Risk): boolean {
    if (this.#weight + WEIGHTS[risk] > CAPACITY) return false;
    const now = this.#context.clocks.monotonic();
    if (risk !== 'last') return now >= this.#reservedUntil;
    for (const { since } of this.#occupants) {
      if (now - since >= SEPARATION_MS) continue;
      this.#reservedUntil = now + RESERVATION_MS;
      return false;
    }
    return true;
  }

  enter(risk: Risk, hasSiblings = false): Seat {
    const occupant = { risk, since: this.#context.clocks.monotonic() };
    const isAlone = risk === 'last' || (!hasSiblings && this.consumers === 1 && this.#running.size === 0);
    if (risk === 'last') this.#reservedUntil = occupant.since + SEPARATION_MS;
    this.#weight += WEIGHTS[risk];
    this.#occupants.add(occupant);
    this.#running.add(occupant);
    return { isAlone, finish: () => this.#running.delete(occupant), leave: () => this.#leave(occupant) };
  }

  /** Calls the listener once, when the next job leaves. */
  onceChanged(listener: () => void): void {
    this.#listeners.add(listener);
  }

  #leave(occupant: Occupant): void {
    if (!this.#occupants.delete(occupant)) return;
    this.#running.delete(occupant);
    this.#weight -= WEIGHTS[occupant.risk];
    if (occupant.risk === 'last') this.#reservedUntil = Number.NEGATIVE_INFINITY;
    for (const listener of this.#listeners) listener();
    if (this.#listeners.size > 0) this.#listeners.clear();
  }
}
