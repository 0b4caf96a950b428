/**
 * A pure function that decides where to send a request, based on the current state. Callers call it again when the
 * state changes.
 */
import { describeValue } from '../../base/arguments.ts';
import { type Endpoint, sameEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, NodeId, ShardId } from '../../model/ids.ts';
import { isShardOf } from '../../model/shards/shard-functions.ts';
import type { Ownership, ShardMap } from '../../model/shards/shard-map.ts';
import { topMessage } from '../../model/text/error-text.ts';
import { NO_MAP_YET } from '../../model/text/no-map-text.ts';
import { RouteError } from './route-error.ts';

/** The cluster state that a routing decision depends on. */
export interface RouteFacts {
  readonly self: NodeId;
  /** The active shard map, or undefined if there is none yet. */
  readonly map: ShardMap | undefined;
  readonly noMapReason?: string | undefined;
  /** Returns the ownership if this node serves the shard at this instant. */
  readonly owns: (shard: ShardId) => Ownership | undefined;
  /** Returns the endpoint that a node has published for the service. */
  readonly endpointOf: (node: NodeId) => Endpoint | undefined;
  /** The maximum number of routers that a request may pass through. */
  readonly hopsMax: number;
}

/** The routing information from a request's content and headers. */
export interface RouteInput {
  /** Returns the request's shard, from 0 to `shardCount` - 1. If it throws, the request is rejected as `bad-key`. */
  readonly shardOf: (shardCount: number) => number;
  /** The number of routers that the request has passed through. */
  readonly hops: number;
  /** The version of the shard map that the sender used to choose this node. */
  readonly map: LogIndex | undefined;
  readonly wantsRedirect: boolean;
}

export interface Away {
  readonly kind: 'away';
  readonly shard: ShardId;
  readonly owner: NodeId;
  readonly endpoint: Endpoint;
  /** The version of the shard map. */
  readonly map: LogIndex;
  /** The owner's fencing token according to this map. */
  readonly epoch: LogIndex;
}

/** The reason why a request cannot be routed yet. */
export type WaitReason = 'moving' | 'no-owner' | 'map-behind' | 'no-endpoint';

export interface WaitDecision {
  readonly kind: 'wait';
  readonly reason: WaitReason;
  readonly message: string;
  /** The request's shard, or undefined if there is no shard map. */
  readonly shard: ShardId | undefined;
}

export type RouteDecision =
  | { readonly kind: 'here'; readonly ownership: Ownership }
  | Away
  | WaitDecision
  | { readonly kind: 'refuse'; readonly error: RouteError };

export function decideRoute(facts: RouteFacts, request: RouteInput): RouteDecision {
  const { map, self, hopsMax } = facts;
  if (map === undefined) return wait(undefined, 'no-owner', facts.noMapReason ?? NO_MAP_YET);
  const shard = computeShard(request, map.shardCount);
  if (shard instanceof RouteError) return { kind: 'refuse', error: shard };
  // The lease takes precedence over the shard map. A node serves the shards that its lease covers, regardless of which
  // map the sender used.
  const ownership = facts.owns(shard);
  if (ownership !== undefined) return { kind: 'here', ownership };
  if (request.map !== undefined && request.map > map.version) {
    return wait(shard, 'map-behind', `the sender has shard map ${request.map}, but this node has ${map.version}`);
  }
  const owner = map.owners[map.ownerOf[shard] as number]?.node;
  if (owner === undefined) return wait(shard, 'no-owner', `shard ${shard} has no owner`);
  // The map assigns the shard to this node, but the node is not serving it. Either it has no lease, it is handing the
  // shard over, or the map refers to the node as it was before a restart.
  if (owner === self)
    return wait(
      shard,
      'moving',
      `shard ${shard} is assigned to ${owner}, but is not currently served there (map ${map.version})`,
    );
  const endpoint = facts.endpointOf(owner);
  const known = { owner, endpoint, map: map.version };
  if (request.wantsRedirect) {
    const error = new RouteError('moved', `shard ${shard} is owned by ${owner}`, { known });
    return { kind: 'refuse', error };
  }
  // A request can loop only if the map version does not advance. If each router has a newer map than the previous one,
  // the request is following a moving shard and will catch up with it.
  const hasNewerMap = request.map !== undefined && map.version > request.map && Number.isFinite(request.hops);
  if (request.hops >= hopsMax && !hasNewerMap) {
    const error = new RouteError(
      'too-many-hops',
      `the request passed through ${request.hops} routers; the limit is ${hopsMax}`,
      { known },
    );
    return { kind: 'refuse', error };
  }
  const own = facts.endpointOf(self);
  // A restarted node may have taken over the port of another node whose new address has not spread through gossip yet.
  if (endpoint !== undefined && own !== undefined && sameEndpoint(endpoint, own))
    return wait(shard, 'no-endpoint', `the address of ${owner}, which owns shard ${shard}, now belongs to this node`);
  if (endpoint === undefined)
    return wait(shard, 'no-endpoint', `${owner}, which owns shard ${shard}, does not publish an endpoint`);
  return { kind: 'away', shard, owner, endpoint, map: map.version, epoch: map.epochs[shard] as LogIndex };
}

function wait(shard: ShardId | undefined, reason: WaitReason, message: string): WaitDecision {
  return { kind: 'wait', reason, message, shard };
}

function computeShard(request: RouteInput, shardCount: number): ShardId | RouteError {
  let shard: number;
  try {
    shard = request.shardOf(shardCount);
  } catch (cause) {
    return new RouteError('bad-key', `cannot determine the shard from the request: ${topMessage(cause)}`, {
      cause,
    });
  }
  if (isShardOf(shard, shardCount)) return shard;
  return new RouteError('bad-key', `${describeValue(shard)} is not a valid shard: there are ${shardCount} shards`);
}

/**
 * Throws if a shard function returned a promise. It also suppresses a rejection of that promise, which would otherwise
 * be unhandled and terminate the process.
 */
export function requireSynchronous<Shard>(result: Shard): Shard {
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined);
  throw new TypeError('the shard function returned a promise; it must be synchronous');
}
