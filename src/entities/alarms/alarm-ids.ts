/**
 * Identifies an entity's alarms, so that the calls that `onAlarm` makes take effect once even if it runs again.
 *
 * The entity acts as the caller (receipts.ts). Its floor is the oldest alarm whose nested calls may still be running,
 * because `onAlarm` has given them up or was interrupted. Those alarms are saved in its row for the next owner.
 */
import { digest } from '../digest.ts';
import type { Job } from '../hosting/job.ts';
import { type CallId, ID_LIFETIME_MS } from '../calls/messages.ts';
import { CLOCK_SKEW_MS } from '../store/receipts.ts';

export const ALARM_TIMEOUT_MS = 30_000;
const LIFETIME_MS = ALARM_TIMEOUT_MS + ID_LIFETIME_MS + CLOCK_SKEW_MS;

/** An alarm's number, and the time in Unix milliseconds after which nothing runs under it. */
export type BusyAlarm = readonly [number: number, until: number];

export class AlarmIds {
  readonly #wall: () => number;
  /** The job is known only to the owner that has run it. */
  readonly #alarms: Map<BusyAlarm, Job | undefined>;

  constructor(wall: () => number, saved: readonly BusyAlarm[] = []) {
    this.#wall = wall;
    this.#alarms = new Map(saved.map((alarm) => [alarm, undefined]));
  }

  /** Returns the ID under which `job` runs the alarm with the number `seq`. */
  take(job: Job, seq: number): CallId {
    const earlier = this.busy().flatMap(([number]) => (number < seq ? number : []));
    // After `waitFor`, the same job runs the alarm again.
    if (![...this.#alarms].some(([[number], known]) => known === job && number === seq)) this.#add(job, seq);
    // The alarms since the last busy one share a root, so that their receipts replace each other despite the floor.
    const root = earlier.length === 0 ? undefined : `@${Math.max(...earlier)}`;
    return { caller: digest(job.request.entity), slot: '', seq, floor: Math.min(seq, ...earlier), root };
  }

  #add(job: Job, seq: number): void {
    const alarm: BusyAlarm = [seq, Math.ceil(this.#wall()) + LIFETIME_MS];
    this.#alarms.set(alarm, job);
    const { onFinished } = job;
    job.onFinished = () => {
      this.#alarms.delete(alarm);
      onFinished?.();
    };
  }

  addInterrupted(number: number): void {
    const others = this.busy().filter((alarm) => alarm[0] === number);
    for (const alarm of others) this.#alarms.delete(alarm);
    this.#alarms.set([number, Math.ceil(this.#wall()) + LIFETIME_MS], undefined);
  }

  busy(): BusyAlarm[] {
    const now = this.#wall();
    for (const [alarm, job] of this.#alarms) if (job === undefined && alarm[1] <= now) this.#alarms.delete(alarm);
    return [...this.#alarms].flatMap(([alarm, job]) => (job?.isBusy === false ? [] : [alarm]));
  }
}
