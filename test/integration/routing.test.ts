/**
 * Tests routing on real nodes, both in their own threads and in this one. Shards move under load, and no call may fail.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { describe, it } from 'node:test';
import { filter, firstValueFrom, timeout } from 'rxjs';
import { FunkNode, formatEndpoint, type NodeOptions } from '../../src/index.ts';
import { budget } from '../budget.ts';
import { WordClient, WordServer } from '../routing/server/grpc-rig.ts';
import { until } from '../support/until.ts';

const WAIT_TIMEOUT_MS = 60_000;
const SHARDS = 100;
const IN_FLIGHT = 8;

class RoutedWordNode {
  readonly node: FunkNode;
  server: WordServer | undefined;

  constructor(options: NodeOptions) {
    this.node = new FunkNode(
      { clusterName: `routed-${process.pid}`, interface: '127.0.0.1', inMemory: true, shards: SHARDS, ...options },
      { onRelease: async (shards) => this.server?.router.whenIdle(shards) },
    );
  }

  async start(nodes: number): Promise<void> {
    await this.node.start();
    this.server = new WordServer(this.node.id, this.node, { waitMsMax: 10_000 });
    await this.server.listen();
    await this.node.setEndpoint('words', this.server.endpoint);
    await this.settled(nodes);
  }

  async settled(nodes: number): Promise<void> {
    const isSo = (): boolean =>
      this.node.view().shardMap?.owners.length === nodes && this.node.endpoints('words').size === nodes;
    if (!isSo()) await firstValueFrom(this.node.streams.events.pipe(filter(isSo), timeout(WAIT_TIMEOUT_MS)));
  }

  async stop(): Promise<void> {
    await this.node.stop();
    this.server?.close();
  }
}

/** Sends calls for each shard in turn through one node, until it is stopped. */
function load(through: Pick<WordServer, 'endpoint'>): {
  stop(): Promise<{ calls: number; errors: string[]; nodes: Set<string> }>;
} {
  const client = new WordClient(through);
  const errors: string[] = [];
  const nodes = new Set<string>();
  let calls = 0;
  let isOver = false;
  const worker = async (): Promise<void> => {
    while (!isOver) {
      calls += 1;
      const { echo, error } = await client.say(calls % SHARDS, 'x', { timeoutMs: 60_000 });
      if (error !== undefined) errors.push(error.message);
      else if (echo !== undefined) nodes.add(echo.node);
    }
  };
  const workers = Array.from({ length: IN_FLIGHT }, worker);
  return {
    stop: async () => {
      isOver = true;
      await Promise.all(workers);
      client.close();
      return { calls, errors, nodes };
    },
  };
}

describe('routing on real nodes', { timeout: 120_000 }, () => {
  for (const thread of ['own', 'caller'] as const) {
    const skip = thread === 'caller' && budget({ full: true, long: false }) && 'needs an idle machine and --long';
    it(`loses no calls while nodes join and leave gracefully (thread: ${thread})`, { skip }, async (context) => {
      const started: RoutedWordNode[] = [];
      context.after(() => Promise.all(started.map((node) => node.stop())));
      const a = new RoutedWordNode({ nodeId: 'a', bootstrap: true, thread });
      started.push(a);
      await a.start(1);
      const through = a.server as WordServer;
      const calls = load(through);
      const join = formatEndpoint(a.node.view().endpoints.get('ep.serf') as { host: string; port: number });
      const b = new RoutedWordNode({ nodeId: 'b', join, thread });
      started.push(b);
      await b.start(2);
      const c = new RoutedWordNode({ nodeId: 'c', join, thread });
      started.push(c);
      await c.start(3);
      await a.settled(3);
      // Wait until the load reaches the shards that have moved.
      await until(() => through.routing.connections >= 2);
      await b.stop();
      await a.settled(2);
      await c.stop();
      await a.settled(1);
      const { calls: made, errors, nodes } = await calls.stop();
      assert.deepEqual(errors, []);
      assert.ok(made > 100, `${made} calls`);
      assert.deepEqual([...nodes].sort(), ['a', 'b', 'c']);
      assert.equal(through.routing.connections, 0);
      // The router's statistics reach the node, regardless of which thread it runs in.
      through.router.close();
      const { requests } = a.node.handle.stats().routing;
      assert.ok(requests.some(({ destination, method }) => destination === 'b' && method === '/test.Words/Say'));
      await a.stop();
    });
  }

  it('loses no calls of a client that a load balancer has connected to the node that stops', async (context) => {
    const a = new RoutedWordNode({ nodeId: 'a', bootstrap: true });
    context.after(() => a.stop());
    await a.start(1);
    const b = new RoutedWordNode({
      nodeId: 'b',
      join: formatEndpoint(a.node.view().endpoints.get('ep.serf') ?? assert.fail()),
    });
    context.after(() => b.stop());
    await b.start(2);
    const staying = a.server ?? assert.fail();
    const stopping = b.server ?? assert.fail();
    let backend = stopping;
    let connections = 0;
    const balancer = createServer({ noDelay: true }, (socket) => {
      connections += 1;
      pipeline(socket, connect({ ...backend.endpoint, noDelay: true }), socket, () => undefined);
    }).listen(0, '127.0.0.1');
    context.after(() => balancer.close());
    await once(balancer, 'listening');
    const calls = load({ endpoint: { host: '127.0.0.1', port: (balancer.address() as AddressInfo).port } });
    await until(() => stopping.seen.length > 0 && staying.seen.length > 0);
    backend = staying;
    await stopping.shutDown(() => b.node.stop());
    await until(() => connections > 1);
    await until('the stopped node closes its connections to owners', () => stopping.routing.connections === 0);
    assert.deepEqual((await calls.stop()).errors, []);
  });
});
