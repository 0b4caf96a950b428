/** Helpers for calls that the caller can abort. */
import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

interface AbortListeners {
  readonly callbacks: Set<() => void>;
  readonly dispatch: () => void;
}

const LISTENERS: WeakMap<AbortSignal, AbortListeners> = new WeakMap();

/**
 * Calls `callback` when the signal is aborted, and returns a function that cancels this. All callbacks share one event
 * listener, because Node.js warns about an eleventh listener, and searches the whole list to add or remove one.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => undefined;
  const { callbacks, dispatch } = LISTENERS.get(signal) ?? listenTo(signal);
  callbacks.add(callback);
  return () => {
    const wasListed = callbacks.delete(callback);
    if (!wasListed || callbacks.size > 0) return;
    LISTENERS.delete(signal);
    signal.removeEventListener('abort', dispatch);
  };
}

/** Resolves when the signal is aborted, which may already be the case. */
export function whenAborted(signal: AbortSignal): Promise<void> {
  return signal.aborted ? Promise.resolve() : new Promise((resolve) => void onAbort(signal, resolve));
}

function listenTo(signal: AbortSignal): AbortListeners {
  const callbacks = new Set<() => void>();
  const dispatch = (): void => {
    for (const callback of callbacks) callback();
  };
  const listeners = { callbacks, dispatch };
  LISTENERS.set(signal, listeners);
  signal.addEventListener('abort', dispatch, { once: true });
  return listeners;
}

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
    let stopListening: (() => void) | undefined;
    const settled = (): void => {
      isSettled = true;
      stopListening?.();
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
    if (isSettled || signal === undefined) return;
    stopListening = onAbort(signal, () => {
      settled();
      abandon();
      reject(signal.reason as Error);
    });
  });
}

/** Resolves after `ms`, or rejects with the signal's abort reason. It resolves early if `wake` is aborted meanwhile. */
export function sleep(
  ms: number,
  signal?: AbortSignal,
  timers: Timers = SYSTEM_TIMERS,
  wake?: AbortSignal,
): Promise<void> {
  return abortable(signal, (resolve) => {
    const cancel = (): void => {
      timer.cancel();
      stopListening();
    };
    const finish = (): void => {
      cancel();
      resolve();
    };
    const timer = timers.after(ms, finish);
    const stopListening = onAbort(wake, finish);
    return cancel;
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
