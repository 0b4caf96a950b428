/** Tests recipes on the nodes of a test cluster, with real and fake timers. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { FunkNode } from '../../src/index.ts';
import { type Coordination, coordination } from '../../src/recipes.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';

const DAY_MS = 86_400_000;

interface Shop {
  readonly cluster: TestCluster;
  readonly on: (node: FunkNode | undefined) => Coordination;
}

/** Starts a cluster with one `Coordination` per node, which `setup` receives before the node starts. */
async function start(
  t: TestContext,
  setup?: (shared: Coordination, node: FunkNode) => unknown,
  size = 3,
): Promise<Shop> {
  const all = new Map<FunkNode | undefined, Coordination>();
  const cluster = await startCluster({
    size,
    nodeOptions: { shards: 6 },
    setup: (node) => {
      const shared = coordination(node, { namespace: 'shop', ttlMs: 2_000 });
      all.set(node, shared);
      setup?.(shared, node);
    },
  });
  t.after(() => cluster.stop());
  return { cluster, on: (node) => all.get(node) ?? assert.fail('no such node') };
}

describe('recipes in a test cluster', () => {
  for (const fault of ['kill', 'pause', 'partition'] as const) {
    it(`pass a lock on when its holder is hit by ${fault}`, async (t) => {
      const { cluster, on } = await start(t);
      const [, holder, waiter] = cluster.nodes;
      const first = await on(holder).lock('invoice');
      await assert.rejects(on(waiter).lock('invoice', { timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
      await cluster[fault](holder ?? assert.fail());
      assert.equal(first.held(), false);
      const second = await on(waiter).lock('invoice', { timeoutMs: 0 });
      assert.ok(second.token > first.token);
    });
  }

  it('move a singleton, and start the application again on a restarted node', async (t) => {
    const running = new Set<FunkNode>();
    const { cluster } = await start(t, (shared, node) =>
      shared.singleton('mailer', ({ signal }) => {
        running.add(node);
        return new Promise((resolve) => signal.addEventListener('abort', () => resolve(void running.delete(node))));
      }),
    );
    await cluster.advance(100);
    const [first = assert.fail()] = running;
    await cluster.restart(first);
    assert.deepEqual([running.size, running.has(first)], [1, false]);
  });

  it('open a barrier for all nodes, even if the leader passes it before the others have read it', async (t) => {
    const { cluster, on } = await start(t);
    const passing = Promise.all(cluster.nodes.map((node) => on(node).barrier('start', 3, { timeoutMs: 500 })));
    await Promise.all([passing, cluster.advance(600)]);
  });

  it('share queues, counters and watches between the nodes and with kv', async (t) => {
    const { cluster, on } = await start(t);
    const [a, b, c] = cluster.nodes;
    const mirror = await on(c).sync('flags/');
    await a?.kv.put('shop/flags/new', 'on');
    await Promise.all(cluster.nodes.map((node) => on(node).counter('orders').add(1)));
    await on(a).queue('mail').put('hello');
    const item = await on(b).queue('mail').take();
    await cluster.advance(100);
    assert.deepEqual(
      [item.text, await on(b).counter('orders').get(), mirror.get('flags/new')?.text],
      ['hello', 3, 'on'],
    );
  });
});

describe('TestCluster.trigger', () => {
  it('runs each scheduled occurrence once, even after the node that ran the previous one was killed', async (t) => {
    const runs: [string, number][] = [];
    const errors: unknown[] = [];
    const onError = (error: unknown): number => errors.push(error);
    const { cluster, on } = await start(t, (shared, node) =>
      shared.schedule('report', '0 3 * * *', ({ at }) => void runs.push([node.id, at.getTime()]), { onError }),
    );
    const lock = await on(cluster.leader).lock('invoice');
    const [first, second] = await Promise.all([cluster.trigger('report'), cluster.trigger('report')]);
    assert.equal(lock.held(), true);
    await cluster.kill(second.node);
    const third = await cluster.trigger('report');
    assert.notEqual(third.node, second.node);
    assert.equal(first.at.getTime() % DAY_MS, 3 * 3_600_000);
    assert.deepEqual(
      runs,
      [first, second, third].map(({ node }, day) => [node.id, first.at.getTime() + day * DAY_MS]),
    );
    assert.deepEqual(errors, []);
  });

  it('lets a schedule fire on its own only after a full period, regardless of when the test starts', async (t) => {
    t.mock.method(Date, 'now', () => Date.UTC(2030, 0, 1, 0, 0, 9, 900));
    const runs: string[] = [];
    const { cluster } = await start(
      t,
      (shared) => shared.schedule('tick', '*/10 * * * * *', ({ at }) => void runs.push(at.toISOString())),
      1,
    );
    await cluster.advance(1_000);
    assert.equal(runs.length, 0);
    await cluster.advance(9_500);
    assert.deepEqual(runs, ['2030-01-01T00:00:10.000Z']);
  });

  it("rejects with the job's error, and records the failure", async (t) => {
    const { cluster, on } = await start(t, undefined, 1);
    const schedule = on(cluster.leader).schedule('report', '@daily', () => assert.fail('no database'), {
      onError: () => undefined,
    });
    await assert.rejects(cluster.trigger('report'), /no database/);
    assert.deepEqual(
      (await schedule.failed()).map(({ state }) => state),
      ['failed'],
    );
  });

  it('rejects if the cluster is stopped while the job is hanging', async (t) => {
    const cluster = await startCluster({ size: 1, nodeOptions: { shards: 1 } });
    t.after(() => cluster.stop());
    coordination(cluster.leader, { namespace: 'shop' }).schedule('report', '0 3 * * *', async () => {
      await cluster.advance(100);
      await cluster.stop();
      await new Promise(() => undefined);
    });
    await assert.rejects(cluster.trigger('report'), { code: 'FUNK_NOT_RUNNING' });
  });

  it('explains why it cannot run a schedule', async (t) => {
    const { cluster, on } = await start(t, undefined, 1);
    await assert.rejects(
      cluster.trigger('report'),
      /no node has a schedule named "report"; create it with coordination/,
    );
    const schedule = on(cluster.leader).schedule('report', '@daily', () => undefined);
    await assert.rejects(cluster.trigger('reprot'), /the available schedules are "report"/);
    coordination(cluster.leader, { namespace: 'blog' }).schedule('report', '@daily', () => undefined);
    await assert.rejects(cluster.trigger('report'), /namespaces "shop", "blog": pass options.namespace/);
    await cluster.trigger('report', { namespace: 'blog' });
    await schedule.stop();
    await assert.rejects(
      cluster.trigger('report', { namespace: 'shop' }),
      /no node ran schedule "report": it was stopped/,
    );
  });
});

describe('a test cluster with fake timers', () => {
  it('uses no global timers, and ignores the global clocks', async (t) => {
    const called: string[] = [];
    for (const name of ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const)
      t.mock.method(globalThis, name, () => assert.fail(`${called.push(name) && name} was called`));
    let fakeMs = 0;
    t.mock.method(Date, 'now', () => fakeMs);
    t.mock.method(performance, 'now', () => fakeMs);
    t.mock.method(process, 'hrtime', () => [fakeMs / 1_000, 0]);
    const { cluster, on } = await start(t, (shared) => shared.schedule('report', '@hourly', () => undefined));
    const [a, b = assert.fail()] = cluster.nodes;
    const leaders: unknown[] = [];
    b.streams.leaders.subscribe((leader) => leaders.push(leader));
    const endpoints: string[] = [];
    (await b.openReader()).observeEndpoints(({ change }) => endpoints.push(change), { name: 'shop' });
    await a?.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
    const lock = await on(b).lock('invoice');
    fakeMs += DAY_MS;
    await cluster.advance(1_000);
    await b.kv.put('a', 'b');
    await cluster.kill(cluster.leader);
    assert.equal((await cluster.trigger('report')).at.toISOString(), '1970-01-01T01:00:00.000Z');
    assert.deepEqual([lock.held(), leaders.at(-1), endpoints], [true, cluster.leader.id, ['added', 'removed']]);
    await cluster.stop();
    t.mock.restoreAll();
    assert.deepEqual(called, []);
  });
});
