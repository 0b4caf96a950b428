/**
 * A program that embeds a node and blocks its event loop on request. Its argument is the `NodeOptions` as JSON, and
 * `block <ms>` on standard input starts a block. It prints JSON lines to standard output that report when it serves
 * shards as one of three owners, and what it sees of its node during and immediately after the block.
 */
import { createInterface } from 'node:readline';
import { filter, firstValueFrom, map } from 'rxjs';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';

export interface Ready {
  readonly kind: 'ready';
  /** The node's management endpoint, as `host:port`. */
  readonly management: string;
  /** A shard that this node owns. */
  readonly shard: number;
  readonly mapVersion: number;
}

export interface Blocked {
  readonly kind: 'blocked';
  readonly blockedMs: number;
  /** The number of ownership checks. `ownedMs` is how long they stayed positive from the start of the block. */
  readonly asked: number;
  readonly ownedMs: number;
  /** The node's state, read before anything was awaited. */
  readonly state: string;
  readonly holdsLease: boolean;
  readonly owned: number;
  readonly mapVersion: number;
  readonly members: readonly string[];
}

const [settings = '{}'] = process.argv.slice(2);

function say(line: Ready | Blocked): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

function ownShards(of: FunkNode): number[] {
  return Array.from({ length: of.shards.count }, (_, shard) => shard).filter((shard) => of.owns(shard) !== undefined);
}

function ownerCount(of: FunkNode): number {
  return of.view().shardMap?.owners.length ?? 0;
}

function block(of: FunkNode, shard: number, ms: number): Blocked {
  const begunAt = of.now();
  let asked = 0;
  let ownedMs = 0;
  let isOwned = true;
  for (let now = begunAt; now - begunAt < ms; now = of.now()) {
    asked += 1;
    isOwned &&= of.owns(shard) !== undefined;
    if (isOwned) ownedMs = now - begunAt;
  }
  const { state, holdsLease, members, shardMap } = of.view();
  return {
    kind: 'blocked',
    blockedMs: of.now() - begunAt,
    asked,
    ownedMs,
    state,
    holdsLease,
    owned: ownShards(of).length,
    mapVersion: shardMap?.version ?? 0,
    members: members.map(({ name, status }) => `${name} ${status}`),
  };
}

const node = new FunkNode(JSON.parse(settings) as NodeOptions);
await node.start();
// Read the shard in the event handler, because on a busy machine the node may lose its lease a moment later.
const shard = await firstValueFrom(
  node.streams.events.pipe(
    map(() => (node.state === 'Operational' && ownerCount(node) === 3 ? ownShards(node)[0] : undefined)),
    filter((own) => own !== undefined),
  ),
);
const management = node.view().endpoints.get('ep.clusterfunk.management');
const mapVersion = node.view().shardMap?.version ?? 0;
say({ kind: 'ready', management: `${management?.host}:${management?.port}`, shard, mapVersion });
for await (const line of createInterface({ input: process.stdin })) {
  const [word, ms] = line.split(' ');
  if (word === 'block') say(block(node, shard, Number(ms)));
  else break;
}
await node.stop();
process.exit();
