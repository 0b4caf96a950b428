/** Tests the order service in a test cluster. After `npm run build`, run `node dist/examples/orders/orders.test.js`. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import type { FunkNode } from 'funknode';
import { startCluster, type TestCluster } from 'funknode/testing';
import { createApp } from './app.ts';
import { openShop } from './shop.ts';

interface Service {
  readonly cluster: TestCluster;
  /** Emits each call to the back office, with its body and the calling node. */
  readonly calls: EventEmitter;
  post(via: FunkNode, path: string, body?: object): Promise<Response>;
}

async function startService(t: TestContext): Promise<Service> {
  const calls = new EventEmitter();
  const urls = new Map<FunkNode, Promise<string>>();

  async function serve(node: FunkNode): Promise<string> {
    const shop = openShop(node, async (operation, body) => void calls.emit(operation, body, node));
    const { app } = createApp(node, shop);
    t.after(() => app.close());
    shop.startJobs('0 3 * * *');
    const url = await app.listen({ host: '127.0.0.1', port: 0 });
    await node.setEndpoint('orders', { port: (app.server.address() as AddressInfo).port });
    return url;
  }

  const cluster = await startCluster({
    setup: (node) => void urls.set(node, serve(node)),
  });
  t.after(() => cluster.stop());
  await Promise.all(urls.values());
  return {
    cluster,
    calls,
    async post(via, path, body = {}) {
      const headers = { 'content-type': 'application/json' };
      return await fetch(`${await urls.get(via)}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    },
  };
}

test('a cart survives the loss of its owner, and its order gets a receipt', async (t) => {
  const { cluster, calls, post } = await startService(t);
  for (const node of cluster.nodes) await post(node, '/carts/ann/items', { cents: 250 });
  await cluster.kill(cluster.ownerOf('ann'));

  const sent = once(calls, 'receipt');
  const response = await post(cluster.leader, '/carts/ann/checkout');
  const [receipt] = await sent;
  assert.deepEqual(receipt, { number: 1, cart: 'ann', cents: 750 });
  assert.deepEqual(await response.json(), receipt);
  assert.equal((await post(cluster.leader, '/carts/ann/items', { cents: 1 })).status, 409);
});

test('the sales report counts each order once', async (t) => {
  const { cluster, calls, post } = await startService(t);
  for (const cart of ['ann', 'bob', 'ann']) await post(cluster.leader, `/carts/${cart}/checkout`);
  const [[report]] = await Promise.all([once(calls, 'report'), cluster.trigger('sales-report')]);
  assert.equal(report.orders, 2);
});

test('another process synchronizes the stock when the first one stops', async (t) => {
  const { calls } = await startService(t);
  const [before, first] = await once(calls, 'stock');
  await first.stop();
  const [after, second] = await once(calls, 'stock');
  assert.notEqual(second, first);
  assert.ok(after.token > before.token);
});
