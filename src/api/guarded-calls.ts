/** Helpers for calling application code, which may throw. */
import type { NodeEvent } from '../model/node-event.ts';

/**
 * Calls application code. If it throws, the error is rethrown as an uncaught exception, and this function returns
 * undefined.
 */
export function callGuarded<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    setImmediate(() => {
      throw error;
    });
    return undefined;
  }
}

/**
 * Calls a subscriber. If it throws, the error is rethrown as an uncaught exception, without interrupting the current
 * turn or the other subscribers.
 */
export function callListener(listener: (event: NodeEvent) => void, event: NodeEvent): void {
  callGuarded(() => listener(event));
}

export function callListenerSoon(listener: (event: NodeEvent) => void, event: NodeEvent): () => void {
  let isWanted = true;
  // Avoid `queueMicrotask`, which Jest's fake timers replace.
  void Promise.resolve().then(() => {
    if (isWanted) callListener(listener, event);
  });
  return () => {
    isWanted = false;
  };
}
