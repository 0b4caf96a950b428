/** The exit codes of `funknode`, which are listed in docs/reference/process.md. */
import { EXIT_BROKEN, EXIT_FAILED, EXIT_NO_DESCRIPTORS, isOutOfDescriptors } from '../../src/model/node/exit-codes.ts';

export const EXIT_DONE = 0;
export const EXIT_USAGE = 2;
/** The exit code for invalid settings, a port that is in use, or a locked data directory. */
export const EXIT_SETTINGS = 78;

/**
 * Derives the exit code from the `exitCode` of the error or its causes. System errors related to addresses and ports
 * are treated as invalid settings.
 */
export function exitCodeOf(error: unknown): number {
  const causes: (Error & { readonly exitCode?: unknown; readonly code?: unknown; readonly errno?: unknown })[] = [];
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) causes.push(cause);
  if (causes.some(({ code, errno }) => isOutOfDescriptors(code) || isOutOfDescriptors(errno)))
    return EXIT_NO_DESCRIPTORS;
  for (const { name, exitCode, code } of causes) {
    if (name === 'InvariantError') return EXIT_BROKEN;
    // In the public API, errors from the node thread and the log thread have exit code 70, but they do not indicate an
    // error in the core.
    if (typeof exitCode === 'number' && exitCode !== EXIT_BROKEN) return exitCode;
    if (code === 'EADDRINUSE' || code === 'EADDRNOTAVAIL' || code === 'EACCES') return EXIT_SETTINGS;
    if (code === 'FUNK_DISCOVERY') return EXIT_SETTINGS;
  }
  return EXIT_FAILED;
}
