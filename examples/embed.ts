/**
 * Two nodes in one process form a cluster, share the shards and publish an endpoint. One of them then stops and hands
 * over its shards. After building, run `node dist/examples/embed.js`. The example uses only loopback and memory, and
 * exits when it is done.
 */
import { filter, firstValueFrom, map, takeUntil, timer } from 'rxjs';
import { FunkNode, formatEndpoint, type NodeOptions, type ShardMap } from '../src/index.ts';

const SHARD = 4711;
/** The timeout for each step. */
const STEP_TIMEOUT_MS = 20_000;

const common: NodeOptions = {
  clusterName: `embed-${process.pid}`,
  interface: '127.0.0.1',
  inMemory: true,
};

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Formats the number of shards per owner, as in `a 5000, b 5000`. */
function formatShares({ owners, ownerOf }: ShardMap): string {
  const counts = new Uint32Array(owners.length);
  for (const index of ownerOf) counts[index] = (counts[index] ?? 0) + 1;
  return owners.map((owner, index) => `${owner.node} ${counts[index]}`).join(', ');
}

/** Starts a node, and resolves when it is Operational and the shard map has `nodes` owners. */
async function startAndWait(node: FunkNode, nodes: number): Promise<void> {
  await node.start();
  // With RxJS, an exception thrown by a subscriber terminates the process, so subscribers must catch their own errors.
  node.streams.states.subscribe((state) => say(`${node.id}: ${state}`));
  node.streams.shardMaps.subscribe((shards) => say(`${node.id}: shard map ${shards.version}: ${formatShares(shards)}`));
  const settled = node.streams.states.pipe(
    filter((state) => state === 'Operational' && node.view().shardMap?.owners.length === nodes),
    map(() => undefined),
  );
  await firstValueFrom(settled.pipe(takeUntil(timer(STEP_TIMEOUT_MS))));
}

/**
 * Handles one task. The epoch is the fencing token, which lets a store reject writes from an owner that was paused in
 * the meantime.
 */
function handle(node: FunkNode, shard: number): void {
  const ownership = node.owns(shard);
  if (ownership !== undefined) say(`${node.id}: serving shard ${shard} with fencing token ${ownership.epoch}`);
  else say(`${node.id}: shard ${shard} belongs to ${node.shards.ownerOf(shard) ?? 'no node yet'}`);
}

const a = new FunkNode(
  { ...common, nodeId: 'a', bootstrap: true },
  // Called when shards must be released. `owns` already returns undefined for them. Finish in-flight tasks, then
  // resolve.
  { onRelease: async (shards) => say(`a: releasing ${shards.length} shards`) },
);
await startAndWait(a, 1);
handle(a, SHARD);

const gossip = a.view().endpoints.get('ep.serf');
if (gossip === undefined) throw new Error('the node has started but has not published its endpoints');
const b = new FunkNode({ ...common, nodeId: 'b', join: formatEndpoint(gossip) });
await startAndWait(b, 2);
handle(a, SHARD);
handle(b, SHARD);

// Endpoints are published as gossip tags.
const known = b.streams.members.pipe(filter(() => b.endpoints('shop').size > 0));
const published = firstValueFrom(known.pipe(takeUntil(timer(STEP_TIMEOUT_MS))));
await a.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
await published;
for (const [node, endpoint] of b.endpoints('shop')) say(`b: ep.shop on ${node} is at ${formatEndpoint(endpoint)}`);

// A graceful stop first moves the shards and leadership to b.
await a.stop();
say(`a: ${a.state}`);
handle(b, SHARD);
await b.stop();
say('done');
