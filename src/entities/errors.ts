/** The errors of entity calls. */
import { FunkError } from '../base/errors.ts';

/** docs/entities.md lists the meaning of each code. */
export type EntityErrorCode =
  | 'FUNK_BUSY'
  | 'FUNK_CALL_CYCLE'
  | 'FUNK_CLOCK_SKEW'
  | 'FUNK_ENTITIES_REFUSED'
  | 'FUNK_FORBIDDEN'
  | 'FUNK_OUTCOME_UNKNOWN'
  | 'FUNK_REPLY_GONE'
  | 'FUNK_STOPPED'
  | 'FUNK_STORE_REFUSED'
  | 'FUNK_TIMED_OUT'
  | 'FUNK_TOO_LARGE'
  | 'FUNK_UNKNOWN_METHOD'
  | 'FUNK_UNSUPPORTED_VALUE';

/**
 * A call failed for a reason other than an error in its method. The entity's state is unchanged, unless the code is
 * `FUNK_OUTCOME_UNKNOWN` (it may have changed) or `FUNK_REPLY_GONE` (it has changed).
 */
export class EntityError extends FunkError {
  readonly code: EntityErrorCode;

  constructor(code: EntityErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
