/** Exit codes; the table is in docs/operating.md. */
import { EXIT_BROKEN, EXIT_FAILED, EXIT_NO_DESCRIPTORS, isOutOfDescriptors } from '../../src/model/exit-codes.ts';

export const EXIT_DONE = 0;
export const EXIT_USAGE = 2;
/** Invalid settings, a port in use, or a locked data directory. */
export const EXIT_SETTINGS = 78;

/** By the `exitCode` of the error or its causes. Errors of the system about addresses and ports count as invalid settings. */
export function exitCodeOf(error: unknown): number {
  const causes: (Error & { readonly exitCode?: unknown; readonly code?: unknown; readonly errno?: unknown })[] = [];
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) causes.push(cause);
  if (causes.some(({ code, errno }) => isOutOfDescriptors(code) || isOutOfDescriptors(errno)))
    return EXIT_NO_DESCRIPTORS;
  for (const { name, exitCode, code } of causes) {
    if (name === 'InvariantError') return EXIT_BROKEN;
    // Errors of the node's and the log's threads carry 70 in their released interface, but they are not the core's.
    if (typeof exitCode === 'number' && exitCode !== EXIT_BROKEN) return exitCode;
    if (code === 'EADDRINUSE' || code === 'EADDRNOTAVAIL' || code === 'EACCES') return EXIT_SETTINGS;
    if (code === 'FUNK_DISCOVERY') return EXIT_SETTINGS;
  }
  return EXIT_FAILED;
}
