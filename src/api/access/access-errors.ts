/** Refusals of who asks, not of what is asked. `code` is stable; nothing has changed. */
import { FunkError } from '../../base/errors.ts';
import type { Refusal } from '../../model/access.ts';
import { NoLeaderError } from '../kv/kv-errors.ts';

/** The caller has shown no valid certificate, token or password. */
export class UnknownCallerError extends FunkError {
  readonly code = 'FUNK_UNKNOWN_CALLER';
}

/** The caller is known, and lacks the right. */
export class ForbiddenError extends FunkError {
  readonly code = 'FUNK_FORBIDDEN';
}

export function errorOfRefusal({ kind, reason }: Refusal): FunkError {
  if (kind === 'unready') return new NoLeaderError(reason);
  return kind === 'unknown' ? new UnknownCallerError(reason) : new ForbiddenError(reason);
}
