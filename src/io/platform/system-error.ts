/** Error codes of system calls, such as `ENOENT`. */

export function hasCode(error: unknown, codes: readonly string[]): boolean {
  // Not `instanceof Error`: under Jest, Node.js's own errors come from another realm.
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
