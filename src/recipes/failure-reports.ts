/** Where the errors of background work go. Neither an error nor a failing callback may end the process. */
import { errorMessage } from '../model/text/error-text.ts';

export type ErrorListener = (error: unknown) => void;

/** Longest error text that is written to the store. */
const STORED_CHARS_MAX = 1_000;

/** Passes errors to `onError`. Without one, or when it fails itself, they become process warnings. `what` names the recipe: `schedule report`. */
export function errorReporter(what: string, onError?: ErrorListener): ErrorListener {
  if (onError === undefined) return (error) => warn(what, error);
  return (error) => callGuarded(`onError of ${what}`, () => onError(error));
}

/** What the callback throws or rejects with becomes a process warning. */
export function callGuarded(what: string, callback: () => unknown): void {
  try {
    Promise.resolve(callback()).catch((error: unknown) => warn(what, error));
  } catch (error) {
    warn(what, error);
  }
}

/** For anything that can be thrown. */
export function describeError(error: unknown): string {
  return errorMessage(error).slice(0, STORED_CHARS_MAX);
}

function warn(what: string, error: unknown): void {
  const detail = error instanceof Error && !('code' in error) ? error.stack : undefined;
  process.emitWarning(`${what}: ${describeError(error)}`, { type: 'FunknodeWarning', ...(detail && { detail }) });
}
