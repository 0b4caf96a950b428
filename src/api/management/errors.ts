/** The management server's errors. `code` is stable, and status.ts maps each error to a gRPC status. */
import { FunkError } from '../../base/errors.ts';
import type { NodeId } from '../../model/ids.ts';

/** The request is invalid, for example because an ID is missing or a shard does not exist. Nothing was changed. */
export class InvalidRequestError extends FunkError {
  readonly code = 'FUNK_INVALID_REQUEST';
}

/** The node cannot serve the request in its current state. Nothing was changed. */
export class NotOperationalError extends FunkError {
  readonly code = 'FUNK_NOT_OPERATIONAL';
}

/** Another application is attached to the node. Nothing was changed. */
export class AlreadyAttachedError extends FunkError {
  readonly code = 'FUNK_ALREADY_ATTACHED';
}

/** The leader is known, but its management endpoint is not responding. Nothing was changed. */
export class LeaderUnreachableError extends FunkError {
  readonly code = 'FUNK_LEADER_UNREACHABLE';
  constructor(leader: NodeId, why: string, options?: ErrorOptions) {
    super(`leader ${leader}: ${why}`, options);
  }
}

/** The requested node is known, but its management endpoint is not responding. Nothing was changed. */
export class NodeUnreachableError extends FunkError {
  readonly code = 'FUNK_NODE_UNREACHABLE';
  constructor(node: NodeId, why: string, options?: ErrorOptions) {
    super(`node ${node}: ${why}`, options);
  }
}

/** The leader rejected a forwarded request. `status` and `funkCode` are the values that the leader returned. */
export class ForwardedRefusal extends FunkError {
  readonly code = 'FUNK_FORWARDED_REFUSAL';
  readonly status: number;
  /** The stable error code that the leader returned, or an empty string if it returned none. */
  readonly funkCode: string;
  constructor(refusal: { readonly status: number; readonly details: string; readonly funkCode: string }) {
    super(refusal.details);
    this.status = refusal.status;
    this.funkCode = refusal.funkCode;
  }
}

/** The server has too many open streams, or a stream's client is not reading. */
export class StreamLimitError extends FunkError {
  readonly code = 'FUNK_STREAM_LIMIT';
}

/** The caller disconnected before the response was sent. The request may still take effect. */
export class CallerGoneError extends FunkError {
  readonly code = 'FUNK_CALLER_GONE';
}

/** The token does not exist, has expired, or is a single-use token that has already been used. Nothing was changed. */
export class BadTokenError extends FunkError {
  readonly code = 'FUNK_BAD_TOKEN';
}
