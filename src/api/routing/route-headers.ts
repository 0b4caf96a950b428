/**
 * Headers by which clients, routers and owners of shards inform each other. Names are lower case, for gRPC metadata and HTTP headers alike.
 *
 * | name | in | says |
 * |---|---|---|
 * | `funknode-shard` | request | the shard by the sender, decimal; for information only, the receiver computes it from the key |
 * | `funknode-hops` | request | how many routers it has passed, decimal; absent is 0. A router that would make it more than its limit refuses |
 * | `funknode-map` | request | the version of the map by which the sender chose this receiver. A receiver with an older map waits until it has that one, so old maps cannot make a request go in circles |
 * | `funknode-redirect` | request | `1`: do not forward the request, but name the owner of the shard |
 * | `funknode-owner` | every answer | the node that served, or that owns the shard |
 * | `funknode-epoch` | answer of an owner | the fencing token under which it served |
 * | `funknode-endpoint` | answer "moved" | `host:port` at which the owner publishes this service |
 * | `funknode-map` | answer "moved" | the version of the shard map that names it |
 * | `funknode-reason` | refusal by a router | one of {@link RouteReason} |
 *
 * "Moved" is FAILED_PRECONDITION in gRPC and 421 in HTTP; the application has not seen the request.
 */
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { isNodeId } from '../../model/ids.ts';
import type { Ownership } from '../../model/shard-map.ts';

export const HEADER_SHARD = 'funknode-shard';
export const HEADER_HOPS = 'funknode-hops';
export const HEADER_MAP = 'funknode-map';
export const HEADER_REDIRECT = 'funknode-redirect';
export const HEADER_OWNER = 'funknode-owner';
export const HEADER_EPOCH = 'funknode-epoch';
export const HEADER_ENDPOINT = 'funknode-endpoint';
export const HEADER_REASON = 'funknode-reason';

/** Default limit of routers that a request passes. A sender with an old shard map costs one, a shard that moves another. */
export const HOPS_MAX = 3;

/** Why a router did not bring a request to the owner. */
export type RouteReason =
  /** The owner is another node, and the sender asked not to be proxied. */
  | 'moved'
  /** The shard cannot be found from the request. */
  | 'bad-key'
  /** It has passed the maximum number of routers. */
  | 'too-many-hops'
  /** Too many requests are waiting, or being forwarded to the owner. */
  | 'queue-full'
  /** The shard was moving between owners for as long as the request could wait. */
  | 'moving'
  /** The router received no shard map, or the shard got no owner, in that time. */
  | 'no-owner'
  /** This router did not receive the newer shard map of the sender in that time. */
  | 'map-behind'
  /** The owner publishes no endpoint for this service. */
  | 'no-endpoint'
  /** Nobody answered at the owner's endpoint. */
  | 'unreachable'
  /** The connection to the owner broke after the request had left: it may have taken effect. */
  | 'broken'
  /** The owner did not begin to answer in time (HTTP; in gRPC the caller's deadline says so): it may take effect yet. */
  | 'timeout'
  /** This node is stopping. */
  | 'stopping'
  /** The application's handler threw an error: the request may have taken effect. */
  | 'handler-failed'
  /** The request or the owner's response cannot be passed on, for example because the body was already read. It may have taken effect. */
  | 'not-forwardable';

/** Routing headers of a request. */
export interface RouteRequest {
  /** Undefined when absent or no decimal number. */
  readonly shard: number | undefined;
  /** Infinite when it is not a decimal number, so that the request is refused instead of forwarded for ever. */
  readonly hops: number;
  /** Undefined when absent or no decimal number. */
  readonly map: LogIndex | undefined;
  readonly wantsRedirect: boolean;
}

/** Routing headers of a response; undefined when absent or invalid. */
export interface RouteAnswer {
  readonly owner: NodeId | undefined;
  readonly epoch: LogIndex | undefined;
  /** `host:port`. */
  readonly endpoint: string | undefined;
  readonly map: LogIndex | undefined;
  readonly reason: RouteReason | undefined;
}

/** The value of a header by its lower-case name; undefined when absent. */
export type HeaderReader = (name: string) => string | undefined;

/** Headers of every response by an owner. */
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

export function readRouteAnswer(read: HeaderReader): RouteAnswer {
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

/** A decimal number; undefined when it is none or too large. */
function decimal(text: string | undefined): number | undefined {
  if (text === undefined || !/^\d{1,16}$/.test(text)) return undefined;
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : undefined;
}
