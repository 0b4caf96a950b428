/** Tests the recipes' direct path to an embedded node. The oracle is the same node, reached through its etcd port. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { type Endpoint, FunkNode, type NodeOptions, formatEndpoint } from '../../../src/index.ts';
import type { KvEvent, StoreOperation, StoreTransaction } from '../../../src/model/kv/kv.ts';
import { openStore } from '../../../src/recipes/store/source.ts';
import {
  deleting,
  deletingAll,
  getting,
  putting,
  reading,
  type Store,
  unchanged,
} from '../../../src/recipes/store/store.ts';
import { coordination } from '../../../src/recipes.ts';
import { budget } from '../../budget.ts';
import { until } from '../../support/until.ts';
import type { QueuedStore } from '../../../src/recipes/store/queued-store.ts';

const WAIT_MS = 60_000;

async function start(
  t: TestContext,
  more: NodeOptions = {},
): Promise<{ node: FunkNode; direct: QueuedStore; port: QueuedStore }> {
  const node = new FunkNode({ interface: '127.0.0.1', inMemory: true, bootstrap: true, shards: 8, ...more });
  await node.start();
  await node.ready();
  const direct = openStore(node);
  const port = openStore(`http://${formatEndpoint(node.view().endpoints.get('ep.client') as Endpoint)}`);
  t.after(async () => {
    for (const store of [direct, port]) store.close();
    await node.stop();
  });
  return { node, direct, port };
}

function performing(success: readonly StoreOperation[]): StoreTransaction {
  return { kind: 'txn', compares: [], success, failure: [] };
}

/** Makes values comparable whichever class their bytes have. */
function plain(value: unknown): unknown {
  const isDefault = (name: string, part: unknown): boolean => name === 'lease' && part === '0';
  return JSON.parse(
    JSON.stringify(value, function replace(this: Record<string, unknown>, name, part) {
      const original = this[name];
      if (original instanceof Uint8Array) return Buffer.from(original).toString('latin1');
      return isDefault(name, part) ? undefined : part;
    }),
  );
}

function watchAll(store: Store, startRevision: number): KvEvent[][] {
  const batches: KvEvent[][] = [];
  store.watch({ ...reading({ prefix: 'k/' }), startRevision, prevKv: true }, (outcome) => {
    batches.push([...(outcome.kind === 'events' ? outcome.events : assert.fail(outcome.kind))]);
  });
  return batches;
}

async function putMany(store: Store, count: number, value: Uint8Array): Promise<void> {
  const batches = Array.from({ length: count / 100 }, (_, batch) =>
    performing(Array.from({ length: 100 }, (__, at) => putting(`k/${batch * 100 + at}`, value))),
  );
  await Promise.all(batches.map((batch) => store.txn(batch)));
}

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

for (const thread of ['own', 'caller'] as const) {
  it(`gives the results and events that the etcd port gives (${thread})`, async (t) => {
    const { direct, port } = await start(t, { thread });
    const lease = '77';
    assert.equal(await direct.grant(lease, 600), 600);
    const { revision } = await direct.txn(performing([putting('first', Buffer.of())]));
    const [own, other] = [watchAll(direct, revision + 1), watchAll(port, revision + 1)];
    let seed = 1;
    const below = (limit: number): number => {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed % limit;
    };
    for (let step = 0; step < 200; step++) {
      const key = `k/${below(20)}`;
      const value = Buffer.alloc([0, 10, 100_000][below(3)] as number, step);
      const write = [putting(key, value), putting(key, value, lease), deleting(key), deletingAll(key)][below(4)];
      const before = (await port.read(reading(key))).kvs[0]?.modRevision ?? 0;
      const isStale = below(4) === 0;
      const compares = [unchanged(key, before + Number(isStale))];
      const { succeeded, results } = await direct.txn({
        kind: 'txn',
        compares,
        success: [write as StoreOperation, getting(key)],
        failure: [performing([]), getting(key)],
      });
      assert.equal(succeeded, !isStale);
      assert.deepEqual(plain(results[1]), plain((await port.txn(performing([getting(key)]))).results[0]));
    }
    const all = reading({ prefix: 'k/' });
    assert.deepEqual(plain(await direct.read(all)), plain(await port.read(all)));
    assert.deepEqual(plain(await direct.keysOf(lease)), plain(await port.keysOf(lease)));
    await direct.revoke(lease);
    assert.equal(await direct.renew(lease, WAIT_MS), 0);
    const last = await direct.txn(performing([putting('k/last', Buffer.of())]));
    const hasAll = (batches: KvEvent[][]): boolean => batches.flat().at(-1)?.kv.modRevision === last.revision;
    await until('both watches have caught up', () => hasAll(own) && hasAll(other), WAIT_MS);
    assert.deepEqual(plain(own.flat()), plain(other.flat()));
  });

  it(`refuses what the etcd port refuses, and continues (${thread})`, async (t) => {
    const { direct } = await start(t, { thread });
    const many = Array.from({ length: 129 }, (_, at) => getting(`k/${at}`));
    for (const [operations, message] of [
      [many, /too many operations/],
      [[putting('k', Buffer.alloc(2_000_000))], /request is too large/],
      [[putting('k', Buffer.of(), '5')], /requested lease not found/],
    ] as const)
      await assert.rejects(direct.txn(performing(operations)), { code: 'FUNK_STORE_REFUSED', message });
    assert.equal((await direct.read(reading('k'))).count, 0);
  });
}

