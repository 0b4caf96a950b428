/**
 * Exit codes for failures that are not caused by the settings or the disk. For the full table, see "Exit codes" in
 * process.md.
 */

/** An unexpected error outside the core that could not be confined to one request or event. */
export const EXIT_FAILED = 1;
/** EX_SOFTWARE: an invariant in the core was violated. */
export const EXIT_BROKEN = 70;
/** EX_OSERR: the process or the system has run out of file descriptors. */
export const EXIT_NO_DESCRIPTORS = 71;
/** EX_TEMPFAIL: the node stopped before a spare node had taken over its vote. */
export const EXIT_NOT_REPLACED = 75;

/** Returns true if a system error code means that no file descriptors are left. */
export function isOutOfDescriptors(errno: unknown): boolean {
  return errno === 'EMFILE' || errno === 'ENFILE';
}
/** The node has found that its data belongs to a secured cluster. The code is the same as for invalid settings. */
export const EXIT_UNSECURED = 78;
