/** Finds the owners of shards, using the latest shard map or redirects from nodes that have a newer one. */
import {
  type ClusterState,
  type ClusterSource,
  endpointTag,
  liveEndpoints,
  preferHealthy,
} from '../../model/node/cluster-source.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, NodeId, ShardId } from '../../model/ids.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { TAG_ZONE } from '../../model/gossip/tags.ts';
import { requireSynchronous } from '../shared/route-decision.ts';
import type { RouteResponse } from '../shared/route-headers.ts';

import { type NearNode, NearestNode } from './nearest-node.ts';

/** The node that a request is sent to. */
export interface Target {
  /** The request's shard, or undefined if any node can serve it. */
  readonly shard: ShardId | undefined;
  readonly node: NodeId;
  readonly endpoint: Endpoint;
  /** The endpoint as `host:port`. */
  readonly address: string;
  /** The version of the shard map that was used to choose the node, or undefined if there is no map. */
  readonly map: LogIndex | undefined;
}

/** Indicates that there is no node to send the request to. `why` is used in error messages. */
export interface NoTarget {
  readonly why: string;
  readonly reason: 'no-owner' | 'no-endpoint';
}

/**
 * Returns the shard of a request, given the number of shards.
 * @throws if the request has no valid key.
 */
export type ShardOf = (shardCount: number) => number;

interface Hint {
  readonly owner: NodeId;
  readonly endpoint: Endpoint | undefined;
  /** The version of the shard map that the redirect is based on, or undefined if the redirect did not include it. */
  readonly map: LogIndex | undefined;
  /** The version of the shard map that was used to send the redirected request. */
  readonly routedBy: LogIndex;
}

/**
 * The maximum number of redirect hints. There is at most one per shard, and hints exist only while shards are moving.
 */
const HINTS_MAX = 65_536;

export class OwnerCache {
  readonly #source: ClusterSource;
  readonly #tag: string;
  readonly #hints: Map<ShardId, Hint> = new Map();
  #clusterState: ClusterState | undefined;
  #endpoints: ReadonlyMap<string, Endpoint> = new Map();
  /** The nodes that get requests without a shard. */
  #nodes: readonly NearNode[] = [];
  #turn = 0;
  readonly #zone: string | undefined;
  readonly #nearest: NearestNode = new NearestNode();

  /**
   * `endpoint` is the service's published name, with or without `ep.`. `zone` is the client's zone, whose nodes are
   * preferred for requests without a shard.
   */
  constructor(source: ClusterSource, endpoint: string, zone?: string) {
    this.#source = source;
    this.#tag = endpointTag(endpoint);
    this.#zone = zone;
  }

  get tag(): string {
    return this.#tag;
  }

  /** The service name without the `ep.` prefix. */
  get service(): string {
    return this.#tag.replace(/^ep\./, '');
  }

  /** Returns the service's live endpoints, keyed by node. */
  endpoints(): ReadonlyMap<string, Endpoint> {
    const clusterState = this.#source.clusterState();
    if (clusterState !== this.#clusterState) {
      this.#clusterState = clusterState;
      const members = clusterState?.members ?? [];
      this.#endpoints = liveEndpoints(members, this.#tag);
      this.#nodes = preferHealthy(members, this.#tag).map(({ name, tags }) => ({
        node: name,
        isNear: tags.get(TAG_ZONE) === this.#zone,
      }));
    }
    return this.#endpoints;
  }

  /**
   * Returns the owner of the shard that `shardOf` selects, or the next node in round-robin order if `shardOf` is
   * undefined. Errors from `shardOf` are propagated.
   */
  choose(shardOf: ShardOf | undefined): Target | NoTarget {
    const endpoints = this.endpoints();
    const map = this.#clusterState?.shardMap;
    if (shardOf === undefined) return this.#chooseAny(endpoints, map);
    if (map === undefined) return { why: 'no shard map is known yet', reason: 'no-owner' };
    const shard = requireSynchronous(shardOf(map.shardCount)) as ShardId;
    const index = map.ownerOf[shard];
    if (index === undefined) throw new RangeError(`shard ${shard} does not exist: there are ${map.shardCount} shards`);
    const hint = this.#hintFor(shard, map);
    const node = hint?.owner ?? map.owners[index]?.node;
    if (node === undefined) return { why: `shard ${shard} has no owner`, reason: 'no-owner' };
    const endpoint = endpoints.get(node) ?? hint?.endpoint;
    if (endpoint === undefined)
      return {
        why: `${node}, the owner of shard ${shard}, is not alive or does not publish ${this.#tag}`,
        reason: 'no-endpoint',
      };
    return { shard, node, endpoint, address: formatEndpoint(endpoint), map: hint?.map ?? map.version };
  }

  /**
   * Records the owner reported in a response. Returns true if it is a different node, in which case the request can be
   * resent to it immediately.
   */
  learn(target: Target, response: RouteResponse): boolean {
    const { shard, map: routedBy } = target;
    const wasRoutedByMap = shard !== undefined && routedBy !== undefined;
    if (!wasRoutedByMap || response.owner === undefined || response.owner === target.node) return false;
    const held = this.#clusterState?.shardMap?.version ?? 0;
    if (response.map !== undefined && response.map < held) return false;
    if (this.#hints.size >= HINTS_MAX) this.#hints.clear();
    const endpoint = response.endpoint === undefined ? undefined : parseEndpoint(response.endpoint);
    this.#hints.set(shard, { owner: response.owner, endpoint, map: response.map, routedBy });
    return true;
  }

  /**
   * Discards the shard's redirect hint after its address has failed to respond, so that the shard map is used again.
   */
  forget({ shard }: Target): void {
    if (shard !== undefined) this.#hints.delete(shard);
  }

  /** Records that a request was sent to the target. Call the returned function when the request finishes. */
  begin({ node }: Target): () => void {
    return this.#zone === undefined ? () => undefined : this.#nearest.begin(node);
  }

  /**
   * Deprioritizes a node that failed to respond or rejected a request. Requests that any node can serve then go to
   * other nodes first.
   */
  deprioritizeTarget({ node }: Target): void {
    if (this.#zone !== undefined) this.#nearest.deprioritize(node, performance.now());
  }

  #chooseAny(endpoints: ReadonlyMap<string, Endpoint>, map: ShardMap | undefined): Target | NoTarget {
    this.#turn = (this.#turn + 1) % Math.max(1, this.#nodes.length);
    const node =
      this.#zone === undefined
        ? this.#nodes[this.#turn]?.node
        : this.#nearest.choose(this.#nodes, performance.now())?.node;
    const endpoint = node === undefined ? undefined : endpoints.get(node);
    if (node === undefined || endpoint === undefined)
      return { why: `no live node of the cluster publishes ${this.#tag}`, reason: 'no-endpoint' };
    return { shard: undefined, node: node as NodeId, endpoint, address: formatEndpoint(endpoint), map: map?.version };
  }

  /** Returns the shard's redirect hint, which is valid until the local shard map has caught up with it. */
  #hintFor(shard: ShardId, map: ShardMap): Hint | undefined {
    const hint = this.#hints.get(shard);
    if (hint === undefined) return undefined;
    const isNewer = hint.map === undefined ? hint.routedBy >= map.version : hint.map > map.version;
    if (!isNewer) this.#hints.delete(shard);
    return isNewer ? hint : undefined;
  }
}
