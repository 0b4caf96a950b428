/**
 * Keeps a counter for each name. The counter is stored on the node that owns the name's shard, and can be reached
 * through any node. Two nodes run in one process, each with an HTTP server. After building, run
 * `node dist/examples/routing.js`. The example uses only loopback and memory, and exits when it is done.
 */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { once } from 'node:events';
import { filter, firstValueFrom, takeUntil, timer } from 'rxjs';
import { FunkNode, formatEndpoint, type NodeOptions } from '../src/index.ts';
import { HttpRouting, ShardRouter, shardOfString } from '../src/routing.ts';

/** The timeout for each step. */
const STEP_TIMEOUT_MS = 20_000;
const NAMES = ['ada', 'grace', 'edsger', 'barbara'];

const common: NodeOptions = { clusterName: `routing-${process.pid}`, interface: '127.0.0.1', inMemory: true };

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

/**
 * Extracts and decodes the name from a `/<name>` URL, so that `ann@x.com` and `ann%40x.com` have the same owner. If
 * this throws, the router responds with 400.
 */
function nameOf(url: string): string {
  return decodeURIComponent(new URL(url, 'http://any').pathname.split('/')[1] ?? '');
}

/** A node with its counters, and an HTTP server that accepts requests for any counter. */
class CounterNode {
  readonly node: FunkNode;
  port = 0;
  #router: ShardRouter | undefined;
  #routing: HttpRouting | undefined;
  #server: Server | undefined;
  readonly #counts: Map<string, number> = new Map();

  constructor(options: NodeOptions) {
    // Finish in-flight requests before a shard moves. New requests wait and are then sent to the next owner.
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
        // Writes to a store should include the fencing token, to fence off an owner that was paused in the meantime.
        response.end(`owner: ${this.node.id}, name: ${name}, count: ${count}, fencing token: ${ownership?.epoch}`);
      },
    );
    this.#server = createServer(handler).listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    this.port = (this.#server.address() as AddressInfo).port;
    await this.node.setEndpoint('counter', { host: '127.0.0.1', port: this.port });
    const settled = this.node.streams.states.pipe(
      filter((state) => state === 'Operational' && this.node.view().shardMap?.owners.length === nodes),
    );
    await firstValueFrom(settled.pipe(takeUntil(timer(STEP_TIMEOUT_MS))));
  }

  /** Moves the shards first, while the server still accepts requests, and then closes the server. */
  async stop(): Promise<void> {
    await this.node.stop();
    this.#routing?.close();
    this.#router?.close();
    this.#server?.close();
  }
}

async function requestAllNames(entryNode: CounterNode): Promise<void> {
  for (const name of NAMES) {
    const response = await fetch(`http://127.0.0.1:${entryNode.port}/${encodeURIComponent(name)}`);
    say(`via ${entryNode.node.id}: ${response.status} ${await response.text()}`);
  }
}

const a = new CounterNode({ nodeId: 'a', bootstrap: true });
await a.start(1);
await requestAllNames(a);

const gossip = a.node.view().endpoints.get('ep.serf');
if (gossip === undefined) throw new Error('the node has started but has not published its endpoints');
const b = new CounterNode({ nodeId: 'b', join: formatEndpoint(gossip) });
await b.start(2);
await requestAllNames(a);
await requestAllNames(b);

await a.stop();
await requestAllNames(b);
await b.stop();
say('done');
