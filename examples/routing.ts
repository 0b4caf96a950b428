/**
 * A counter for each name, kept by the owner of the name's shard and reachable through any node: two nodes with an HTTP server each, in one
 * process. After a build: `node dist/examples/routing.js`. It uses loopback and memory only, and ends by itself.
 */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { once } from 'node:events';
import { filter, firstValueFrom, takeUntil, timer } from 'rxjs';
import { FunkNode, formatEndpoint, type NodeOptions } from '../src/index.ts';
import { HttpRouting, ShardRouter, shardOfString } from '../src/routing.ts';

/** Time limit of each step. */
const PATIENCE_MS = 20_000;
const NAMES = ['ada', 'grace', 'edsger', 'barbara'];

const common: NodeOptions = { clusterName: `routing-${process.pid}`, interface: '127.0.0.1', inMemory: true };

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** The name in `/<name>`, decoded: `ann@x.com` and `ann%40x.com` must have one owner. The router answers 400 if this throws. */
function nameOf(url: string): string {
  return decodeURIComponent(new URL(url, 'http://any').pathname.split('/')[1] ?? '');
}

/** A node, its counters, and the server that accepts requests for all of them. */
class CounterNode {
  readonly node: FunkNode;
  port = 0;
  #router: ShardRouter | undefined;
  #routing: HttpRouting | undefined;
  #server: Server | undefined;
  readonly #counts: Map<string, number> = new Map();

  constructor(options: NodeOptions) {
    // Finish requests under way before a shard moves; new ones wait and go to the next owner.
    this.node = new FunkNode(
      { ...common, ...options },
      { onRelease: async (shards) => this.#router?.whenIdle(shards) },
    );
  }

  async start(nodes: number): Promise<void> {
    await this.node.start();
    this.#router = new ShardRouter(this.node, { service: 'counter' });
    this.#routing = new HttpRouting(this.#router);
    const handler = this.#routing.handler(
      ({ url = '/' }, shardCount) => shardOfString(nameOf(url), shardCount),
      ({ url = '/' }, response, ownership) => {
        const name = nameOf(url);
        const count = (this.#counts.get(name) ?? 0) + 1;
        this.#counts.set(name, count);
        // Writes to a store should include the fencing token, to exclude an owner that was paused meanwhile.
        response.end(`${this.node.id} has seen ${name} ${count} times, token ${ownership?.epoch}`);
      },
    );
    this.#server = createServer(handler).listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    this.port = (this.#server.address() as AddressInfo).port;
    await this.node.setEndpoint('counter', { host: '127.0.0.1', port: this.port });
    const settled = this.node.streams.states.pipe(
      filter((state) => state === 'Operational' && this.node.view().shardMap?.owners.length === nodes),
    );
    await firstValueFrom(settled.pipe(takeUntil(timer(PATIENCE_MS))));
  }

  /** Moves the shards first, while the server still accepts requests, and then closes the server. */
  async stop(): Promise<void> {
    await this.node.stop();
    this.#routing?.close();
    this.#router?.close();
    this.#server?.close();
  }
}

async function ask(through: CounterNode): Promise<void> {
  for (const name of NAMES) {
    const response = await fetch(`http://127.0.0.1:${through.port}/${encodeURIComponent(name)}`);
    say(`through ${through.node.id}: ${response.status} ${await response.text()}`);
  }
}

const a = new CounterNode({ nodeId: 'a', bootstrap: true });
await a.start(1);
await ask(a);

const gossip = a.node.view().endpoints.get('ep.serf');
if (gossip === undefined) throw new Error('a started node must have this endpoint');
const b = new CounterNode({ nodeId: 'b', join: formatEndpoint(gossip) });
await b.start(2);
await ask(a);
await ask(b);

await a.stop();
await ask(b);
await b.stop();
say('done');
