/** Calls that their caller can abort. */
import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

/**
 * Settles as `begin` says. When `signal` is aborted first, it rejects with the reason of the signal and calls what `begin` returned, which
 * lets go of the work.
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

/** Settles as `work` does, unless `ms` are over first: then it rejects with `late()`. The work goes on. */
export function withTimeLimit<T>(
  work: Promise<T>,
  ms: number,
  late: () => Error,
  signal?: AbortSignal,
  timers: Timers = SYSTEM_TIMERS,
): Promise<T> {
  return abortable(signal, (resolve, reject) => {
    const timer = timers.after(ms, () => reject(late()));
    work.then(resolve, reject).finally(() => timer.cancel());
    return () => timer.cancel();
  });
}
