/** The errors that explain why a router did not deliver a request to the owner of its shard. */
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { HEADER_ENDPOINT, HEADER_MAP, HEADER_OWNER, HEADER_REASON, type RouteReason } from './route-headers.ts';

/** The owner of the shard, if known. */
export interface KnownOwner {
  readonly owner: NodeId;
  /** The owner's endpoint, or undefined if it does not publish one for the service. */
  readonly endpoint: Endpoint | undefined;
  readonly map: LogIndex;
}

/** The maximum length of an error message. The message may quote the request, and in gRPC it must fit in a header. */
const MESSAGE_CHARS_MAX = 500;

/**
 * Indicates that a router did not deliver a request. The application has not seen the request, unless `reason` is
 * `broken`, `timeout`, `handler-failed` or `not-forwardable`. In those cases, the request may have taken effect or may
 * still do so.
 */
export class RouteError extends FunkError {
  readonly code = 'FUNK_ROUTE';
  readonly reason: RouteReason;
  readonly known: KnownOwner | undefined;
  /** The node that the request was intended for, if known. It is used for metrics and is not reported to the caller. */
  readonly destination?: string | undefined;

  constructor(
    reason: RouteReason,
    message: string,
    options: ErrorOptions & {
      /** The owner of the shard, which is reported to the caller. Default: unknown. */
      readonly known?: KnownOwner;
      /** The node that the request was intended for, which is used for metrics. Default: the owner in `known`. */
      readonly destination?: string | undefined;
    } = {},
  ) {
    super(message.length > MESSAGE_CHARS_MAX ? `${message.slice(0, MESSAGE_CHARS_MAX)}...` : message, options);
    this.reason = reason;
    this.known = options.known;
    this.destination = options.destination ?? options.known?.owner;
  }
}

/** The caller has closed the connection or its deadline has passed, so it is no longer waiting for a response. */
export class RouteAbandonedError extends FunkError {
  readonly code = 'FUNK_ROUTE_ABANDONED';
}

/**
 * Returns true if an owner's rejection means that its application has not seen the request, so the request can be sent
 * to another node.
 */
export function isForAnotherNode(reason: RouteReason | undefined): reason is RouteReason {
  return reason === 'moved' || reason === 'stopping';
}

/** Returns the response headers for a rejected request. */
export function refusalHeaders(error: RouteError): Record<string, string> {
  const headers: Record<string, string> = { [HEADER_REASON]: error.reason };
  const { known } = error;
  if (known === undefined) return headers;
  headers[HEADER_OWNER] = known.owner;
  headers[HEADER_MAP] = String(known.map);
  if (known.endpoint !== undefined) headers[HEADER_ENDPOINT] = formatEndpoint(known.endpoint);
  return headers;
}
