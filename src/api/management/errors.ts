/** Errors of the management server. `code` is stable; status.ts maps each to a gRPC status. */
import { FunkError } from '../../base/errors.ts';
import type { NodeId } from '../../model/ids.ts';

/** The request is invalid: an id is missing, a shard does not exist. Nothing changed. */
export class InvalidRequestError extends FunkError {
  readonly code = 'FUNK_INVALID_REQUEST';
}

/** The node cannot answer in its present state. Nothing changed. */
export class NotOperationalError extends FunkError {
  readonly code = 'FUNK_NOT_OPERATIONAL';
}

/** The leader is known but its management endpoint does not answer. Nothing changed. */
export class LeaderUnreachableError extends FunkError {
  readonly code = 'FUNK_LEADER_UNREACHABLE';
  constructor(leader: NodeId, why: string, options?: ErrorOptions) {
    super(`leader ${leader}: ${why}`, options);
  }
}

/** The requested node is known but its management endpoint does not answer. Nothing changed. */
export class NodeUnreachableError extends FunkError {
  readonly code = 'FUNK_NODE_UNREACHABLE';
  constructor(node: NodeId, why: string, options?: ErrorOptions) {
    super(`node ${node}: ${why}`, options);
  }
}

/** The leader refused what was forwarded to it; `status` and `funkCode` are the leader's. */
export class ForwardedRefusal extends FunkError {
  readonly code = 'FUNK_FORWARDED_REFUSAL';
  readonly status: number;
  /** The stable code that the leader gave; empty when it gave none. */
  readonly funkCode: string;
  constructor(refusal: { readonly status: number; readonly details: string; readonly funkCode: string }) {
    super(refusal.details);
    this.status = refusal.status;
    this.funkCode = refusal.funkCode;
  }
}

/** The server has too many open streams, or the client of a stream does not read. */
export class StreamLimitError extends FunkError {
  readonly code = 'FUNK_STREAM_LIMIT';
}

/** The caller hung up before the answer. The request may still take effect. */
export class CallerGoneError extends FunkError {
  readonly code = 'FUNK_CALLER_GONE';
}

/** No such token, or it has ended, or was for one use and is used. Nothing changed. */
export class BadTokenError extends FunkError {
  readonly code = 'FUNK_BAD_TOKEN';
}
