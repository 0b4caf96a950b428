/** Exit codes for failures that are neither the settings' nor the disk's. The full table is in operating.md, Exit codes. */

/** An unexpected error outside the core that could not be confined to one request or event. */
export const EXIT_FAILED = 1;
/** EX_SOFTWARE: an invariant of the core is broken. */
export const EXIT_BROKEN = 70;
/** EX_OSERR: the process or the system has run out of file descriptors. */
export const EXIT_NO_DESCRIPTORS = 71;

/** Whether a system error code says so. */
export function isOutOfDescriptors(errno: unknown): boolean {
  return errno === 'EMFILE' || errno === 'ENFILE';
}
