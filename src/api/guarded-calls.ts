/** Helpers for calling application code, which may throw. */
import { AsyncResource } from 'node:async_hooks';
import type { NodeEvent } from '../model/node/node-event.ts';
import { emitWarning } from '../io/process-warning.ts';

/**
 * Wraps an application's listener, so that it runs in the async context in which it was added, and never throws. If it
 * throws or rejects, the error is uncaught, as with an `EventEmitter`. A warning says so before that ends the process.
 */
export function guardListener<Arguments extends unknown[]>(
  method: string,
  listener: (...args: Arguments) => unknown,
): (...args: Arguments) => void {
  const scope = new AsyncResource('FunknodeListener');
  const warnUnlessHandled = (...events: readonly string[]): void => {
    if (events.some((event) => process.listenerCount(event) > 0)) return;
    const text = `a listener that was passed to ${method}() has failed, which ends the process: catch errors inside the listener`;
    emitWarning(text);
  };
  const onRejected = (error: unknown): never => {
    warnUnlessHandled('uncaughtException', 'unhandledRejection');
    throw error;
  };
  return (...args) => {
    try {
      const result = scope.runInAsyncScope(listener, undefined, ...args);
      if (result !== undefined) void Promise.resolve(result).catch(onRejected);
    } catch (error) {
      warnUnlessHandled('uncaughtException');
      throwUncaught(error);
    }
  };
}

function throwUncaught(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}

/**
 * Calls a subscriber of a node's handle. If it throws, the error is rethrown as an uncaught exception, without
 * interrupting the current turn or the other subscribers.
 */
export function callListener<Event>(listener: (event: Event) => void, event: Event): void {
  try {
    listener(event);
  } catch (error) {
    throwUncaught(error);
  }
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
