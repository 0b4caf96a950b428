/** Reports errors from background work. Neither an error nor a failing callback may crash the process. */
import { types } from 'node:util';
import { errorMessage, stackFrames, STORED_ERROR_CHARS_MAX } from '../model/text/error-text.ts';
import { emitWarning } from '../io/process-warning.ts';

export type ErrorListener = (error: unknown) => void;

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

function warn(what: string, error: unknown): void {
  const stack = types.isNativeError(error) && !('code' in error) ? stackFrames(error) : undefined;
  emitWarning(`${what}: ${errorMessage(error, STORED_ERROR_CHARS_MAX)}`, { stack });
}
