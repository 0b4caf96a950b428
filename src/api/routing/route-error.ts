/** Why a router did not bring a request to the owner of its shard. */
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { HEADER_ENDPOINT, HEADER_MAP, HEADER_OWNER, HEADER_REASON, type RouteReason } from './route-headers.ts';

/** The owner of the shard, if known. */
export interface KnownOwner {
  readonly owner: NodeId;
  /** Undefined when it publishes no endpoint for the service. */
  readonly endpoint: Endpoint | undefined;
  readonly map: LogIndex;
}

/** A message may quote the request, and in gRPC it must fit into a header. */
const MESSAGE_CHARS_MAX = 500;

/**
 * The application has not seen the request, except when `reason` is `broken`, `timeout`, `handler-failed` or `not-forwardable`: then it may have
 * taken effect, or still will.
 */
export class RouteError extends FunkError {
  readonly code = 'FUNK_ROUTE';
  readonly reason: RouteReason;
  readonly known: KnownOwner | undefined;
  /** The node that the request was meant for, if that is known. It is counted by it, and not told to the caller. */
  readonly destination?: string | undefined;

  constructor(
    reason: RouteReason,
    message: string,
    options: ErrorOptions & {
      /** The owner of the shard, which is reported to the caller. Default: unknown. */
      readonly known?: KnownOwner;
      /** The node for which the request was meant, for metrics. Default: the owner in `known`. */
      readonly destination?: string | undefined;
    } = {},
  ) {
    super(message.length > MESSAGE_CHARS_MAX ? `${message.slice(0, MESSAGE_CHARS_MAX)}...` : message, options);
    this.reason = reason;
    this.known = options.known;
    this.destination = options.destination ?? options.known?.owner;
  }
}

/** The caller has closed the connection, or its deadline has passed: nobody waits for a response. */
export class RouteAbandonedError extends FunkError {
  readonly code = 'FUNK_ROUTE_ABANDONED';
}

/** Whether a refusal by an owner means that its application has not seen the request, and another node may take it. */
export function isForAnotherNode(reason: RouteReason | undefined): reason is RouteReason {
  return reason === 'moved' || reason === 'stopping';
}

/** Headers of a refusal. */
export function refusalHeaders(error: RouteError): Record<string, string> {
  const headers: Record<string, string> = { [HEADER_REASON]: error.reason };
  const { known } = error;
  if (known === undefined) return headers;
  headers[HEADER_OWNER] = known.owner;
  headers[HEADER_MAP] = String(known.map);
  if (known.endpoint !== undefined) headers[HEADER_ENDPOINT] = formatEndpoint(known.endpoint);
  return headers;
}
