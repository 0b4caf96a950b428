/** Keeps selected uncaught errors from ending the process. All others stay fatal. */

/** Returns a function that reports the error, or undefined if the error must not be contained. */
export type ErrorClaim = (error: unknown) => (() => void) | undefined;

const CLAIMS: Set<ErrorClaim> = new Set();

/**
 * Contains the uncaught exceptions and unhandled rejections that `claim` accepts, until the returned function is called.
 * The application's own handlers take precedence. The process has one listener for as long as there is a claim.
 */
export function containUncaught(claim: ErrorClaim): () => void {
  CLAIMS.add(claim);
  if (!process.listeners('uncaughtExceptionMonitor').includes(onUncaught))
    process.on('uncaughtExceptionMonitor', onUncaught);
  return () => {
    CLAIMS.delete(claim);
    if (CLAIMS.size === 0) process.off('uncaughtExceptionMonitor', onUncaught);
  };
}

/**
 * A monitor runs before the handlers, so it can add one for this error alone. A listener for `unhandledRejection` would
 * silence every rejection, and override `--unhandled-rejections`.
 */
function onUncaught(error: unknown): void {
  if (process.listenerCount('uncaughtException') > 0 || process.hasUncaughtExceptionCaptureCallback()) return;
  for (const claim of CLAIMS) {
    const report = claim(error);
    if (report !== undefined) return void process.once('uncaughtException', report);
  }
}
