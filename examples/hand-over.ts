/**
 * Shows how state can move with its shard. Two nodes keep a counter per shard in memory. When a shard moves, its old
 * owner hands over the counter, and the new owner loads it before it starts serving. After `npm run build`, run
 * `node dist/examples/hand-over.js`. The example exits when it is done.
 *
 * The handover is only an optimization, because a node that crashes cannot hand over its state. State that must not be
 * lost also has to be written to a store, together with the fencing token. Here, `store` plays that role.
 * Its rows are per shard. docs/guides/resizing.md shows state that follows its keys when the number of shards changes.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type FunkNodeHooks, formatEndpoint, type NodeOptions } from 'funknode';

const SHARDS = [0, 1, 2, 3, 4, 5, 6, 7];
const STEP_TIMEOUT_MS = 20_000;
const POLL_INTERVAL_MS = 20;

const common: NodeOptions = {
  clusterName: `hand-over-${process.pid}`,
  interface: '127.0.0.1',
  inMemory: true,
  shards: SHARDS.length,
};

/** Stands in for a database that rejects writes whose fencing token is lower than one it has already seen. */
class FencedStore {
  readonly #rows: Map<number, { readonly value: number; readonly token: number }> = new Map();

  load(shard: number): number {
    return this.#rows.get(shard)?.value ?? 0;
  }

  save(shard: number, value: number, token: number): void {
    const newest = this.#rows.get(shard)?.token ?? 0;
    if (token < newest) throw new Error(`fencing token ${token} for shard ${shard} is older than ${newest}`);
    this.#rows.set(shard, { value, token });
  }
}

const store = new FencedStore();

class CounterService {
  readonly node: FunkNode;
  readonly #counters: Map<number, number> = new Map();

  constructor(options: NodeOptions) {
    this.node = new FunkNode({ ...common, ...options }, this.#hooks());
  }

  /** Increments a shard's counter and returns its value. Throws if this node does not own the shard. */
  increment(shard: number): number {
    const ownership = this.node.owns(shard);
    const counter = this.#counters.get(shard);
    if (ownership === undefined || counter === undefined)
      throw new Error(`${this.node.id} does not own shard ${shard}`);
    // Save first, so that memory never holds a value that the store has rejected.
    store.save(shard, counter + 1, ownership.epoch);
    this.#counters.set(shard, counter + 1);
    return counter + 1;
  }

  #hooks(): FunkNodeHooks {
    return {
      onAcquire: async ({ shards, epoch }) => {
        for (const { shard, state } of shards) {
          this.#counters.set(shard, state === undefined ? store.load(shard) : decodeCounter(state));
        }
        const handedOver = shards.filter(({ state }) => state !== undefined).length;
        console.log(
          `${this.node.id}: acquired ${shards.length} shards with fencing token ${epoch}, ` +
            `${handedOver} of them with state from the previous owner`,
        );
      },
      onRelease: async (_shards, _deadlineMs, release) => {
        for (const { shard } of release.shards) {
          const counter = this.#counters.get(shard);
          if (counter !== undefined) release.handOver(shard, encodeCounter(counter));
          this.#counters.delete(shard);
        }
        const nextOwners = new Set(release.shards.map(({ to }) => to?.node ?? 'nobody'));
        console.log(`${this.node.id}: releasing ${release.shards.length} shards to ${[...nextOwners].join(', ')}`);
      },
    };
  }
}

function encodeCounter(value: number): Uint8Array {
  return Buffer.from(String(value));
}

function decodeCounter(state: Uint8Array): number {
  return Number(Buffer.from(state).toString());
}

async function start(node: FunkNode): Promise<void> {
  await node.start();
  await node.ready({ timeoutMs: STEP_TIMEOUT_MS });
}

/** Returns the address through which other nodes can join. */
function gossipAddress(node: FunkNode): string {
  const endpoint = node.view().endpoints.get('ep.serf');
  if (endpoint === undefined) throw new Error(`${node.id} has not published its gossip endpoint`);
  return formatEndpoint(endpoint);
}

/** Increments a counter on its owner, and waits if the shard is moving. A real service would use a router for this. */
async function incrementOnOwner(services: readonly CounterService[], shard: number): Promise<string> {
  const deadline = performance.now() + STEP_TIMEOUT_MS;
  while (performance.now() < deadline) {
    const owner = services.find(({ node }) => node.owns(shard) !== undefined);
    if (owner !== undefined) return `${owner.node.id}=${owner.increment(shard)}`;
    await sleep(POLL_INTERVAL_MS);
  }
  throw new Error(`shard ${shard} has had no owner for ${STEP_TIMEOUT_MS} ms`);
}

async function incrementAll(services: readonly CounterService[]): Promise<void> {
  const results = await Promise.all(SHARDS.map((shard) => incrementOnOwner(services, shard)));
  console.log(`counters: ${results.join(' ')}`);
}

/** `await using` stops the nodes when this function ends, even if a step fails. */
async function main(): Promise<void> {
  const a = new CounterService({ nodeId: 'a', bootstrap: true });
  await using nodeA = a.node;
  await start(nodeA);
  await incrementAll([a]);

  // Half of the shards move to b.
  const b = new CounterService({ nodeId: 'b', join: gossipAddress(nodeA) });
  await using nodeB = b.node;
  await start(nodeB);
  await incrementAll([a, b]);

  // A graceful stop hands over the other half.
  await nodeA.stop();
  await incrementAll([b]);
}

await main();
console.log('done');
