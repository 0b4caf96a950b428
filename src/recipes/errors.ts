/** Errors of the recipes. `code` is stable. */
import { FunkError } from '../base/errors.ts';

/** What was held is not held any more: the lease has run out, or somebody deleted its key. The message says which. */
export class LostError extends FunkError {
  readonly code = 'FUNK_LOST';
}

/** The store refused the request: no permission, no space, a wrong password. Nothing changed. */
export class StoreRefusedError extends FunkError {
  readonly code = 'FUNK_STORE_REFUSED';
}

/** The coordination was closed. */
export class CoordinationClosedError extends FunkError {
  readonly code = 'FUNK_COORDINATION_CLOSED';
}

/** A scheduled run or a queue's item was aborted, skipped or given up. The message names it and the cause. Passed to `onError`. */
export class WorkFailedError extends FunkError {
  readonly code = 'FUNK_WORK_FAILED';
}

/** The clock of this process was set, or disagrees with that of another process of the schedule. Passed to `onError`; the schedule continues. */
export class ClockSkewError extends FunkError {
  readonly code = 'FUNK_CLOCK_SKEW';
}
