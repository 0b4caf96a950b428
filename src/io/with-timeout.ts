/** Waits for a promise with a timeout. */
import type { Timers } from '../model/ports/timers.ts';
import { SYSTEM_TIMERS } from './system-timers.ts';

/** Resolves with true if the promise resolved or rejected in time. */
export function settledWithin(
  work: Promise<unknown>,
  limitMs: number,
  timers: Timers = SYSTEM_TIMERS,
): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = timers.after(limitMs, () => resolve(false));
    const onSettled = (): void => {
      timer.cancel();
      resolve(true);
    };
    work.then(onSettled, onSettled);
  });
}
