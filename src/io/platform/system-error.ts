/** Helpers for system error codes, such as `ENOENT`. */
import { constants } from 'node:os';
import { errorMessage } from '../../model/text/error-text.ts';

/** Returns the code of a system error. Node.js has no name for some of them, such as `EDQUOT` and `EBADMSG`. */
export function errnoOf(error: unknown): string {
  const { code = 'unknown', errno = 0 } = (error ?? {}) as NodeJS.ErrnoException;
  if (!/^unknown/i.test(code)) return code;
  return Object.entries(constants.errno).find(([, number]) => number === -errno)?.[0] ?? code;
}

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
