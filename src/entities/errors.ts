/** The errors of entity calls. */
import { FunkError } from '../base/errors.ts';

/** The codes of {@link EntityError}. */
export type EntityErrorCode =
  /** Too many calls are waiting, or too many entities are busy. The message names the limit. Retry later. */
  | 'FUNK_BUSY'
  /** The call would wait for itself. */
  | 'FUNK_CALL_CYCLE'
  /** The caller's clock is more than a minute behind the owner's. */
  | 'FUNK_CLOCK_SKEW'
  /**
   * This node cannot host entities, because its entity store or its application differs from the cluster's. Check the
   * `postgres` option, and give each application its own `clusterName`.
   */
  | 'FUNK_ENTITIES_REFUSED'
  /** The caller's certificate does not allow the request. */
  | 'FUNK_FORBIDDEN'
  /** The call was sent but got no response, so it may have taken effect. Repeat it only if that is harmless. */
  | 'FUNK_OUTCOME_UNKNOWN'
  /** The call took effect, but its result was lost in a failover. */
  | 'FUNK_REPLY_GONE'
  /** The node has stopped, or its entities were closed. */
  | 'FUNK_STOPPED'
  /** The database rejected the request, or the entity's row is damaged. */
  | 'FUNK_STORE_REFUSED'
  /** The call did not complete in time, and had no effect. */
  | 'FUNK_TIMED_OUT'
  /** The state, an argument or the result exceeds a limit. */
  | 'FUNK_TOO_LARGE'
  /** The owner does not have the class or the method. */
  | 'FUNK_UNKNOWN_METHOD'
  /** The state, an argument or the result contains a value that cannot be copied, or the state would get `NaN`. */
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