for (const thread of ['own', 'caller'] as const)
  it(`delivers large reads, and a large revision as one outcome (${thread})`, async (t) => {
    const { direct } = await start(t, { thread });
    const count = budget({ full: 20_000, long: 200_000 });
    await putMany(direct, count, Buffer.alloc(100));
    const { kvs, revision } = await direct.read(reading({ prefix: 'k/' }));
    assert.equal(new Set(kvs.map(({ key }) => String(key))).size, count);
    const batches = watchAll(direct, revision + 1);
    await direct.txn(performing([deletingAll('k/')]));
    await until('the deletions have arrived', () => batches.length > 0, WAIT_MS);
    assert.deepEqual(
      batches.map(({ length }) => length),
      [count],
    );
  });

it('rejects a request of node.kv that is over a limit, and serves the others in its batch', async (t) => {
  const { kv } = (await start(t)).node;
  const puts = Array.from({ length: 129 }, (_, at) => ({ kind: 'put', key: `${at}`, value: '' }) as const);
  const calls = [kv.txn([], puts), kv.put('large', new Uint8Array(2_000_000)), kv.put('small', '1')];
  const outcomes = await Promise.all(
    calls.map((call) =>
      call.then(
        () => 'done',
        ({ code }: { code: string }) => code,
      ),
    ),
  );
  assert.deepEqual(outcomes, ['FUNK_INVALID_KV_REQUEST', 'FUNK_TOO_LARGE', 'done']);
});

it('loses no event and fails no call while the application is blocked', async (t) => {
  const { direct } = await start(t);
  const { revision } = await direct.txn(performing([putting('first', Buffer.of())]));
  const batches = watchAll(direct, revision + 1);
  const value = Buffer.alloc(200_000);
  // These 40 MB are several times what the node sends ahead.
  const writes = Array.from({ length: 100 }, () => direct.transport.txn(performing([putting('k/a', value)]), 2_000));
  await new Promise(setImmediate);
  const late = direct.read(reading('first'), 2_000);
  block(3_000);
  assert.equal((await late).count, 1);
  const revisions = (await Promise.all(writes)).map((write) => write.revision);
  await until('all events have arrived', () => batches.flat().length === writes.length, WAIT_MS);
  assert.deepEqual(
    batches.flat().map(({ kv }) => kv.modRevision),
    revisions,
  );
});

it('lets timers run while a watch catches up', async (t) => {
  const { direct } = await start(t);
  const { revision } = await direct.txn(performing([putting('first', Buffer.of())]));
  await putMany(direct, 20_000, Buffer.of());
  const seen = { total: 0, sinceTimer: 0, most: 0 };
  const timer = setInterval(() => (seen.sinceTimer = 0), 1);
  t.after(() => clearInterval(timer));
  direct.watch({ ...reading({ prefix: 'k/' }), startRevision: revision + 1, prevKv: false }, (outcome) => {
    const count = outcome.kind === 'events' ? outcome.events.length : assert.fail(outcome.kind);
    seen.total += count;
    seen.sinceTimer += count;
    seen.most = Math.max(seen.most, seen.sinceTimer);
    block(5);
  });
  await until('the watch has caught up', () => seen.total === 20_000, WAIT_MS);
  assert.ok(seen.most < 8_000, `${seen.most} events arrived without a timer in between`);
});

it('rejects only the request that cannot be encoded', async (t) => {
  const { direct } = await start(t);
  await direct.read(reading('a'));
  const outcomes = await Promise.allSettled([1, -1, 1].map((limit) => direct.read(reading('a', { limit }))));
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
});

it('serves the recipes without a connection, also through the handle', async (t) => {
  const { node } = await start(t);
  const sockets = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'TCPSocketWrap').length;
  const before = sockets();
  await using shared = coordination(node.handle, { namespace: 'shop' });
  await using lock = await shared.lock('a');
  assert.deepEqual([lock.held(), await shared.counter('a').add(), sockets()], [true, 1, before]);
  const foreign = coordination({ view: () => node.view() }, { namespace: 'shop' });
  await assert.rejects(foreign.counter('a').get(), { code: 'FUNK_NO_CLIENT_ENDPOINT' });
});
