/** Failure reporters for server tests. */
import type { ReportFailure } from '../src/model/node/contained-failures.ts';

/**
 * A reporter for tests that expect no internal error. It turns a report into an uncaught exception, which fails the
 * test file.
 */
export const failTest: ReportFailure = (error, operation) => {
  setImmediate(() => {
    throw new Error(`${operation} reported an internal error`, { cause: error });
  });
};

export interface RecordedFailures {
  readonly report: ReportFailure;
  readonly reported: { readonly error: unknown; readonly operation: string }[];
}

/** Returns a reporter that records failures, for tests that inject an internal error. */
export function recordFailures(): RecordedFailures {
  const reported: RecordedFailures['reported'] = [];
  return { report: (error, operation) => void reported.push({ error, operation }), reported };
}
