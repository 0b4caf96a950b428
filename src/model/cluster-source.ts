/**
 * What clients need to know of a cluster, from a node in this process or from a watch of a remote node. A source has only the present state and
 * notifies of changes: a slow listener misses intermediate states, and nothing queues up for it.
 */
import { type Endpoint, parseEndpoint } from './endpoint.ts';
import type { ClusterId, NodeId } from './ids.ts';
import type { Member } from './member.ts';
import type { Timers } from './ports/timers.ts';
import type { ShardMap } from './shard-map.ts';
import { ENDPOINT_ALIASES } from './tags.ts';

/** The fields of a gossip member that clients outside of the cluster can see too. */
export type SeenMember = Pick<Member, 'name' | 'address' | 'status' | 'tags'>;

/** The state of a cluster at one instant. Immutable. */
export interface ClusterState {
  readonly clusterName: string;
  /** Undefined while the source's node belongs to no cluster. */
  readonly clusterId: ClusterId | undefined;
  /** Undefined while no leader is known. */
  readonly leader: NodeId | undefined;
  /** Sorted by name. */
  readonly members: readonly SeenMember[];
  /** The active map; undefined before the first one. */
  readonly shardMap: ShardMap | undefined;
}

/** @deprecated Use {@link ClusterState}. */
export interface ClusterPicture extends ClusterState {}

export interface ClusterSource {
  /** The timers for its listeners, if they are not those of the process. */
  readonly timers?: Timers | undefined;
  /** The newest picture, the same object until something changes; undefined before there is one. Cheap. */
  picture(): ClusterState | undefined;
  /** Calls `listener` after changes, never from within `subscribe` or `picture`. It must be quick and must not throw. Returns the function that ends it. */
  subscribe(listener: () => void): () => void;
}

/** Adds `ep.` unless the name begins with it. */
export function endpointTag(name: string): string {
  return name.startsWith('ep.') ? name : `ep.${name}`;
}

/** The valid endpoints of a name (`ep.` is optional) of live members, by node, in the order of the members. */
export function liveEndpoints(members: readonly SeenMember[], name: string): Map<string, Endpoint> {
  const tag = endpointTag(name);
  const found = new Map<string, Endpoint>();
  for (const { name: node, status, tags } of members) {
    if (status !== 'alive') continue;
    const endpoint = parseEndpoint(tags.get(tag) ?? tags.get(ENDPOINT_ALIASES[tag] ?? '') ?? '');
    if (endpoint !== undefined && endpoint.port !== 0) found.set(node, endpoint);
  }
  return found;
}

/** Who owns `shard` by the map of `picture`; undefined without a map, an owner or such a shard. */
export function ownerOf(picture: ClusterState | undefined, shard: number): NodeId | undefined {
  const map = picture?.shardMap;
  const index = map?.ownerOf[shard];
  return index === undefined ? undefined : map?.owners[index]?.node;
}
