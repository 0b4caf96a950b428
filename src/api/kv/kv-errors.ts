/** Errors returned by the key-value store. Each has a stable `code`. */
import { TooLargeError } from '../../base/arguments.ts';
import { unreachable } from '../../base/assert.ts';
import { FunkError } from '../../base/errors.ts';
import type { KvReply } from '../../model/kv/kv.ts';
import type { StoreResponse } from '../../model/kv/store-request.ts';
import { OutcomeUnknownError, RefusedError, StoppedError, StorageShortError } from '../handle-errors.ts';

export { TooLargeError };

/**
 * No leader was found in time (four seconds by default), or the leader lost its leadership. The request had no effect.
 */
export class NoLeaderError extends FunkError {
  readonly code = 'FUNK_NO_LEADER';
}

/** Too many requests are pending in the client, the node or the log. The request had no effect, so retry it later. */
export class BusyError extends FunkError {
  readonly code = 'FUNK_BUSY';
}

/** The store has reached its size limit, and the request had no effect. Delete some keys before retrying. */
export class StoreFullError extends FunkError {
  readonly code = 'FUNK_STORE_FULL';
}

/** A key is empty, or a transaction has too many operations or writes a key twice. The request had no effect. */
export class InvalidKvRequestError extends FunkError {
  readonly code = 'FUNK_INVALID_KV_REQUEST';
}

/**
 * The session was idle for an hour, was closed, or belongs to another cluster. This attempt had no effect, but an
 * earlier one may have taken effect.
 */
export class SessionExpiredError extends FunkError {
  readonly code = 'FUNK_SESSION_EXPIRED';
}

/**
 * The client violated the session protocol by repeating an acknowledged request or leaving too many unacknowledged. The
 * request had no effect.
 */
export class SessionMisusedError extends FunkError {
  readonly code = 'FUNK_SESSION_MISUSED';
}

/** The write took effect, but its result is not available because it was too large to store or return. */
export class ReplyGoneError extends FunkError {
  readonly code = 'FUNK_REPLY_GONE';
}

export type KvDone = Extract<KvReply, { kind: 'done' }>;

/** Returns the error for a request that did not succeed. */
export function storeError(response: Exclude<StoreResponse, { kind: 'done' }>): Error {
  const { reason } = response;
  if (response.kind === 'unknown')
    return response.isCommitted === true ? new ReplyGoneError(reason) : new OutcomeUnknownError(reason);
  const { code } = response;
  switch (code) {
    case 'NO_LEADER':
      return new NoLeaderError(reason);
    case 'BUSY':
    case 'SESSIONS_FULL':
      return new BusyError(reason);
    case 'TOO_LARGE':
      return new TooLargeError(reason);
    case 'STORAGE_FULL':
      return new StorageShortError(reason);
    case 'NOT_A_MEMBER':
      return new RefusedError(reason);
    case 'STOPPED':
      return new StoppedError(reason);
    case 'SESSION_EXPIRED':
      return new SessionExpiredError(reason);
    case 'SESSION_STALE':
    case 'SESSION_WINDOW':
      return new SessionMisusedError(reason);
    case 'INVALID':
      return new InvalidKvRequestError(reason);
    case 'NO_SPACE':
      return new StoreFullError(reason);
    default:
      return unreachable(code);
  }
}

/** Reconstructs an error from a `code` received over gRPC. Returns undefined for unknown codes. */
export function kvErrorFromCode(code: string, message: string): FunkError | undefined {
  const known = BY_CODE[code];
  return known === undefined ? undefined : new known(message);
}

const BY_CODE: Readonly<Record<string, new (message: string) => FunkError>> = {
  FUNK_NO_LEADER: NoLeaderError,
  FUNK_BUSY: BusyError,
  FUNK_TOO_LARGE: TooLargeError,
  FUNK_STORE_FULL: StoreFullError,
  FUNK_INVALID_KV_REQUEST: InvalidKvRequestError,
  FUNK_SESSION_EXPIRED: SessionExpiredError,
  FUNK_SESSION_MISUSED: SessionMisusedError,
  FUNK_REPLY_GONE: ReplyGoneError,
  FUNK_OUTCOME_UNKNOWN: OutcomeUnknownError,
  FUNK_REFUSED: RefusedError,
  FUNK_STOPPED: StoppedError,
  FUNK_STORAGE_FULL: StorageShortError,
};
