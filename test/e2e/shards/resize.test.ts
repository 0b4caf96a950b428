/** Tests that a routed service with in-memory state, and entities, follow a resize under load (O-40). */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { it, type TestContext } from 'node:test';
import { Entity, entities } from '../../../src/entities.ts';
import { FunkNode, formatEndpoint, type NodeOptions, shardOfKey } from '../../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../../src/routing.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../support/node-process.ts';

const KEYS = Array.from({ length: 300 }, (_, i) => String(i));
const CLIENTS = 10;

class Counter extends Entity {
  state = { value: 0 };

  increment(): number {
    return ++this.state.value;
  }
}

interface Instance {
  readonly node: FunkNode;
  /** Increments a key through the router and as an entity, and returns both results. */
  readonly increment: (key: string) => Promise<unknown[]>;
}

const rows = new Map<string, { readonly value: number; readonly token: number }>();

async function start(t: TestContext, options: NodeOptions): Promise<Instance> {
  const cache = new Map<number, Map<string, number>>();
  const common = { interface: '127.0.0.1', inMemory: true, shards: 256, shardHash: 'crc64', raftProfile: 'steady' };
  const node = new FunkNode({ ...common, ...options } as NodeOptions, {
    onAcquire: async ({ shards, shardCount }) => {
      const loaded = new Map(shards.map(({ shard }) => [shard, new Map<string, number>()]));
      for (const [key, { value }] of rows)
        loaded.get(shardOfKey({ shardCount, shardHash: 'crc64' }, key))?.set(key, value);
      for (const [shard, values] of loaded) cache.set(shard, values);
    },
    onRelease: async (shards) => {
      await router.whenIdle(shards);
      for (const shard of shards) cache.delete(shard);
    },
  });
  const app = entities(node, { Counter });
  await node.start();
  const router: ShardRouter = new ShardRouter(node, { service: 'counters', waitMsMax: E2E_TIMEOUT_MS });
  const keyOf = ({ url = '' }: Pick<IncomingMessage, 'url'>): string => url.slice(1);
  const handler = new HttpRouting(router).handler(
    (request) => router.shardOf(keyOf(request)),
    (request, response, ownership) => {
      const key = keyOf(request);
      const values = cache.get(ownership?.shard ?? -1);
      const token = ownership?.epoch ?? 0;
      if (values === undefined) return void response.end('the shard is not loaded');
      if (token < (rows.get(key)?.token ?? 0)) return void response.end('the fencing token fell');
      const value = (values.get(key) ?? 0) + 1;
      rows.set(key, { value, token });
      values.set(key, value);
      response.end(String(value));
    },
  );
  const server = createServer(handler).listen(0, '127.0.0.1');
  t.after(() => node.stop().then(() => server.close().closeAllConnections()));
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await node.setEndpoint('counters', { port });
  await node.ready({ timeoutMs: E2E_TIMEOUT_MS });
  const increment = async (key: string): Promise<unknown[]> => [
    await (await fetch(`http://127.0.0.1:${port}/${key}`, { method: 'POST' })).text(),
    await app.get(Counter, key).increment(),
  ];
  return { node, increment };
}

it('a cluster goes from 256 to 251 shards without a failed request or a lost update', async (t) => {
  const clusterName = freshClusterName();
  const first = await start(t, { clusterName, nodeId: 'a', bootstrap: true });
  const join = formatEndpoint(first.node.endpoints('ep.serf').get(first.node.id) ?? assert.fail());
  const all = [
    first,
    await start(t, { clusterName, nodeId: 'b', join }),
    await start(t, { clusterName, nodeId: 'c', join }),
  ];
  const owners = (): Set<unknown> => new Set(KEYS.map((key) => first.node.ownerOf(key)));
  const leader = (): FunkNode => all.find(({ node }) => node.leader === node.id)?.node ?? assert.fail('no leader');
  const counts = new Map<string, number>();
  let requests = 0;
  let isOver = false;
  const clients = Array.from({ length: CLIENTS }, async (_, client) => {
    for (let i = client; !isOver; i += CLIENTS) {
      const key = KEYS[i % KEYS.length] as string;
      const count = (counts.get(key) ?? 0) + 1;
      counts.set(key, count);
      assert.deepEqual(await all[requests++ % all.length]?.increment(key), [String(count), count]);
    }
  });
  const underLoad = async (step: Promise<unknown>): Promise<void> => {
    await step;
    const enough = requests + KEYS.length;
    await until('more requests', () => requests > enough || isOver, E2E_TIMEOUT_MS);
  };
  const resize = async (): Promise<void> => {
    assert.equal(owners().size, 1);
    await underLoad(leader().handle.configureShards({ resize: { kind: 'begin', to: 251 } }));
    const { handle } = all.find(({ node }) => owners().has(node.id))?.node ?? assert.fail('no owner');
    await underLoad(handle.drain());
    await underLoad(handle.undrain());
    await leader().handle.configureShards({ resize: { kind: 'done' } });
    await underLoad(until(() => first.node.shards.count === 251));
    assert.equal(owners().size, 3);
  };
  await Promise.race([resize(), ...clients]).finally(() => {
    isOver = true;
  });
  await Promise.all(clients);
});
