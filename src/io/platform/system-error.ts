/** Helpers for the error codes of system calls, such as `ENOENT`. */
import { errorMessage } from '../../model/text/error-text.ts';

export function hasCode(error: unknown, codes: readonly string[]): boolean {
  // `instanceof Error` would fail under Jest, where Node.js's own errors come from another realm.
  return typeof error === 'object' && error !== null && 'code' in error && codes.includes(String(error.code));
}

/** Returns undefined if the call fails with one of the codes. */
export function ignoring<T>(codes: readonly string[], call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (hasCode(error, codes)) return undefined;
    throw error;
  }
}

/** Returns the message of a failed file operation without its trailing system call and path. */
export function messageWithoutPath(error: unknown): string {
  return errorMessage(error).replace(/, \w+ '.*'$/, '');
}
