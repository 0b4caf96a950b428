/**
 * Makes a changed timetable apply only from its deployment. A schedule's `times` key describes the timetable that was
 * deployed last, so that a starting process can tell which of the past times were planned.
 *
 * A process that starts with another timetable replaces the key. While processes with different timetables overlap,
 * each runs its own times, and the key returns to the newest one that is still alive.
 */
import { CronExpression, type CronTimes } from './cron.ts';
import { isInteger, parseDetails, type RunRecord } from './run-record.ts';
import { Timetable } from './timetable.ts';

export const MISSED_MAX = 1_000;
/** A timetable that has not started its next run within this time has no process left. */
const ABANDONED_AFTER_MS = 60_000;

/** The planned times are those in `earlier`, followed by the timetable's own times after `since`. */
interface Plan {
  readonly since: number;
  readonly earlier: readonly number[];
}

/** The value of the `times` key. */
export interface StoredDeployment extends Plan {
  /** The expression and its time zone. They are absent for an object with `nextRun`, which only `next` identifies. */
  readonly cron?: string | undefined;
  readonly timezone?: string | undefined;
  /** When the key was written. A later run was started by a version that does not update the key. */
  readonly at: number;
  /** The first planned time after `at`, or null if there is none. */
  readonly next: number | null;
}

/** The parts of a schedule's state that show what was planned. */
export interface PastRuns {
  readonly deployment: StoredDeployment | undefined;
  readonly record: RunRecord | undefined;
  readonly since: number | undefined;
}

export function parseDeployment(text: string): StoredDeployment | undefined {
  const { cron, timezone, since, earlier, at, next } = parseDetails(text);
  if (!isInteger(since) || !isInteger(at) || !Array.isArray(earlier) || !earlier.every(isInteger)) return undefined;
  return {
    cron: typeof cron === 'string' ? cron : undefined,
    timezone: typeof timezone === 'string' ? timezone : undefined,
    since,
    earlier,
    at,
    next: isInteger(next) ? next : null,
  };
}

/** One process's timetable, and the time from which it applies. */
export class Deployment {
  /** The times that were or are planned. */
  readonly planned: Timetable;
  readonly #own: Timetable;
  readonly #cron: string | undefined;
  readonly #timezone: string | undefined;
  #plan: Plan;
  #hasReadStore = false;

  constructor(times: string | CronTimes, timezone: string | undefined, now: number) {
    this.#own = new Timetable(typeof times === 'string' ? new CronExpression(times, timezone) : times);
    this.#cron = typeof times === 'string' ? times : undefined;
    this.#timezone = timezone;
    this.#plan = { since: Math.floor(now), earlier: [] };
    this.planned = plannedTimes(this.#own, () => this.#plan);
  }

  /** Called after each read. The first one decides which times before this process started were planned. */
  observe(past: PastRuns): void {
    if (this.#hasReadStore) return;
    const startedAt = this.#plan.since;
    const stored = currentDeployment(past);
    const isUnchanged = stored === undefined ? this.#hasPlanned(past.record) : this.#matches(stored);
    const isFirst = stored === undefined && past.record === undefined;
    if (isFirst) this.#plan = { since: past.since ?? startedAt, earlier: [] };
    else if (isUnchanged) this.#plan = stored ?? { since: 0, earlier: [] };
    else this.#plan = { since: startedAt, earlier: unfinishedTimes(past, stored, startedAt) };
    this.applyFrom(startedAt);
    this.#hasReadStore = true;
  }

  /** Makes the timetable apply from `now` at the latest, because the deployment was timed by a clock that was ahead. */
  applyFrom(now: number): void {
    const { since, earlier } = this.#plan;
    if (since > now) this.#plan = { since: Math.floor(now), earlier: earlier.filter((at) => at <= now) };
  }

  /** Returns the time from which this process must replace the key, which is Infinity if the key describes it. */
  replaceAt(past: PastRuns): number {
    const stored = currentDeployment(past);
    if (stored === undefined) return 0;
    if (this.#matches(stored)) return Number.POSITIVE_INFINITY;
    if (this.#plan.since > stored.since) return 0;
    return (stored.next ?? stored.at) + ABANDONED_AFTER_MS;
  }

  toStored({ record }: PastRuns, now: number): StoredDeployment {
    const at = Math.floor(now);
    const next = this.planned.next(at);
    return {
      cron: this.#cron,
      timezone: this.#timezone,
      since: this.#plan.since,
      earlier: this.#plan.earlier.filter((time) => record === undefined || time > finishedUpTo(record)),
      at,
      next: Number.isFinite(next) ? next : null,
    };
  }

  #matches(stored: StoredDeployment): boolean {
    const { cron, timezone } = stored;
    if (cron !== undefined && this.#cron !== undefined) return cron === this.#cron && timezone === this.#timezone;
    return plannedTimes(this.#own, () => stored).next(stored.at) === (stored.next ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Without the key, the last run is the only evidence of the previous timetable. A gap before it proves no change,
   * because runs can fail or be skipped.
   */
  #hasPlanned(record: RunRecord | undefined): boolean {
    return record !== undefined && this.#own.next(record.at - 1) === record.at;
  }
}

function currentDeployment({ deployment, record }: PastRuns): StoredDeployment | undefined {
  return deployment !== undefined && deployment.at >= (record?.at ?? 0) ? deployment : undefined;
}

function finishedUpTo({ state, at, missedAfter }: RunRecord): number {
  return state === 'done' ? at : missedAfter;
}

function plannedTimes(own: Timetable, plan: () => Plan): Timetable {
  return new Timetable({
    nextRun: (after) => {
      const { since, earlier } = plan();
      const at = earlier.find((time) => time > after.getTime()) ?? own.next(Math.max(after.getTime(), since));
      return Number.isFinite(at) ? new Date(at) : null;
    },
  });
}

/** Returns the times up to `now` that the previous timetable has planned, and whose runs have not finished. */
function unfinishedTimes({ record, since }: PastRuns, stored: StoredDeployment | undefined, now: number): number[] {
  const after = record === undefined ? (since ?? now) : finishedUpTo(record);
  const previous = stored && previousTimes(stored);
  const times = [...(previous?.between(after, now, MISSED_MAX + 1).map(Number) ?? []), previous?.newest(after, now)];
  const known = [...times, record?.at, ...(stored?.earlier ?? []), stored?.next];
  const unfinished = known.filter(isInteger).filter((at) => at > after && at <= now);
  const sorted = [...new Set(unfinished)].sort((a, b) => a - b);
  // One time beyond the limit shows that the list is incomplete.
  return sorted.filter((_, index) => index <= MISSED_MAX || index === sorted.length - 1);
}

function previousTimes(stored: StoredDeployment): Timetable | undefined {
  if (stored.cron === undefined) return undefined;
  try {
    return plannedTimes(new Timetable(new CronExpression(stored.cron, stored.timezone)), () => stored);
  } catch {
    return undefined; // A newer version may accept more expressions, and another machine may know more time zones.
  }
}
