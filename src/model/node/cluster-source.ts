/**
 * The cluster state that clients need, provided by a node in this process or by a watch on a remote node. A source
 * holds only the current state and notifies listeners of changes. A slow listener misses intermediate states, and
 * nothing is queued for it.
 */
import { type Endpoint, parseEndpointTag, sameEndpoint } from '../endpoint.ts';
import { type EndpointHealth, endpointHealth, isHealthy } from '../gossip/endpoint-health.ts';
import type { ClusterId, NodeId } from '../ids.ts';
import { isPresent, type Member } from '../gossip/member.ts';
import type { Timers } from '../ports/timers.ts';
import type { ShardMap } from '../shards/shard-map.ts';
import { ENDPOINT_ALIASES } from '../gossip/tags.ts';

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

export interface ClusterSource {
  /** The timers that listeners should use, if they differ from the process's timers. */
  readonly timers?: Timers | undefined;
  /**
   * Returns the latest state, or undefined if there is none yet. The call is cheap, and returns the same object until
   * something changes.
   */
  clusterState(): ClusterState | undefined;
  /**
   * Calls `listener` after changes, but never from within `subscribe` or `clusterState`. The listener must return quickly
   * and must not throw. Returns a function that unsubscribes.
   */
  subscribe(listener: () => void): () => void;
}

/** An endpoint, the node that publishes it, and its health. */
export interface ListedEndpoint {
  readonly node: string;
  readonly endpoint: Endpoint;
  readonly health: EndpointHealth;
}

export function isSameMember(a: SeenMember, b: SeenMember): boolean {
  if (a.name !== b.name || a.status !== b.status || !sameEndpoint(a.address, b.address)) return false;
  if (a.tags === b.tags) return true;
  return a.tags.size === b.tags.size && [...a.tags].every(([name, value]) => b.tags.get(name) === value);
}

/** Returns `next`, but reuses `before` or its member list if they are unchanged, because streams compare identities. */
export function reuseUnchanged(before: ClusterState | undefined, next: ClusterState): ClusterState {
  if (before?.members.length !== next.members.length) return next;
  if (!next.members.every((member, at) => isSameMember(member, before.members[at] as SeenMember))) return next;
  const fields = ['clusterName', 'clusterId', 'leader', 'shardMap'] as const;
  return fields.every((field) => before[field] === next[field]) ? before : { ...next, members: before.members };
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
  for (const member of members.filter(isPresent)) {
    const endpoint = endpointOf(member, tag);
    if (endpoint !== undefined) found.set(member.name, endpoint);
  }
  return found;
}

/** Like {@link liveEndpoints}, but with the health of each endpoint. */
export function listEndpoints(members: readonly SeenMember[], name: string): ListedEndpoint[] {
  const endpoints = liveEndpoints(members, name);
  return members.flatMap(({ name: node, tags }) => {
    const endpoint = endpoints.get(node);
    return endpoint === undefined ? [] : [{ node, endpoint, health: endpointHealth((tag) => tags.get(tag)) }];
  });
}

/**
 * Returns the members that should get requests without a key. These are the healthy ones among the live members that
 * publish `name`, or all of them if none is healthy, because the check itself may then be at fault.
 */
export function preferHealthy(members: readonly SeenMember[], name: string): SeenMember[] {
  const endpoints = liveEndpoints(members, name);
  const publishers = members.filter((member) => endpoints.has(member.name));
  const healthy = publishers.filter(({ tags }) => isHealthy(tags));
  return healthy.length > 0 ? healthy : publishers;
}

function endpointOf({ tags, address }: SeenMember, tag: string): Endpoint | undefined {
  const value = tags.get(tag) ?? tags.get(ENDPOINT_ALIASES[tag] ?? '');
  return value === undefined ? undefined : parseEndpointTag(value, address.host);
}

/**
 * Returns the owner of `shard` according to the map in `clusterState`. Returns undefined if there is no map, no such shard,
 * or no owner.
 */
export function ownerOf(clusterState: ClusterState | undefined, shard: number): NodeId | undefined {
  const map = clusterState?.shardMap;
  const index = map?.ownerOf[shard];
  return index === undefined ? undefined : map?.owners[index]?.node;
}
