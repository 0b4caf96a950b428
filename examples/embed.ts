/**
 * Two nodes in one process form a cluster, share the shards and publish an endpoint. One of them then stops and hands
 * over its shards. After `npm run build`, run `node dist/examples/embed.js`. The example uses only loopback and memory,
 * and exits when it is done.
 */
import { FunkNode, formatEndpoint, type NodeOptions, type ShardMap } from 'funknode';
import { filter, firstValueFrom, timeout } from 'rxjs';

const SHARD = 4711;
const STEP_TIMEOUT_MS = 20_000;

const common: NodeOptions = {
  clusterName: `embed-${process.pid}`,
  interface: '127.0.0.1',
  inMemory: true,
};

/** Formats the number of shards per owner, as in `a 5000, b 5000`. */
function formatShares({ owners, ownerOf }: ShardMap): string {
  const counts = new Uint32Array(owners.length);
  for (const index of ownerOf) counts[index] = (counts[index] ?? 0) + 1;
  return owners.map((owner, index) => `${owner.node} ${counts[index]}`).join(', ');
}

/** Starts a node, logs its changes, and resolves when it serves its shards. */
async function start(node: FunkNode): Promise<void> {
  await node.start();
  // With RxJS, an exception thrown by a subscriber terminates the process, so subscribers must catch their own errors.
  node.streams.states.subscribe((state) => console.log(`${node.id}: ${state}`));
  node.streams.shardMaps.subscribe((map) => console.log(`${node.id}: shard map ${map.version}: ${formatShares(map)}`));
  await node.ready({ timeoutMs: STEP_TIMEOUT_MS });
}

/** Returns the address through which other nodes can join. */
function gossipAddress(node: FunkNode): string {
  const endpoint = node.view().endpoints.get('ep.serf');
  if (endpoint === undefined) throw new Error(`${node.id} has not published its gossip endpoint`);
  return formatEndpoint(endpoint);
}

/**
 * Handles one task. The epoch is the fencing token, which lets a store reject writes from an owner that was paused in
 * the meantime.
 */
function handleTask(node: FunkNode, shard: number): void {
  const ownership = node.owns(shard);
  if (ownership === undefined) {
    console.log(`${node.id}: shard ${shard} belongs to ${node.shards.ownerOf(shard) ?? 'no node yet'}`);
    return;
  }
  console.log(`${node.id}: serving shard ${shard} with fencing token ${ownership.epoch}`);
}

/** Waits until gossip has delivered an endpoint with this name to `node`, and prints where it is. */
async function discoverEndpoint(node: FunkNode, name: string): Promise<void> {
  const discovered = node.streams.members.pipe(filter(() => node.endpoints(name).size > 0));
  await firstValueFrom(discovered.pipe(timeout(STEP_TIMEOUT_MS)));
  for (const [publisher, endpoint] of node.endpoints(name)) {
    console.log(`${node.id}: ep.${name} on ${publisher} is at ${formatEndpoint(endpoint)}`);
  }
}

/** `await using` stops the nodes when this function ends, even if a step fails. */
async function main(): Promise<void> {
  await using a = new FunkNode(
    { ...common, nodeId: 'a', bootstrap: true },
    // `owns` already returns undefined for these shards. Finish the tasks in progress, and then resolve.
    { onRelease: async (shards) => console.log(`a: releasing ${shards.length} shards`) },
  );
  await start(a);
  handleTask(a, SHARD);

  await using b = new FunkNode({ ...common, nodeId: 'b', join: gossipAddress(a) });
  await start(b);
  handleTask(a, SHARD);
  handleTask(b, SHARD);

  await a.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
  await discoverEndpoint(b, 'shop');

  // A graceful stop first moves the shards and leadership to b.
  await a.stop();
  console.log(`a: ${a.state}`);
  handleTask(b, SHARD);
}

await main();
console.log('done');
