/** Helpers for calling application code, which may throw. */
import type { NodeEvent } from '../model/node-event.ts';

/** Calls application code. If it throws, the error becomes an uncaught exception, and the result is undefined. */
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
 * Calls a subscriber. If it throws, the error becomes an uncaught exception, and the turn and the other subscribers
 * continue.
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
