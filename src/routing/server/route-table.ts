/**
 * Caches the shard map and a service's endpoints, and updates them from the node's events. Routing a request therefore
 * needs no call to the node, which may run in another thread.
 */
import { publishedEndpoints } from '../../model/node/cluster-source.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { yieldedText } from '../../model/text/no-map-text.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Release } from './overdue-requests.ts';

const FAILED_CACHE_MS = 1_000;

export interface RouteTableEvents {
  /** Called when a waiting request may have become routable. */
  changed(): void;
  /** Called when the service is no longer published at this `host:port`. Its node may have failed, or fail later. */
  gone(address: string, hasFailed: () => boolean): void;
  /** Called when the node starts to release shards. */
  releasing?(release: Release): void;
  /** Called when the node starts stopping. It will not own shards again, and may not receive a newer shard map. */
  leaving(): void;
  /** Called when the node has stopped. */
  stopped(): void;
}

export class RouteTable implements Disposable {
  readonly #handle: NodeHandle;
  readonly #tag: string;
  readonly #events: RouteTableEvents;
  readonly #unsubscribe: () => void;
  #endpoints: Map<string, Endpoint> = new Map();
  #map: ShardMap | undefined;
  #failed: { readonly nodes: ReadonlySet<string>; readonly readAt: number } | undefined;
  noMapReason: string | undefined;
  hasLeader = false;

  /** `tag` has the form `ep.<service>`. */
  constructor(handle: NodeHandle, tag: string, events: RouteTableEvents) {
    this.#handle = handle;
    this.#tag = tag;
    this.#events = events;
    // Read the view and subscribe in one synchronous step, so that no change is missed.
    this.#read();
    this.#unsubscribe = handle.subscribe((event) => this.#onEvent(event));
  }

  get map(): ShardMap | undefined {
    return this.#map;
  }

  endpointOf(node: NodeId): Endpoint | undefined {
    return this.#endpoints.get(node);
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
  }

  #onEvent(event: NodeEvent): void {
    switch (event.kind) {
      case 'shardMapChanged':
        this.#map = event.map;
        this.#events.changed();
        return;
      case 'endpointChanged':
        if (event.name === this.#tag)
          this.#setEndpoint(event.node, event.change === 'removed' ? undefined : event.endpoint);
        return;
      case 'leaderChanged':
      case 'leaderLost':
        this.hasLeader = event.kind === 'leaderChanged';
        return;
      case 'shardsReleasing':
        this.#events.releasing?.(event);
        return;
      case 'shardsStarted':
      case 'leaseGained':
        this.#events.changed();
        return;
      // Reread the view, because another cluster's shard map may apply or events were dropped.
      case 'clusterConflict':
      case 'clusterDissolved':
      case 'clusterJoined':
      case 'eventsForgotten':
        this.#read();
        this.#events.changed();
        return;
      case 'stateChanged':
        if (event.to === 'Stopping') this.#events.leaving();
        return;
      case 'stopped':
        this.#events.stopped();
        // Connections to the owners would otherwise keep the process alive.
        this.#replaceEndpoints(new Map());
        return;
      default:
        return;
    }
  }

  #setEndpoint(node: string, endpoint: Endpoint | undefined): void {
    const next = new Map(this.#endpoints);
    if (endpoint === undefined) next.delete(node);
    else next.set(node, endpoint);
    this.#replaceEndpoints(next);
    this.#events.changed();
  }

  #read(): void {
    const view = this.#handle.view();
    this.#map = view.shardMap;
    this.noMapReason = yieldedText(view);
    this.hasLeader = view.leader !== undefined;
    this.#replaceEndpoints(publishedEndpoints(view.members, this.#tag));
  }

  #replaceEndpoints(next: Map<string, Endpoint>): void {
    const before = new Map([...this.#endpoints].map(([node, endpoint]) => [formatEndpoint(endpoint), node]));
    this.#endpoints = next;
    for (const endpoint of next.values()) before.delete(formatEndpoint(endpoint));
    this.#failed = undefined;
    for (const [address, node] of before) {
      // A failure is remembered, because the node may then be removed, or replaced under the same name.
      let hasFailed = this.#hasFailed(node);
      this.#events.gone(address, () => {
        hasFailed ||= this.#hasFailed(node);
        return hasFailed;
      });
    }
  }

  /** All open requests to the node ask at about the same time, and reading the view can involve another thread. */
  #hasFailed(node: string): boolean {
    const now = this.#handle.now();
    if (this.#failed === undefined || now - this.#failed.readAt >= FAILED_CACHE_MS) {
      const members = this.#handle.view().members.filter(({ status }) => status === 'failed');
      this.#failed = { nodes: new Set(members.map(({ name }) => name)), readAt: now };
    }
    return this.#failed.nodes.has(node);
  }
}
