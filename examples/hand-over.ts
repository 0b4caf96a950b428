/**
 * Shows how state can move with its shard. Two nodes keep a counter per shard in memory. When a shard moves, its old
 * owner finishes in-flight requests and hands over the counter, and the new owner loads it before it starts serving.
 * After building, run `node dist/examples/hand-over.js`. The example exits when it is done.
 *
 * The handover is only an optimization, because a node that crashes cannot hand over its state. State that must not be
 * lost also has to be written to a store, together with the fencing token. Here, `store` plays that role.
 */
import { filter, firstValueFrom, takeUntil, timer } from 'rxjs';
import { FunkNode, type FunkNodeHooks, formatEndpoint, type NodeOptions } from '../src/index.ts';

const SHARDS = 8;
/** The timeout for each step. */
const STEP_TIMEOUT_MS = 20_000;

interface Counter {
  epoch: number;
  value: number;
}

/** Stands in for a database that rejects writes whose fencing token is lower than one it has already seen. */
const store = new Map<number, Counter>();

function save(shard: number, counter: Counter): boolean {
  const stored = store.get(shard);
  if (stored !== undefined && stored.epoch > counter.epoch) return false;
  store.set(shard, { ...counter });
  return true;
}

class Service {
  readonly name: string;
  readonly node: FunkNode;
  readonly #counters: Map<number, Counter> = new Map();

  constructor(name: string, options: NodeOptions) {
    this.name = name;
    this.node = new FunkNode({ ...options, nodeId: name }, this.#hooks());
  }

  /** Increments the shard's counter if this node currently owns the shard. */
  count(shard: number): number | undefined {
    const counter = this.#counters.get(shard);
    if (this.node.owns(shard) === undefined || counter === undefined) return undefined;
    counter.value += 1;
    return save(shard, counter) ? counter.value : undefined;
  }

  #hooks(): FunkNodeHooks {
    return {
      onAcquire: async ({ shards, epoch }) => {
        let handedOver = 0;
        for (const { shard, state } of shards) {
          if (state !== undefined) handedOver += 1;
          const value = state === undefined ? (store.get(shard)?.value ?? 0) : Number(Buffer.from(state).toString());
          this.#counters.set(shard, { epoch, value });
        }
        say(
          `${this.name}: acquired ${shards.length} shards with fencing token ${epoch}, ${handedOver} of them with state from the previous owner`,
        );
      },
      onRelease: async (_shards, _deadlineMs, release) => {
        for (const { shard } of release.shards) {
          const counter = this.#counters.get(shard);
          this.#counters.delete(shard);
          if (counter !== undefined) release.handOver(shard, Buffer.from(String(counter.value)));
        }
        const to = new Set(release.shards.map((one) => one.to?.node ?? 'nobody'));
        say(`${this.name}: releasing ${release.shards.length} shards to ${[...to].join(', ')}`);
      },
    };
  }
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Increments every shard's counter once, on the node that owns the shard. */
function countAll(services: readonly Service[]): string {
  const values = Array.from({ length: SHARDS }, (_, shard) => {
    for (const service of services) {
      const value = service.count(shard);
      if (value !== undefined) return `${service.name}=${value}`;
    }
    return '-';
  });
  return values.join(' ');
}

/** Resolves when every shard has an owner. */
async function allServed(services: readonly Service[]): Promise<void> {
  const isServed = (shard: number): boolean => services.some(({ node }) => node.owns(shard) !== undefined);
  const served = timer(0, 20).pipe(filter(() => Array.from({ length: SHARDS }, (_, shard) => shard).every(isServed)));
  await firstValueFrom(served.pipe(takeUntil(timer(STEP_TIMEOUT_MS))));
}

const common: NodeOptions = {
  clusterName: `hand-over-${process.pid}`,
  interface: '127.0.0.1',
  inMemory: true,
  shards: SHARDS,
};
const a = new Service('a', { ...common, bootstrap: true });
await a.node.start();
await allServed([a]);
say(`counters: ${countAll([a])}`);

const gossip = a.node.view().endpoints.get('ep.serf');
if (gossip === undefined) throw new Error('the node has started but has not published its endpoints');
const b = new Service('b', { ...common, join: formatEndpoint(gossip) });
await b.node.start();
const hasHalf = b.node.streams.shardMaps.pipe(filter((map) => map.owners.length === 2));
await firstValueFrom(hasHalf.pipe(takeUntil(timer(STEP_TIMEOUT_MS))));
await allServed([a, b]);
say(`counters: ${countAll([a, b])}`);

// A graceful stop first hands over all shards.
await a.node.stop();
await allServed([b]);
say(`counters: ${countAll([b])}`);
await b.node.stop();
say('done');
