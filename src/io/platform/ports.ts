/** Classifies the errors from binding a port. */

/**
 * Returns true if another port might work. Windows reports EACCES for a port that is in exclusive use or reserved by
 * Hyper-V.
 */
export function isPortUnavailable(error: unknown): boolean {
  const codes = process.platform === 'win32' ? ['EADDRINUSE', 'EACCES'] : ['EADDRINUSE'];
  for (let cause = error; typeof cause === 'object' && cause !== null; cause = (cause as Error).cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (codes.some((one) => code === one || String(message).includes(one))) return true;
  }
  return false;
}
