/** Tracks where entities live, from the node's shard map and the endpoints that other nodes publish. */
import { type ClusterState, publishedEndpoints } from '../model/node/cluster-source.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { NodeView } from '../model/node/node-view.ts';
import { shardIn } from '../model/shards/shard-hash.ts';
import type { ShardMap } from '../model/shards/shard-map.ts';
import { yieldedText } from '../model/text/no-map-text.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { BaseContext } from './base-context.ts';
import { keyOf, MOVED, type Reply, type Request } from './calls/messages.ts';

/** One process's right to serve a shard. */
export interface ShardTenure {
  readonly token: number;
  /** Tokens are comparable only within a cluster, and a database can outlive its cluster. */
  readonly cluster: string;
  readonly isValid: () => boolean;
  /** Whether the tenure is valid, or the shard is being released and no other node can have started to serve it. */
  readonly mayFinish: () => boolean;
  /** The number of nested calls that methods in this shard are waiting for. */
  nestedCalls: number;
  readonly ownership: NonNullable<ReturnType<FunkNode['owns']>>;
  readonly shardCount: number;
}

export interface Place {
  readonly owner: string;
  readonly epoch: number;
}

const FINISHING: Reply = { kind: 'retry', payload: 'its shard is waiting for a running method before it moves' };

export class Placement {
  self = '';
  cluster = '';
  map: ShardMap | undefined;
  /** Whether a map has been proposed that moves all shards together (O-40). */
  isEndingResize = false;
  stopReason: string | undefined;
  endpoints: ReadonlyMap<string, Endpoint> = new Map();
  readonly #runtime: BaseContext;
  readonly #tenures: Map<number, ShardTenure> = new Map();

  constructor(runtime: BaseContext) {
    this.#runtime = runtime;
  }

  /** The view is not read for each call, because the node may run in another thread. */
  refresh(view: NodeView, { clusterId, shardMap }: Pick<ClusterState, 'clusterId' | 'shardMap'>): void {
    const { id, members } = view;
    this.self = id;
    this.stopReason = yieldedText(view);
    this.cluster = String(clusterId ?? '');
    this.map = shardMap;
    const next = shardMap?.nextShardCount;
    this.isEndingResize =
      next !== undefined && view.pendingVersion !== undefined && view.shardSettings?.nextShardCount !== next;
    this.endpoints = publishedEndpoints(members, this.#runtime.settings.name);
  }

  placeOf(entity: string): Place | undefined {
    const { map } = this;
    if (map === undefined) return undefined;
    const shard = shardIn(map, keyOf(entity));
    const owner = map.owners[map.ownerOf[shard] as number]?.node;
    return owner === undefined ? undefined : { owner, epoch: map.epochs[shard] as number };
  }

  /**
   * Returns the tenure under which this process may execute the request, or else the reply. A tenure is the same object
   * until it ends.
   */
  tenureFor({ kind, entity, epoch, chain }: Request): ShardTenure | Reply {
    const { map } = this;
    if (map === undefined) return MOVED;
    const shard = shardIn(map, keyOf(entity));
    if (epoch !== map.epochs[shard]) return MOVED;
    const ownership = this.#owns(shard, map.shardCount);
    if (ownership?.epoch === epoch) return this.#tenureOf(ownership, map);
    // A request or a method that holds up the release may be waiting for this very call.
    const held = kind === 'alarm' ? undefined : this.#runtime.nodeHost.ownerships()?.findHeld(shard);
    if (held?.epoch === epoch && this.#isReleasing(held, map.shardCount)) return this.#tenureOf(held, map);
    const known = this.#tenures.get(shard);
    if (known?.ownership.epoch !== epoch || known.ownership.signal.aborted) return MOVED;
    return chain.length > 0 && known.nestedCalls > 0 && known.mayFinish() ? known : FINISHING;
  }

  #tenureOf(ownership: ShardTenure['ownership'], map: ShardMap): ShardTenure {
    const { shard } = ownership;
    const { shardCount } = map;
    const known = this.#tenures.get(shard);
    if (known?.ownership === ownership && known.shardCount === shardCount) return known;
    const tenure: ShardTenure = {
      ownership,
      shardCount,
      // After a resize, a key's new shard can have a lower epoch than its old one. The map's version is higher.
      token: Math.max(ownership.epoch, map.version),
      cluster: this.cluster,
      isValid: () => this.#owns(shard, shardCount) === ownership,
      mayFinish: () => !this.#runtime.isClosed && (tenure.isValid() || this.#isReleasing(ownership, shardCount)),
      nestedCalls: 0,
    };
    this.#tenures.set(shard, tenure);
    return tenure;
  }

  /** The signal is aborted before a release is acknowledged, but can be late for a lost lease. The view is not. */
  #isReleasing({ shard, epoch, signal }: ShardTenure['ownership'], shardCount: number): boolean {
    if (signal.aborted) return false;
    const { holdsLease, shardMap } = this.#runtime.node.view();
    return holdsLease && shardMap?.shardCount === shardCount && shardMap.epochs[shard] === epoch;
  }

  #owns(shard: number, shardCount: number): ShardTenure['ownership'] | undefined {
    const ownership = this.#runtime.node.owns(shard);
    // When a resize ends, shard numbers change their meaning before the event about it arrives.
    const current = this.map?.nextShardCount === undefined ? this.map?.shardCount : this.#runtime.node.shards.count;
    return current === shardCount ? ownership : undefined;
  }
}
