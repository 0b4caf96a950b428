/**
 * The headers that clients, routers and shard owners exchange. The names are lowercase, and are the same for gRPC
 * metadata and HTTP headers.
 *
 * - `funknode-shard` (request): The shard that the sender computed, in decimal. It is informational, because the
 *   receiver computes the shard from the key.
 * - `funknode-hops` (request): The number of routers that the request has passed through, in decimal. The default is 0.
 *   A router rejects a request that would exceed its limit.
 * - `funknode-map` (request): The version of the map that the sender used to choose this receiver. A receiver with an
 *   older map waits until it has that version, so stale maps cannot cause routing loops.
 * - `funknode-redirect` (request): Set to `1` to be redirected to the shard's owner instead of having the request
 *   forwarded.
 * - `funknode-owner` (every response): The node that served the request, or that owns the shard.
 * - `funknode-epoch` (response from an owner): The owner's fencing token at the time it served the request.
 * - `funknode-endpoint` ("Moved" response): The `host:port` that the owner has published for this service.
 * - `funknode-map` ("Moved" response): The version of the shard map that assigns the shard to this owner.
 * - `funknode-reason` (rejection by a router): A {@link RouteReason}.
 *
 * "Moved" is FAILED_PRECONDITION in gRPC and 421 in HTTP. It means that the application has not seen the request.
 */
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { isNodeId } from '../../model/ids.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';

export const HEADER_SHARD = 'funknode-shard';
export const HEADER_HOPS = 'funknode-hops';
export const HEADER_MAP = 'funknode-map';
export const HEADER_REDIRECT = 'funknode-redirect';
export const HEADER_OWNER = 'funknode-owner';
export const HEADER_EPOCH = 'funknode-epoch';
export const HEADER_ENDPOINT = 'funknode-endpoint';
export const HEADER_REASON = 'funknode-reason';

/** These describe one request's way to its owner. Handlers do not see them, so they cannot copy them to other calls. */
export const TRANSIT_HEADERS: readonly string[] = [HEADER_HOPS, HEADER_MAP, HEADER_REDIRECT];

/**
 * The default maximum number of routers that a request may pass through. A sender with a stale shard map adds one hop,
 * and a moving shard adds another.
 */
export const HOPS_MAX = 3;

/** The reason why a router did not deliver a request to the owner. */
export type RouteReason =
  /** Another node owns the shard, and the sender requested a redirect instead of forwarding. */
  | 'moved'
  /** The shard cannot be determined from the request. */
  | 'bad-key'
  /** The request has passed through the maximum number of routers. */
  | 'too-many-hops'
  /** Too many requests are already waiting or being forwarded to the owner. */
  | 'queue-full'
  /** The request timed out while the shard was still moving between owners. */
  | 'moving'
  /** The request timed out while the router had no shard map or the shard had no owner. */
  | 'no-owner'
  /** The request timed out before the router received the sender's newer shard map. */
  | 'map-behind'
  /** The owner does not publish an endpoint for this service. */
  | 'no-endpoint'
  /** The owner's endpoint did not respond. */
  | 'unreachable'
  /** The connection to the owner was lost after the request had been sent. The request may have taken effect. */
  | 'broken'
  /**
   * The owner did not start responding in time. The request may still take effect. This applies only to HTTP, because
   * gRPC uses the caller's deadline.
   */
  | 'timeout'
  /** This node is stopping. */
  | 'stopping'
  /** The application's handler threw an error. The request may have taken effect. */
  | 'handler-failed'
  /**
   * The request or the owner's response cannot be forwarded, for example because the body has already been read. The
   * request may have taken effect.
   */
  | 'not-forwardable';

/** The routing headers of a request. */
export interface RouteRequest {
  /** The shard that the sender computed, or undefined if the header is absent or not a decimal number. */
  readonly shard: number | undefined;
  /**
   * The hop count. It is Infinity if the header is not a decimal number, so that the request is rejected instead of
   * being forwarded forever.
   */
  readonly hops: number;
  /** The sender's map version, or undefined if the header is absent or not a decimal number. */
  readonly map: LogIndex | undefined;
  readonly wantsRedirect: boolean;
}

/** The routing headers of a response. A field is undefined if its header is absent or invalid. */
export interface RouteResponse {
  readonly owner: NodeId | undefined;
  readonly epoch: LogIndex | undefined;
  /** The owner's endpoint, as `host:port`. */
  readonly endpoint: string | undefined;
  readonly map: LogIndex | undefined;
  readonly reason: RouteReason | undefined;
}

/** Returns the value of a header, given its lowercase name, or undefined if it is absent. */
export type HeaderReader = (name: string) => string | undefined;

/** Returns the headers that an owner adds to every response. */
export function servedHeaders(self: string, ownership: Ownership | undefined): Record<string, string> {
  const owner = { [HEADER_OWNER]: self };
  return ownership === undefined ? owner : { ...owner, [HEADER_EPOCH]: String(ownership.epoch) };
}

export function readRouteRequest(read: HeaderReader): RouteRequest {
  const hops = read(HEADER_HOPS);
  return {
    shard: decimal(read(HEADER_SHARD)),
    hops: hops === undefined ? 0 : (decimal(hops) ?? Number.POSITIVE_INFINITY),
    map: decimal(read(HEADER_MAP)) as LogIndex | undefined,
    wantsRedirect: read(HEADER_REDIRECT) === '1',
  };
}

export function readRouteResponse(read: HeaderReader): RouteResponse {
  const owner = read(HEADER_OWNER);
  const reason = read(HEADER_REASON);
  return {
    owner: owner !== undefined && isNodeId(owner) ? owner : undefined,
    epoch: decimal(read(HEADER_EPOCH)) as LogIndex | undefined,
    endpoint: read(HEADER_ENDPOINT),
    map: decimal(read(HEADER_MAP)) as LogIndex | undefined,
    reason: reason !== undefined && isRouteReason(reason) ? reason : undefined,
  };
}

const REASONS: Readonly<Record<RouteReason, true>> = {
  moved: true,
  'bad-key': true,
  'too-many-hops': true,
  'queue-full': true,
  moving: true,
  'no-owner': true,
  'map-behind': true,
  'no-endpoint': true,
  unreachable: true,
  broken: true,
  timeout: true,
  stopping: true,
  'handler-failed': true,
  'not-forwardable': true,
};

export function isRouteReason(text: string): text is RouteReason {
  return Object.hasOwn(REASONS, text);
}

/** Parses a decimal number. Returns undefined if it is invalid or too large. */
function decimal(text: string | undefined): number | undefined {
  if (text === undefined || !/^\d{1,16}$/.test(text)) return undefined;
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : undefined;
}
