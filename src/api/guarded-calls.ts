/** Calls of the application's code, which may throw. */
import type { NodeEvent } from '../model/node-event.ts';

/** Calls code of the application. What it throws becomes an uncaught exception, and the result is undefined. */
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

/** What a subscriber throws becomes an uncaught exception; the turn and other subscribers go on. */
export function callListener(listener: (event: NodeEvent) => void, event: NodeEvent): void {
  callGuarded(() => listener(event));
}

export function callListenerSoon(listener: (event: NodeEvent) => void, event: NodeEvent): () => void {
  let isWanted = true;
  // Not queueMicrotask, which the fake timers of Jest replace.
  void Promise.resolve().then(() => {
    if (isWanted) callListener(listener, event);
  });
  return () => {
    isWanted = false;
  };
}
