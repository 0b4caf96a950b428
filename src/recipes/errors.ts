/** The errors that recipes throw. Their `code` values are stable. */
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import { FunkError } from '../base/errors.ts';
import { UnreachableError } from '../client/client-errors.ts';

/**
 * A lock, permit, leadership or key has been lost, because the lease expired or its key was deleted. The message
 * explains the cause.
 */
export class LostError extends FunkError {
  readonly code = 'FUNK_LOST';
}

/**
 * The store rejected the request, for example because of missing permissions, lack of space, or a wrong password.
 * Nothing has changed.
 */
export class StoreRefusedError extends FunkError {
  readonly code = 'FUNK_STORE_REFUSED';
}

/** The `Coordination` instance was closed, or its node was stopped. */
export class CoordinationClosedError extends FunkError {
  readonly code = 'FUNK_COORDINATION_CLOSED';
}

/**
 * A transaction was used after its function had returned or thrown, so the call had no effect. Await all work inside
 * the function.
 */
export class TransactionEndedError extends FunkError {
  readonly code = 'FUNK_TRANSACTION_ENDED';
}

/**
 * A job of `once` has completed and does not run again, but its result could not be stored. Every call with that name
 * rejects with this error.
 */
export class ResultNotStoredError extends FunkError {
  readonly code = 'FUNK_RESULT_NOT_STORED';
}

/**
 * An item was not put into a queue, or a dead letter was not retried, because a waiting, delayed or active item has its
 * ID. Try again when that item has finished, remove it, or use a new ID.
 */
export class IdInUseError extends FunkError {
  readonly code = 'FUNK_ID_IN_USE';
}

/**
 * A scheduled run or a queue item was aborted, skipped or abandoned. The message identifies the run or item and
 * explains the cause. This error is passed to `onError`.
 */
export class WorkFailedError extends FunkError {
  readonly code = 'FUNK_WORK_FAILED';
}

/**
 * This process's clock was changed, or disagrees with the clock of another process that runs the schedule. This error
 * is passed to `onError`, and the schedule continues.
 */
export class ClockSkewError extends FunkError {
  readonly code = 'FUNK_CLOCK_SKEW';
}

/** Returns true if the store did not respond or the lease was lost, in which case a retry may succeed. */
export function isOutage(error: unknown): boolean {
  return error instanceof UnreachableError || error instanceof OutcomeUnknownError || error instanceof LostError;
}
