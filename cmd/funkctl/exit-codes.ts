/** The exit codes of `funkctl`, which scripts rely on. */
export const EXIT_DONE = 0;
/** The request was rejected or failed. */
export const EXIT_REFUSED = 1;
export const EXIT_USAGE = 2;
/** No node of the cluster could be reached. */
export const EXIT_UNREACHABLE = 3;
/** The request timed out, so a change may or may not have taken effect. */
export const EXIT_TIMED_OUT = 4;
/** `node rm` has removed the node, but its machine can still access the cluster. */
export const EXIT_KEEPS_ACCESS = 5;

/**
 * The exit code for an unknown result of `funkctl check`, which follows the monitoring plugin convention: 0 OK, 1
 * warning, 2 critical, 3 unknown.
 */
export const EXIT_UNKNOWN = 3;

/** An error that makes the program exit with the given code and message. */
export class ExitError extends Error {
  /** The prefix marks an error whose message is complete, so that its cause is not printed too. */
  readonly code = 'FUNK_COMMAND_FAILED';
  readonly exitCode: number;
  constructor(exitCode: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

const BY_CODE: Readonly<Record<string, number>> = {
  FUNK_UNREACHABLE: EXIT_UNREACHABLE,
  FUNK_TIMED_OUT: EXIT_TIMED_OUT,
  FUNK_OUTCOME_UNKNOWN: EXIT_TIMED_OUT,
  FUNK_INVALID_ENDPOINT: EXIT_USAGE,
  FUNK_INVALID_REQUEST: EXIT_USAGE,
};

/** Maps an error to an exit code by its `code` property, so that this file does not have to load the error classes. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof ExitError) return error.exitCode;
  const code = typeof error === 'object' && error !== null && 'code' in error ? String(error.code) : '';
  return BY_CODE[code] ?? EXIT_REFUSED;
}
