/** Tracks where entities live, from the node's shard map and the endpoints that other nodes publish. */
import { publishedEndpoints } from '../model/cluster-source.ts';
import type { Endpoint } from '../model/endpoint.ts';
import { shardOfString } from '../model/shard-functions.ts';
import type { ShardMap } from '../model/shard-map.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { EntityRuntime } from './entities.ts';
import { keyOf } from './messages.ts';

/** One process's right to serve a shard. */
export interface ShardTenure {
  readonly token: number;
  /** Tokens are comparable only within a cluster, and a database can outlive its cluster. */
  readonly cluster: string;
  readonly isValid: () => boolean;
  readonly ownership: NonNullable<ReturnType<FunkNode['owns']>>;
  readonly shardCount: number;
}

export interface Place {
  readonly owner: string;
  readonly epoch: number;
}

export class Placement {
  self = '';
  cluster = '';
  map: ShardMap | undefined;
  endpoints: ReadonlyMap<string, Endpoint> = new Map();
  readonly #runtime: EntityRuntime;
  readonly #tenures: Map<number, ShardTenure> = new Map();

  constructor(runtime: EntityRuntime) {
    this.#runtime = runtime;
  }

  /** Rereads the node's view. The view is not read for each call, because the node may run in another thread. */
  refresh(): void {
    const { id, clusterId, members, shardMap } = this.#runtime.node.view();
    this.self = id;
    this.cluster = String(clusterId ?? '');
    this.map = shardMap;
    this.endpoints = publishedEndpoints(members, this.#runtime.settings.name);
  }

  placeOf(entity: string): Place | undefined {
    const { map } = this;
    if (map === undefined) return undefined;
    const shard = shardOfString(keyOf(entity), map.shardCount);
    const owner = map.owners[map.ownerOf[shard] as number]?.node;
    return owner === undefined ? undefined : { owner, epoch: map.epochs[shard] as number };
  }

  /** Returns the tenure under which this process serves the entity. It is the same object until the tenure ends. */
  tenureOf(entity: string): ShardTenure | undefined {
    const { map } = this;
    if (map === undefined) return undefined;
    const { shardCount } = map;
    const shard = shardOfString(keyOf(entity), shardCount);
    const ownership = this.#owns(shard, shardCount);
    if (ownership === undefined || ownership.epoch !== map.epochs[shard]) return undefined;
    const known = this.#tenures.get(shard);
    if (known?.ownership === ownership && known.shardCount === shardCount) return known;
    const tenure: ShardTenure = {
      ownership,
      shardCount,
      // After a resize, a key's new shard can have a lower epoch than its old one. The map's version is higher.
      token: Math.max(ownership.epoch, map.version),
      cluster: this.cluster,
      isValid: () => this.#owns(shard, shardCount) === ownership,
    };
    this.#tenures.set(shard, tenure);
    return tenure;
  }

  #owns(shard: number, shardCount: number): ShardTenure['ownership'] | undefined {
    const ownership = this.#runtime.node.owns(shard);
    // When a resize ends, shard numbers change their meaning before the event about it arrives.
    const current = this.map?.nextShardCount === undefined ? this.map?.shardCount : this.#runtime.node.shards.count;
    return current === shardCount ? ownership : undefined;
  }
}
