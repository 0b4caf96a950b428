/** Reports errors from background work. Neither an error nor a failing callback may crash the process. */
import { inspect, types } from 'node:util';
import { errorMessage } from '../model/text/error-text.ts';
import { emitWarning } from '../io/process-warning.ts';

export type ErrorListener = (error: unknown) => void;

/** The maximum length of an error message that is written to the store. */
export const STORED_CHARS_MAX = 1_000;

/**
 * Returns a listener that passes errors to `onError`. If `onError` is not given, or if it fails itself, a process
 * warning is emitted instead. `what` identifies the recipe in the warning, such as `schedule report`.
 */
export function errorReporter(what: string, onError?: ErrorListener): ErrorListener {
  if (onError === undefined) return (error) => warn(what, error);
  return (error) => callGuarded(`onError of ${what}`, () => onError(error));
}

/** Calls the callback. If it throws or rejects, the error is emitted as a process warning. */
export function callGuarded(what: string, callback: () => unknown): void {
  try {
    Promise.resolve(callback()).catch((error: unknown) => warn(what, error));
  } catch (error) {
    warn(what, error);
  }
}

/** Converts any thrown value to a message. */
export function describeError(error: unknown): string {
  const message = errorMessage(error);
  return (message === '[object Object]' ? inspect(error, { customInspect: false }) : message).slice(
    0,
    STORED_CHARS_MAX,
  );
}

function warn(what: string, error: unknown): void {
  const stack = types.isNativeError(error) && !('code' in error) ? error.stack?.replace(error.message, '') : undefined;
  emitWarning(`${what}: ${describeError(error)}`, { stack });
}
