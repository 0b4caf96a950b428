/** Helpers for calling application code, which may throw. */
import { AsyncResource } from 'node:async_hooks';
import type { NodeEvent } from '../model/node-event.ts';
import { applicationErrorReporter } from './application-errors.ts';

/**
 * Wraps an application's listener, so that it runs in the async context in which it was added, and never throws. If it
 * throws or rejects, the error goes to the program's handler for uncaught errors, or else becomes a process warning.
 */
export function guardListener<Arguments extends unknown[]>(
  method: string,
  listener: (...args: Arguments) => unknown,
): (...args: Arguments) => void {
  const scope = new AsyncResource('FunknodeListener');
  const warn = applicationErrorReporter(method, undefined);
  const onRejected = (error: unknown): void => {
    if (hasExceptionHandler() || process.listenerCount('unhandledRejection') > 0) throw error;
    warn(error, 'the listener');
  };
  return (...args) => {
    try {
      const result = scope.runInAsyncScope(listener, undefined, ...args);
      if (result !== undefined) void Promise.resolve(result).catch(onRejected);
    } catch (error) {
      if (hasExceptionHandler()) throwUncaught(error);
      else warn(error, 'the listener');
    }
  };
}

function hasExceptionHandler(): boolean {
  return process.listenerCount('uncaughtException') > 0;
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
export function callListener(listener: (event: NodeEvent) => void, event: NodeEvent): void {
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
