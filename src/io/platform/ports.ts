/** Why a port cannot be bound. */

/** Whether another port may work. Windows reports EACCES for a port that is used exclusively or that Hyper-V has reserved. */
export function isPortUnavailable(error: unknown): boolean {
  const codes = process.platform === 'win32' ? ['EADDRINUSE', 'EACCES'] : ['EADDRINUSE'];
  for (let cause = error; typeof cause === 'object' && cause !== null; cause = (cause as Error).cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (codes.some((one) => code === one || String(message).includes(one))) return true;
  }
  return false;
}
