/** Decides where a request goes, from the state at one moment. A pure function: callers call it again when the state has changed. */
import { type Endpoint, sameEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, NodeId, ShardId } from '../../model/ids.ts';
import { isShardOf } from '../../model/shard-functions.ts';
import type { Ownership, ShardMap } from '../../model/shard-map.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { RouteError } from './route-error.ts';

/** State of the cluster. */
export interface RouteFacts {
  readonly self: NodeId;
  /** The active map; undefined before the first. */
  readonly map: ShardMap | undefined;
  /** Whether this node serves the shard at this instant. */
  readonly owns: (shard: ShardId) => Ownership | undefined;
  /** Where the node publishes the service. */
  readonly endpointOf: (node: NodeId) => Endpoint | undefined;
  /** Routers that a request may pass. */
  readonly hopsMax: number;
}

/** Facts of the request, from its content and headers. */
export interface RouteQuestion {
  /** The shard of the request, from 0 to `shardCount` - 1. An exception refuses the request as `bad-key`. */
  readonly shardOf: (shardCount: number) => number;
  /** Routers passed so far. */
  readonly hops: number;
  /** The map by which the sender chose this node. */
  readonly map: LogIndex | undefined;
  readonly wantsRedirect: boolean;
}

export interface Away {
  readonly kind: 'away';
  readonly shard: ShardId;
  readonly owner: NodeId;
  readonly endpoint: Endpoint;
  /** Version of the shard map. */
  readonly map: LogIndex;
  /** The fencing token of the owner, by this map. */
  readonly epoch: LogIndex;
}

/** Why a request cannot be placed yet. */
export type WaitReason = 'moving' | 'no-owner' | 'map-behind' | 'no-endpoint';

export interface WaitDecision {
  readonly kind: 'wait';
  readonly reason: WaitReason;
  readonly message: string;
  /** Undefined without a shard map. */
  readonly shard: ShardId | undefined;
}

export type RouteDecision =
  | { readonly kind: 'here'; readonly ownership: Ownership }
  | Away
  | WaitDecision
  | { readonly kind: 'refuse'; readonly error: RouteError };

export function decideRoute(facts: RouteFacts, question: RouteQuestion): RouteDecision {
  const { map, self, hopsMax } = facts;
  if (map === undefined) return wait(undefined, 'no-owner', 'this node has no shard map yet');
  const shard = shardIn(question, map.shardCount);
  if (shard instanceof RouteError) return { kind: 'refuse', error: shard };
  // The lease decides, not the shard map: a node serves what its lease covers, whatever map the sender knew.
  const ownership = facts.owns(shard);
  if (ownership !== undefined) return { kind: 'here', ownership };
  if (question.map !== undefined && question.map > map.version) {
    return wait(shard, 'map-behind', `the sender has shard map ${question.map}, but this node has ${map.version}`);
  }
  const owner = map.owners[map.ownerOf[shard] as number]?.node;
  if (owner === undefined) return wait(shard, 'no-owner', `shard ${shard} has no owner`);
  // The map names this node, but it has no lease, is handing the shard over, or the map names an earlier run of it.
  if (owner === self)
    return wait(
      shard,
      'moving',
      `shard ${shard} is assigned to ${owner}, but is not currently served there (map ${map.version})`,
    );
  const endpoint = facts.endpointOf(owner);
  const known = { owner, endpoint, map: map.version };
  if (question.wantsRedirect) {
    const error = new RouteError('moved', `shard ${shard} is owned by ${owner}`, { known });
    return { kind: 'refuse', error };
  }
  // Newer at each router, the map ends a chase after a shard that moves: only without news a request may go in a circle.
  const isNews = question.map !== undefined && map.version > question.map && Number.isFinite(question.hops);
  if (question.hops >= hopsMax && !isNews) {
    const error = new RouteError(
      'too-many-hops',
      `the request passed through ${question.hops} routers; the limit is ${hopsMax}`,
      { known },
    );
    return { kind: 'refuse', error };
  }
  const own = facts.endpointOf(self);
  // A node that was restarted may have got the port of another one, whose new address gossip does not know yet.
  if (endpoint !== undefined && own !== undefined && sameEndpoint(endpoint, own))
    return wait(shard, 'no-endpoint', `the address of ${owner}, which owns shard ${shard}, now belongs to this node`);
  if (endpoint === undefined)
    return wait(shard, 'no-endpoint', `${owner}, which owns shard ${shard}, publishes no endpoint`);
  return { kind: 'away', shard, owner, endpoint, map: map.version, epoch: map.epochs[shard] as LogIndex };
}

function wait(shard: ShardId | undefined, reason: WaitReason, message: string): WaitDecision {
  return { kind: 'wait', reason, message, shard };
}

function shardIn(question: RouteQuestion, shardCount: number): ShardId | RouteError {
  let shard: number;
  try {
    shard = question.shardOf(shardCount);
  } catch (cause) {
    return new RouteError('bad-key', `cannot determine the shard from the request: ${errorMessage(cause)}`, {
      cause,
    });
  }
  if (isShardOf(shard, shardCount)) return shard;
  return new RouteError('bad-key', `${errorMessage(shard)} is not a valid shard: there are ${shardCount} shards`);
}

/** Rejects the result of an `async` shard function. Its promise must not end the process as an unhandled rejection. */
export function synchronous<Shard>(result: Shard): Shard {
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined);
  throw new TypeError('the shard function returned a promise; it must be synchronous');
}
