/** Sums up the load of single requests in the application's thread, and passes it to the node in batches. */
import type { Timer } from '../model/ports/timers.ts';
import { SHARD_COUNT_MAX } from '../model/shards/shard-functions.ts';
import { LOAD_MAX } from '../model/shards/shard-load.ts';
import type { NodeHandle } from './node-handle.ts';
import { timersOf } from './timers-of.ts';

/** This is short compared to a node's report to the leader, so that it matters little which report a batch is in. */
const BATCH_MS = 250;

type LoadReceiver = Pick<NodeHandle, 'reportLoad' | 'timers'>;

export class LoadCounter {
  readonly #handle: LoadReceiver;
  readonly #loads: Map<number, number> = new Map();
  #timer: Timer | undefined;

  constructor(handle: LoadReceiver) {
    this.#handle = handle;
  }

  add(shard: number, load: number): void {
    if (shard >= SHARD_COUNT_MAX) return;
    this.#loads.set(shard, (this.#loads.get(shard) ?? 0) + load);
    if (this.#timer !== undefined) return;
    this.#timer = timersOf(this.#handle).after(BATCH_MS, () => this.#flush());
    this.#timer.keepAlive(false);
  }

  #flush(): void {
    const loads = Array.from(this.#loads, ([shard, load]) => ({ shard, load: Math.min(load, LOAD_MAX) }));
    this.#loads.clear();
    this.#timer = undefined;
    this.#handle.reportLoad(loads);
  }
}
