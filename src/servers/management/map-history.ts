/** Keeps this node's most recent shard maps, so that a watcher that reconnects receives only the changes. */
import type { ShardMap } from '../../model/shards/shard-map.ts';
import type { NodeHandle } from '../../api/node-handle.ts';

/**
 * The number of maps to keep, which is enough for a rolling restart of a few nodes. With 10,000 shards, each map takes
 * 100 kB.
 */
const MAPS_KEPT = 16;

export class MapHistory implements Disposable {
  readonly #maps: ShardMap[] = [];
  readonly #unsubscribe: () => void;

  constructor(handle: NodeHandle) {
    const { shardMap } = handle.view();
    if (shardMap !== undefined) this.#maps.push(shardMap);
    this.#unsubscribe = handle.subscribe((event) => {
      if (event.kind !== 'shardMapChanged') return;
      this.#maps.push(event.map);
      if (this.#maps.length > MAPS_KEPT) this.#maps.shift();
    });
  }

  /** Returns the map with this version, or undefined if it is unknown or too old. */
  ofVersion(version: number): ShardMap | undefined {
    return this.#maps.find((map) => map.version === version);
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
  }
}
