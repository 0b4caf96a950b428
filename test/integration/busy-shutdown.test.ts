/** A node stops in its own thread, so it can get ahead of an application that is busy. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';
import { until } from '../support/until.ts';

const HOST = '127.0.0.1';
const BUSY_MS = 1_500;

interface Service {
  readonly node: FunkNode;
  readonly router: ShardRouter;
  readonly url: string;
  shutDown(): Promise<void>;
}

async function startService(t: TestContext, options: NodeOptions, work?: () => Promise<unknown>): Promise<Service> {
  const node = new FunkNode({ interface: HOST, inMemory: true, shardHash: 'murmur3', shards: 2, ...options });
  const router = new ShardRouter(node, { service: 'orders' });
  const routing = new HttpRouting(router);
  const server = createServer(
    routing.handler(
      ({ url = '' }) => (url === '/' ? undefined : Number(url.slice(1))),
      (request, response) =>
        void (work?.() ?? text(request)).then((body) => response.end(`${options.nodeId} got ${body}`)),
    ),
  );
  const shutDown = (): Promise<void> => routing.shutDown(server, { drainMs: 0 });
  t.after(shutDown);
  await once(server.listen(0, HOST), 'listening');
  const { port } = server.address() as AddressInfo;
  await node.start();
  await node.setEndpoint('orders', { port });
  return { node, router, url: `http://${HOST}:${port}`, shutDown };
}

it('shutDown passes a waiting POST on to the next owner, although the application is busy', async (t) => {
  const staying = await startService(t, { nodeId: 'staying', bootstrap: true });
  const join = [`${HOST}:${staying.node.view().endpoints.get('ep.serf')?.port}`];
  const { node, router, url, shutDown } = await startService(t, { nodeId: 'leaving', role: 'non-voter', join });
  await until('the node owns a shard', () => [0, 1].some((one) => node.owns(one) !== undefined));
  const shard = node.owns(0) ? 0 : 1;
  const endHold = (node.owns(shard) ?? assert.fail()).hold();
  const stopped = shutDown();
  await until('the release has begun', () => node.owns(shard) === undefined);
  const response = fetch(`${url}/${shard}`, { method: 'POST', body: 'an order' });
  await until('the request is waiting', () => router.waiting === 1);
  node.handle.subscribe(({ kind }) => {
    if (kind === 'shardMapChanged') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
  });
  endHold();
  assert.equal(await (await response).text(), 'staying got an order');
  await stopped;
});

it('shutDown keeps the recipes open for a request that arrives while the shards move', async (t) => {
  const staying = await startService(t, { nodeId: 'staying', bootstrap: true });
  const join = [`${HOST}:${staying.node.view().endpoints.get('ep.serf')?.port}`];
  const { node, url, shutDown } = await startService(t, { nodeId: 'leaving', role: 'non-voter', join }, async () => {
    endHold();
    await until('the shards have moved', () => [0, 1].every((one) => staying.node.owns(one) !== undefined));
    await sleep(200);
    return await orders.add().catch(String);
  });
  await until('the node owns a shard', () => [0, 1].some((one) => node.owns(one) !== undefined));
  const orders = coordination(node, { namespace: 'shop' }).counter('orders');
  await orders.add();
  const shard = node.owns(0) ? 0 : 1;
  const endHold = (node.owns(shard) ?? assert.fail()).hold();
  const stopped = shutDown();
  await until('the release has begun', () => node.owns(shard) === undefined);
  assert.equal(await (await fetch(url)).text(), 'leaving got 2');
  await stopped;
});
