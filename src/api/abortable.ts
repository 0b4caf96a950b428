/** Helpers for calls that the caller can abort. */
import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

/**
 * Returns a promise that is settled by `begin`. If `signal` is aborted first, the promise rejects with the abort
 * reason, and the function returned by `begin` is called to abandon the work.
 */
export function abortable<T>(
  signal: AbortSignal | undefined,
  begin: (resolve: (value: T) => void, reject: (error: unknown) => void) => () => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    let isSettled = false;
    const onAbort = (): void => {
      abandon();
      reject(signal?.reason as Error);
    };
    const settled = (): void => {
      isSettled = true;
      signal?.removeEventListener('abort', onAbort);
    };
    const abandon = begin(
      (value) => {
        settled();
        resolve(value);
      },
      (error) => {
        settled();
        reject(error as Error);
      },
    );
    if (!isSettled) signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/**
 * Returns a promise that settles with the outcome of `work`, or rejects with `createTimeoutError()` if `ms`
 * milliseconds pass first. The work is not canceled.
 */
export function withTimeLimit<T>(
  work: Promise<T>,
  ms: number,
  createTimeoutError: () => Error,
  signal?: AbortSignal,
  timers: Timers = SYSTEM_TIMERS,
): Promise<T> {
  return abortable(signal, (resolve, reject) => {
    const timer = timers.after(ms, () => reject(createTimeoutError()));
    work.then(resolve, reject).finally(() => timer.cancel());
    return () => timer.cancel();
  });
}
