/** Authentication and authorization errors. Each has a stable `code`, and means that the request had no effect. */
import { FunkError } from '../../base/errors.ts';
import type { Refusal } from '../../model/security/access.ts';
import { NoLeaderError } from '../kv/kv-errors.ts';

/** The caller did not present a valid certificate, token or password. */
export class UnknownCallerError extends FunkError {
  readonly code = 'FUNK_UNKNOWN_CALLER';
}

/**
 * The caller does not have the required permission, or protected mode does not trust its address. A remote client gets
 * it as the `reason` of a `CallRefusedError`.
 */
export class ForbiddenError extends FunkError {
  readonly code = 'FUNK_FORBIDDEN';
}

export function toAccessError({ kind, reason }: Refusal): FunkError {
  if (kind === 'unready' || kind === 'unverified') return new NoLeaderError(reason);
  return kind === 'unknown' ? new UnknownCallerError(reason) : new ForbiddenError(reason);
}
