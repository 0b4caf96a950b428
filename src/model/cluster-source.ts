/**
 * The cluster state that clients need, provided by a node in this process or by a watch on a remote node. A source
 * holds only the current state and notifies listeners of changes. A slow listener misses intermediate states, and
 * nothing is queued for it.
 */
import { type Endpoint, parseEndpoint } from './endpoint.ts';
import type { ClusterId, NodeId } from './ids.ts';
import { isPresent, type Member } from './member.ts';
import type { Timers } from './ports/timers.ts';
import type { ShardMap } from './shard-map.ts';
import { ENDPOINT_ALIASES } from './tags.ts';

/** The fields of a gossip member that are also visible to clients outside the cluster. */
export type SeenMember = Pick<Member, 'name' | 'address' | 'status' | 'tags'>;

/** An immutable snapshot of a cluster's state. */
export interface ClusterState {
  readonly clusterName: string;
  /** The cluster ID, or undefined while the source's node does not belong to a cluster. */
  readonly clusterId: ClusterId | undefined;
  /** The leader, or undefined while no leader is known. */
  readonly leader: NodeId | undefined;
  /** The gossip members, sorted by name. */
  readonly members: readonly SeenMember[];
  /** The active shard map, or undefined if there is none yet. */
  readonly shardMap: ShardMap | undefined;
}

/** @deprecated Use {@link ClusterState}. */
export interface ClusterPicture extends ClusterState {}

export interface ClusterSource {
  /** The timers that listeners should use, if they differ from the process's timers. */
  readonly timers?: Timers | undefined;
  /**
   * Returns the latest state, or undefined if there is none yet. The call is cheap, and returns the same object until
   * something changes.
   */
  picture(): ClusterState | undefined;
  /**
   * Calls `listener` after changes, but never from within `subscribe` or `picture`. The listener must return quickly
   * and must not throw. Returns a function that unsubscribes.
   */
  subscribe(listener: () => void): () => void;
}

/** Adds the `ep.` prefix, unless the name already has it. */
export function endpointTag(name: string): string {
  return name.startsWith('ep.') ? name : `ep.${name}`;
}

/**
 * Returns the valid endpoints that live members publish under `name`, keyed by node and in member order. The `ep.`
 * prefix is optional.
 */
export function liveEndpoints(members: readonly SeenMember[], name: string): Map<string, Endpoint> {
  return publishedEndpoints(
    members.filter(({ status }) => status === 'alive'),
    name,
  );
}

/**
 * Like {@link liveEndpoints}, but includes members that are leaving, as `endpointChanged` events do. A cache that those
 * events update must start from this, because no such event follows when a member refutes a leave.
 */
export function publishedEndpoints(members: readonly SeenMember[], name: string): Map<string, Endpoint> {
  const tag = endpointTag(name);
  const found = new Map<string, Endpoint>();
  for (const { name: node, tags } of members.filter(isPresent)) {
    const endpoint = parseEndpoint(tags.get(tag) ?? tags.get(ENDPOINT_ALIASES[tag] ?? '') ?? '');
    if (endpoint !== undefined && endpoint.port !== 0) found.set(node, endpoint);
  }
  return found;
}

/**
 * Returns the owner of `shard` according to the map in `picture`. Returns undefined if there is no map, no such shard,
 * or no owner.
 */
export function ownerOf(picture: ClusterState | undefined, shard: number): NodeId | undefined {
  const map = picture?.shardMap;
  const index = map?.ownerOf[shard];
  return index === undefined ? undefined : map?.owners[index]?.node;
}
