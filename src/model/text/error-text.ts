/** Converts thrown values to text. Any value can be thrown, so these functions accept anything and never throw. */

/** Returns the message of an error, or the string form of any other value. */
export function errorMessage(error: unknown): string {
  return readErrorField(error, 'message');
}

/** Returns the stack trace of an error, or its message if it has none. */
export function errorStack(error: unknown): string {
  return readErrorField(error, 'stack');
}

/** Works like `String(error)`, but never throws. */
export function errorText(error: unknown): string {
  try {
    return String(error);
  } catch {
    return errorMessage(error);
  }
}

function readErrorField(error: unknown, field: 'message' | 'stack'): string {
  try {
    // Avoid `instanceof Error`, because under Jest, Node.js's own errors come from another realm.
    const fields = error as Partial<Error> | null | undefined;
    return String(fields?.[field] ?? fields?.message ?? error);
  } catch {
    return 'a value that cannot be converted to text';
  }
}

/**
 * A deadline can cut a call's last attempt short, for example during a TLS handshake. Only an earlier attempt then
 * knows the cause, such as a certificate for another name.
 */
export function withEarlierError(timeout: string, earlier: unknown): string {
  return earlier === undefined ? timeout : `${timeout} (an earlier attempt failed: ${errorMessage(earlier)})`;
}
