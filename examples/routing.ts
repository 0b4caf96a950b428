/**
 * Keeps a counter for each name. The counter is stored on the node that owns the name's shard, and can be reached
 * through any node. Two nodes run in one process, each with an HTTP server. After `npm run build`, run
 * `node dist/examples/routing.js`. The example uses only loopback and memory, and exits when it is done.
 *
 * A counter starts again when its shard moves. hand-over.ts shows how to keep it.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { FunkNode, formatEndpoint, type NodeOptions, type ShardId } from 'funknode';
import { HttpRouting, type Ownership, ShardRouter } from 'funknode/routing';

const HOST = '127.0.0.1';
const STEP_TIMEOUT_MS = 20_000;
const NAMES = ['ada', 'grace', 'alan', 'donald'];

const common: NodeOptions = {
  clusterName: `routing-${process.pid}`,
  interface: HOST,
  inMemory: true,
};

/**
 * Extracts and decodes the name from a `/<name>` URL, so that `ann@x.com` and `ann%40x.com` have the same owner. If
 * this throws, the router responds with 400.
 */
function nameOf(url: string): string {
  return decodeURIComponent(new URL(url, 'http://any').pathname.split('/')[1] ?? '');
}

/** A node with its counters, and an HTTP server that accepts requests for any counter. */
class CounterService {
  readonly node: FunkNode;
  readonly #server: Server = createServer();
  /** The counters of each shard, by name. */
  readonly #shards: Map<number, Map<string, number>> = new Map();
  #router: ShardRouter | undefined;
  #routing: HttpRouting | undefined;

  constructor(options: NodeOptions) {
    this.node = new FunkNode({ ...common, ...options }, { onRelease: (shards) => this.#release(shards) });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  async start(): Promise<void> {
    await this.node.start();
    const router = new ShardRouter(this.node, { service: 'counter' });
    this.#router = router;
    this.#routing = new HttpRouting(router);
    const handler = this.#routing.handler(
      ({ url = '/' }) => router.shardOf(nameOf(url)),
      ({ url = '/' }, response, ownership) => {
        // Only a request without a shard has no ownership.
        if (ownership === undefined) response.writeHead(404).end();
        else response.end(this.#increment(nameOf(url), ownership));
      },
    );
    this.#server.on('request', handler).listen(0, HOST);
    await once(this.#server, 'listening');
    // The other nodes' routers forward requests to this endpoint.
    await this.node.setEndpoint('counter', { host: HOST, port: this.port });
    await this.node.ready({ timeoutMs: STEP_TIMEOUT_MS });
  }

  /** Moves the shards first, while the server still accepts requests, and then closes the server. */
  async stop(): Promise<void> {
    await this.#routing?.shutDown(this.#server, { drainMs: 0 });
  }

  #increment(name: string, { shard, epoch }: Ownership): string {
    const counters = this.#shards.get(shard) ?? new Map<string, number>();
    const count = (counters.get(name) ?? 0) + 1;
    counters.set(name, count);
    this.#shards.set(shard, counters);
    // Writes to a store should include the fencing token, to fence off an owner that was paused in the meantime.
    return `owner: ${this.node.id}, name: ${name}, count: ${count}, fencing token: ${epoch}`;
  }

  /** Finishes the requests in progress before the shards move. New requests wait, and then go to the next owner. */
  async #release(shards: readonly ShardId[]): Promise<void> {
    await this.#router?.whenIdle(shards);
    for (const shard of shards) this.#shards.delete(shard);
  }
}

/** Returns the address through which other nodes can join. */
function gossipAddress(node: FunkNode): string {
  const endpoint = node.view().endpoints.get('ep.serf');
  if (endpoint === undefined) throw new Error(`${node.id} has not published its gossip endpoint`);
  return formatEndpoint(endpoint);
}

async function requestAllNames(via: CounterService): Promise<void> {
  for (const name of NAMES) {
    const url = `http://${HOST}:${via.port}/${encodeURIComponent(name)}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(STEP_TIMEOUT_MS) });
    console.log(`via ${via.node.id}: ${response.status} ${await response.text()}`);
  }
}

const a = new CounterService({ nodeId: 'a', bootstrap: true });
await a.start();
await requestAllNames(a);

// With two nodes, a name has the same owner whichever node receives the request.
const b = new CounterService({ nodeId: 'b', join: gossipAddress(a.node) });
await b.start();
await requestAllNames(a);
await requestAllNames(b);

await a.stop();
await requestAllNames(b);
await b.stop();
console.log('done');
