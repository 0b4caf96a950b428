/** A unary call, as its handler and the forwarder see it. */
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { findPolicy } from '../../api/management/methods.ts';
import type { Caller } from '../../model/security/access.ts';

/** The metadata key that counts how many times the call has been forwarded. */
export const HOPS_KEY = 'funk-hops';

export interface UnaryCall<Request> {
  readonly request: Request;
  readonly caller: Caller;
  /** The number of times that the call has been forwarded. */
  readonly hops: number;
  readonly deadline: Date | number;
  /** A signal that is aborted when the caller disconnects or the method times out. */
  readonly signal: AbortSignal;
  /** Whether the response is sent over a connection, and so can be one from `large-responses.ts`. */
  readonly isRemote?: boolean;
}

/** Returns the error for a call without a response. `method` is a name or a path. A read cannot take effect later. */
export function noResponse(what: string, method: string): OutcomeUnknownError {
  const isRead = findPolicy(method.replace(/^\//, ''))?.mutates === false;
  return new OutcomeUnknownError(isRead ? what : `${what}; the request may still take effect`);
}
