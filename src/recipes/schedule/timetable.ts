/** Looks up a schedule's run times. All times are in Unix milliseconds. */
import { types } from 'node:util';
import { InvalidArgumentError } from '../../base/arguments.ts';
import type { CronTimes } from './cron.ts';

const LOOK_BACK_MS = 4_000;

export class Timetable {
  readonly #times: CronTimes;

  constructor(times: CronTimes) {
    this.#times = times;
  }

  /** Returns the next scheduled time, or Infinity if there is none. */
  next(after: number): number {
    const time = this.#times.nextRun(new Date(after));
    if (time === null) return Number.POSITIVE_INFINITY;
    // Without this check, the searches below would never terminate.
    if (!(types.isDate(time) && time.getTime() > after))
      throw new InvalidArgumentError('times.nextRun(after) must return null or a Date later than its argument');
    return time.getTime();
  }

  /**
   * Returns the latest scheduled time that is after `after` and no later than `upTo`. The range may contain millions of
   * run times, so it is searched backward in increasingly large windows.
   */
  newest(after: number, upTo: number): number | undefined {
    const first = this.next(after);
    if (first > upTo) return undefined;
    if (this.next(first) > upTo) return first;
    for (let backMs = LOOK_BACK_MS; ; backMs *= 4) {
      const from = Math.max(after, upTo - backMs);
      let newest: number | undefined;
      for (let time = this.next(from); time <= upTo; time = this.next(time)) newest = time;
      if (newest !== undefined || from === after) return newest;
    }
  }

  /** Returns the first `limit` scheduled times between `after` and `before`. */
  between(after: number, before: number, limit: number): Date[] {
    const times: Date[] = [];
    for (let time = this.next(after); time < before && times.length < limit; time = this.next(time))
      times.push(new Date(time));
    return times;
  }
}
