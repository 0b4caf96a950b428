/**
 * Two nodes in one process: they form a cluster, share the shards, publish an endpoint, and one hands over its shards when it stops. After a build:
 * `node dist/examples/embed.js`. It uses loopback and memory only, and ends by itself.
 */
import { filter, firstValueFrom, map, takeUntil, timer } from 'rxjs';
import { FunkNode, formatEndpoint, type NodeOptions, type ShardMap } from '../src/index.ts';

const SHARD = 4711;
/** Time limit of each step. */
const PATIENCE_MS = 20_000;

const common: NodeOptions = {
  clusterName: `embed-${process.pid}`,
  interface: '127.0.0.1',
  inMemory: true,
};

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** `a 5000, b 5000` */
function loads({ owners, ownerOf }: ShardMap): string {
  const counts = new Uint32Array(owners.length);
  for (const index of ownerOf) counts[index] = (counts[index] ?? 0) + 1;
  return owners.map((owner, index) => `${owner.node} ${counts[index]}`).join(', ');
}

/** Starts a node and resolves when it is Operational in a map of `nodes` owners. */
async function started(node: FunkNode, nodes: number): Promise<void> {
  await node.start();
  // An exception in a subscriber would end the process (rxjs): catch errors inside.
  node.streams.states.subscribe((state) => say(`${node.id}: ${state}`));
  node.streams.shardMaps.subscribe((shards) => say(`${node.id}: map ${shards.version}, ${loads(shards)}`));
  const settled = node.streams.states.pipe(
    filter((state) => state === 'Operational' && node.view().shardMap?.owners.length === nodes),
    map(() => undefined),
  );
  await firstValueFrom(settled.pipe(takeUntil(timer(PATIENCE_MS))));
}

/** Handles one task. The epoch is the fencing token: a store can refuse writes of an owner that was paused meanwhile. */
function handle(node: FunkNode, shard: number): void {
  const ownership = node.owns(shard);
  if (ownership !== undefined) say(`${node.id}: serves shard ${shard}, token ${ownership.epoch}`);
  else say(`${node.id}: shard ${shard} belongs to ${node.shards.ownerOf(shard) ?? 'no node yet'}`);
}

const a = new FunkNode(
  { ...common, nodeId: 'a', bootstrap: true },
  // Called when shards must be released; `owns` already returns undefined for them. Finish tasks under way, then resolve.
  { onRelease: async (shards) => say(`a: releasing ${shards.length} shards`) },
);
await started(a, 1);
handle(a, SHARD);

const gossip = a.view().endpoints.get('ep.serf');
if (gossip === undefined) throw new Error('a started node must have this endpoint');
const b = new FunkNode({ ...common, nodeId: 'b', join: formatEndpoint(gossip) });
await started(b, 2);
handle(a, SHARD);
handle(b, SHARD);

// Endpoints are published as gossip tags.
const known = b.streams.members.pipe(filter(() => b.endpoints('shop').size > 0));
const published = firstValueFrom(known.pipe(takeUntil(timer(PATIENCE_MS))));
await a.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
await published;
for (const [node, endpoint] of b.endpoints('shop')) say(`b: ep.shop of ${node} is ${formatEndpoint(endpoint)}`);

// An orderly stop first moves shards and leadership to b.
await a.stop();
say(`a: ${a.state}`);
handle(b, SHARD);
await b.stop();
say('done');
