/** Tests how a routed application starts, and what its callers are told, in a test cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { timersOf } from '../../src/api/timers-of.ts';
import { Entity, entities } from '../../src/entities.ts';
import { FunkNode } from '../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';
import { startCluster } from '../../src/testing.ts';
import { until } from '../support/until.ts';

const SHARDS = [0, 1, 2, 3, 4, 5];
const NODE_OPTIONS = { shards: SHARDS.length, shardHash: 'murmur3' } as const;

/** Serves `/SHARD` with the ID of the node that handles it. Resolves with the port once it is published. */
async function serve(t: TestContext, node: FunkNode, waitMsMax = 30_000): Promise<number> {
  const routing = new HttpRouting(new ShardRouter(node, { service: 'shop', waitMsMax }));
  const server = createServer(
    routing.handler(
      ({ url = '' }) => Number(url.slice(1)),
      (_request, response) => response.end(node.id),
    ),
  );
  t.after(() => {
    routing.close();
    server.close().closeAllConnections();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await node.setEndpoint('shop', { port });
  return port;
}

function requestAll(port: number | undefined): Promise<string[]> {
  return Promise.all(SHARDS.map(async (shard) => await (await fetch(`http://127.0.0.1:${port}/${shard}`)).text()));
}

function owners(node: FunkNode): (string | undefined)[] {
  return SHARDS.map((shard) => node.shards.ownerOf(shard));
}

describe('a routed application', { timeout: 120_000 }, () => {
  for (const options of [{}, { waitForApp: true }])
    it(`can be built in a test cluster's setup, also for a restarted node: ${JSON.stringify(options)}`, async (t) => {
      const ports = new Map<FunkNode, Promise<number>>();
      await using cluster = await startCluster({
        nodeOptions: { ...NODE_OPTIONS, ...options },
        setup: (node) => void ports.set(node, serve(t, node)),
      });
      assert.deepEqual(await requestAll(await ports.get(cluster.leader)), owners(cluster.leader));
      const restarted = await cluster.restart(cluster.leader);
      assert.deepEqual(await requestAll(await ports.get(restarted)), owners(restarted));
      assert.equal(new Set(owners(restarted)).size, 3);
    });

  it('has the endpoints that were set before its node started, except those that were withdrawn', async () => {
    await using cluster = await startCluster({
      size: 1,
      nodeOptions: { waitForApp: true },
      setup: (node) => {
        void node.setEndpoint('shop', { port: 8080 });
        void node.setEndpoint('admin', { port: 8081 });
        void node.setEndpoint('admin', undefined);
      },
    });
    assert.deepEqual([...cluster.leader.endpoints('shop').values()], [{ host: '127.0.0.1', port: 8080 }]);
    assert.equal(cluster.leader.endpoints('admin').size, 0);
  });

  it('rejects requests until its node has started', async () => {
    using router = new ShardRouter(new FunkNode({ interface: '127.0.0.1' }), { service: 'shop' });
    const handle = new HttpRouting(router).fetch(
      () => router.shardOf('key'),
      () => new Response(),
    );
    const response = await handle(new Request('http://any/'));
    assert.equal(response.status, 503);
    assert.match(await response.text(), /this node has not been started/);
  });

  it('takes no shards with waitForApp until it has published an endpoint, even if it hosts entities', async (t) => {
    class Cart extends Entity {}
    const started: FunkNode[] = [];
    await using cluster = await startCluster({
      size: 2,
      nodeOptions: NODE_OPTIONS,
      setup: (node) => {
        entities(node, { Cart });
        started.push(node);
      },
    });
    await assert.rejects(cluster.add({ waitForApp: true }), /until its application has published an endpoint/);
    const late = started[2] ?? assert.fail();
    assert.equal(late.endpoints('entities').size, 3);
    assert.deepEqual(new Set(owners(cluster.leader)), new Set(['node-0', 'node-1']));
    await serve(t, late);
    await until(() => owners(late).includes('node-2'));
  });

  it('tells its callers that the quorum is lost, whichever node owned the shard', async (t) => {
    await using cluster = await startCluster({ nodeOptions: NODE_OPTIONS });
    const [survivor = assert.fail(), ...others] = cluster.nodes;
    const port = await serve(t, survivor, 50);
    await Promise.all(others.map((node) => cluster.kill(node)));
    for (const body of await requestAll(port))
      assert.match(body, /"reason":"no-owner".*node-0 has no leader: the cluster has lost its quorum/);
  });

  it('is not kept alive by background timers, such as those of a release, once the cluster has stopped', async () => {
    const cluster = await startCluster({ size: 1 });
    const timers = timersOf(cluster.leader.handle);
    let hasFired = false;
    const background = timers.after(1_100, () => {
      hasFired = true;
    });
    background.keepAlive(false);
    const later = new Promise<void>((resolve) => timers.after(1_200, resolve));
    await cluster.stop();
    await later;
    assert.equal(hasFired, false);
  });

  it('is told which part of its endpoint is invalid', async () => {
    const node = new FunkNode({ interface: '127.0.0.1' });
    for (const [endpoint, message] of [
      [{ port: '8080' }, 'endpoint.port must be a whole number from 1 to 65535, not "8080"'],
      [{ port: 0 }, 'endpoint.port must be a whole number from 1 to 65535, not 0'],
      [{ host: 'http://a', port: 80 }, 'endpoint.host must be a host name or an IP address, not "http://a"'],
      [8080, 'endpoint must be { port } or { host, port }, not 8080'],
    ] as const)
      await assert.rejects(node.setEndpoint('shop', endpoint as never), { code: 'FUNK_INVALID_ARGUMENT', message });
  });
});
