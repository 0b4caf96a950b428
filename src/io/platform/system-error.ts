/** Helpers for system error codes, such as `ENOENT`. */
import { errorMessage } from '../../model/text/error-text.ts';

export function hasCode(error: unknown, codes: readonly string[]): boolean {
  // `instanceof Error` would fail under Jest, where Node.js's own errors come from another realm.
  return typeof error === 'object' && error !== null && 'code' in error && codes.includes(String(error.code));
}

/** Runs `call`, and returns undefined if it fails with one of the given error codes. */
export function ignoring<T>(codes: readonly string[], call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (hasCode(error, codes)) return undefined;
    throw error;
  }
}

/** Returns the error message for a failed file operation, without the trailing system call and path. */
export function messageWithoutPath(error: unknown): string {
  return errorMessage(error).replace(/, \w+ '.*'$/, '');
}
