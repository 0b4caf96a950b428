/** Tests that `node.stop()` stops the recipes that were built on the node, in the right order. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { timersOf } from '../../src/api/timers-of.ts';
import { FunkNode } from '../../src/index.ts';
import { type Coordination, coordination, type CoordinationOptions } from '../../src/recipes.ts';
import { startCluster, type TestCluster, type TestNodeOptions } from '../../src/testing.ts';
import { until } from '../support/until.ts';

const EVERY_SECOND = '* * * * * *';
/** A lease that is not revoked outlasts every test. */
const TTL_MS = 600_000;

interface Shop {
  readonly cluster: TestCluster;
  readonly on: (node: FunkNode) => Coordination;
  readonly nodeAt: (index: number) => FunkNode;
}

interface ShopOptions extends Pick<CoordinationOptions, 'stopTimeoutMs'> {
  readonly size?: number;
  readonly nodeOptions?: TestNodeOptions;
  readonly onRelease?: (shared: Coordination) => Promise<void>;
}

async function start(t: TestContext, { size = 3, nodeOptions, onRelease, ...rest }: ShopOptions = {}): Promise<Shop> {
  const all = new Map<FunkNode, Coordination>();
  const cluster = await startCluster({
    size,
    nodeOptions: { shards: 6, ...nodeOptions },
    setup: (node) => {
      const shared = coordination(node, { namespace: 'shop', ttlMs: TTL_MS, ...rest });
      all.set(node, shared);
      return onRelease && { onRelease: () => onRelease(shared) };
    },
  });
  t.after(() => cluster.stop());
  return {
    cluster,
    on: (node) => all.get(node) ?? assert.fail('no such node'),
    nodeAt: (index) => cluster.nodes[index] ?? assert.fail('no such node'),
  };
}

/** Returns the cluster time that a stop takes. */
async function timeStop(node: FunkNode): Promise<number> {
  const startedAt = node.now();
  await node.stop();
  return node.now() - startedAt;
}

describe('node.stop() with recipes', () => {
  it('lets a running job finish, and takes no other', async (t) => {
    const { on, nodeAt } = await start(t);
    const log: string[] = [];
    const queue = on(nodeAt(1)).queue('emails');
    await Promise.all([queue.put('first'), queue.put('second')]);
    queue.work(async ({ text, signal }) => {
      log.push(`start ${text}`);
      await sleep(100, undefined, { signal });
      log.push(`end ${text}`);
    });
    await until(() => log.length > 0);
    await nodeAt(1).stop();
    assert.deepEqual(log, ['start first', 'end first']);
    assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), { waiting: 1, active: 0, delayed: 0, failed: 0 });
  });

  for (const how of ['node.stop', 'schedule.close'])
    it(`lets a scheduled run finish in ${how}(), and starts no other`, async (t) => {
      const { cluster, on, nodeAt } = await start(t);
      const log: string[] = [];
      const schedule = on(nodeAt(1)).schedule('report', EVERY_SECOND, async ({ signal }) => {
        log.push('start');
        await until(() => log.includes('stop'));
        await sleep(500, undefined, { signal });
        log.push('end');
      });
      while (log.length === 0) await cluster.advance(50);
      log.push('stop');
      await (how === 'node.stop' ? nodeAt(1).stop() : schedule.close());
      const { kvs } = await nodeAt(0).kv.range({ prefix: 'shop/.schedule/report' });
      assert.match(kvs.map(({ text }) => text).join('\n'), /Z done /);
      await cluster.advance(2_000);
      assert.deepEqual(log, ['start', 'stop', 'end']);
      const observer = on(nodeAt(0)).schedule('report', '0 0 1 1 *', () => undefined);
      assert.deepEqual(await observer.failed(), []);
    });

  it('aborts and reports the work that outlasts stopTimeoutMs, without counting the attempt', async (t) => {
    const { cluster, on, nodeAt } = await start(t, { stopTimeoutMs: 50 });
    const errors: string[] = [];
    const onError = (error: unknown): void => void errors.push(String(error).replace(/ at \S+/, ''));
    let running = 0;
    const untilAborted = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
      running += 1;
      await once(signal, 'abort');
    };
    const shared = on(nodeAt(1));
    await shared.queue('emails').put('hello', { id: 'ann' });
    shared.queue('emails', { onError }).work(untilAborted);
    shared.schedule('report', EVERY_SECOND, untilAborted, { onError });
    shared.singleton('deaf', () => new Promise(() => undefined), { onError });
    while (running < 2) await cluster.advance(100);
    await nodeAt(1).stop();
    const why = 'was aborted: the node is stopping, and stopTimeoutMs (50) has passed';
    const expected = ['item ann of queue emails', 'singleton deaf', 'the run of report'];
    assert.deepEqual(
      errors.sort(),
      expected.map((what) => `WorkFailedError: ${what} ${why}`),
    );
    assert.equal((await on(nodeAt(0)).queue('emails').take({ timeoutMs: 0 })).attempt, 1);
    const failed = await on(nodeAt(0))
      .schedule('report', '0 0 1 1 *', () => undefined)
      .failed();
    assert.match(failed.map(({ error }) => error).join(), /^\S+ stopped the schedule$/);
  });

  it('hands a singleton over before it waits for jobs', async (t) => {
    const { on, nodeAt } = await start(t);
    const log: string[] = [];
    const serveOn = (index: number): unknown =>
      on(nodeAt(index)).singleton('mailer', async ({ signal }) => {
        log.push(`start ${index}`);
        await once(signal, 'abort');
        log.push(`end ${index}`);
      });
    serveOn(1);
    const queue = on(nodeAt(1)).queue('emails');
    await queue.put('hello');
    const item = await queue.take();
    await until(() => log.length === 1);
    serveOn(2);
    const stopping = nodeAt(1).stop();
    await until(() => log.length === 3);
    await item.done();
    await stopping;
    assert.deepEqual(log, ['start 1', 'end 1', 'start 2']);
  });

  for (const index of [0, 1, 2])
    it(`keeps the recipes of node ${index} usable until its shards are released, and then frees its locks`, async (t) => {
      let onRelease = async (_shared: Coordination): Promise<void> => undefined;
      const { on, nodeAt } = await start(t, { onRelease: (shared) => onRelease(shared) });
      const lock = await on(nodeAt(index)).lock('invoice');
      onRelease = async (shared) => {
        await sleep(20);
        await shared.queue('receipts').put(`held: ${lock.held()}`, { id: 'last' });
      };
      await nodeAt(index).stop();
      const other = on(nodeAt((index + 1) % 3));
      assert.equal((await other.queue('receipts').take({ timeoutMs: 0 })).text, 'held: true');
      assert.ok((await other.lock('invoice', { timeoutMs: 0 })).token > lock.token);
      assert.equal(lock.signal.aborted, true);
    });

  it('frees the locks of the only node before it leaves', async (t) => {
    const { cluster, on, nodeAt } = await start(t, { size: 1 });
    await on(nodeAt(0)).lock('invoice');
    await nodeAt(0).stop();
    const restarted = await cluster.restart(nodeAt(0));
    assert.equal((await on(restarted).lock('invoice', { timeoutMs: 0 })).held(), true);
  });

  for (const role of ['Leader', 'Follower'])
    it(`keeps the shards of a ${role.toLowerCase()} reserved with restartGrace`, async (t) => {
      const { cluster, on } = await start(t, { nodeOptions: { restartGrace: '30s' } });
      const node = cluster.nodes.find((one) => one.role === role) ?? assert.fail();
      const other = cluster.nodes.find((one) => one !== node) ?? assert.fail();
      const owners = (): unknown[] => [0, 1, 2, 3, 4, 5].map((shard) => other.shards.ownerOf(shard));
      const before = owners();
      await on(node).lock('invoice');
      await node.stop();
      await cluster.advance(10_000);
      assert.deepEqual(owners(), before);
      assert.equal((await on(other).lock('invoice', { timeoutMs: 0 })).held(), true);
    });

  for (const size of [3, 5])
    for (const busyRole of ['Leader', 'Follower'])
      it(`repeats no job of a ${busyRole.toLowerCase()} when all ${size} nodes stop, the idle ones first`, async (t) => {
        const { cluster, on, nodeAt } = await start(t, { size });
        const busy = cluster.nodes.find(({ role }) => role === busyRole) ?? assert.fail();
        const queue = on(busy).queue('emails');
        await queue.put('hello');
        const item = await queue.take();
        const voters = busy.view().configuration.voters.length;
        const stops = cluster.nodes.filter((node) => node !== busy).map((node) => node.stop());
        await cluster.advance(200);
        stops.push(busy.stop());
        const finishAt = busy.now() + 1_000;
        await until(() => busy.now() >= finishAt || busy.state === 'Stopping');
        assert.notEqual(busy.state, 'Stopping');
        await item.done();
        assert.equal(busy.view().configuration.voters.length, voters);
        await Promise.all(stops);
        await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
        assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), {
          waiting: 0,
          active: 0,
          delayed: 0,
          failed: 0,
        });
      });

  it('keeps the only voter running for the job of a non-voter that stops with it', async (t) => {
    const { cluster, on, nodeAt } = await start(t, { size: 1 });
    const worker = await cluster.add({ role: 'non-voter' });
    await on(worker).queue('emails').put('hello');
    const item = await on(worker).queue('emails').take();
    const stops = [nodeAt(0).stop(), worker.stop()];
    const finishAt = worker.now() + 1_000;
    await until(() => worker.now() >= finishAt);
    await item.done();
    await Promise.all(stops);
    const restarted = await cluster.restart(nodeAt(0));
    assert.deepEqual(await on(restarted).queue('emails').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
  });

  it('keeps the quorum for a job when all nodes stop, and each has a second, idle coordination', async (t) => {
    const { cluster, on, nodeAt } = await start(t);
    for (const node of cluster.nodes) coordination(node, { namespace: 'shop' });
    const busy = nodeAt(1);
    await on(busy).queue('emails').put('hello');
    const item = await on(busy).queue('emails').take();
    const stops = cluster.nodes.map((node) => node.stop());
    const finishAt = busy.now() + 1_500;
    await until(() => busy.now() >= finishAt);
    assert.ok(busy.members.filter(({ status }) => status === 'alive').length >= 2);
    await item.done();
    await Promise.all(stops);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
  });

  it('keeps the quorum for a job although another job ends long after the first idle node began to leave', async (t) => {
    let isReleased = (): boolean => true;
    const onRelease = async (): Promise<void> => void (await until(() => isReleased()));
    const { cluster, on, nodeAt } = await start(t, { stopTimeoutMs: 60_000, onRelease });
    const busy = nodeAt(1);
    for (const text of ['long', 'short']) await on(busy).queue('emails').put(text);
    const long = await on(busy).queue('emails').take();
    const short = await on(nodeAt(2)).queue('emails').take();
    const stoppedAt = busy.now();
    isReleased = () => busy.now() >= stoppedAt + 6_000;
    const stops = cluster.nodes.map((node) => node.stop());
    await cluster.advance(4_500);
    await short.done();
    await cluster.advance(2_000);
    await Promise.race(stops);
    await cluster.advance(3_000);
    assert.equal(busy.members.filter(({ status }) => status === 'alive').length, 2);
    await long.done();
    await Promise.all(stops);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
  });

  it('keeps the quorum for a job although the store stalls for 2 s', async (t) => {
    const { cluster, on, nodeAt } = await start(t, { stopTimeoutMs: 60_000 });
    const busy = nodeAt(1);
    await on(busy).queue('emails').put('hello');
    const item = await on(busy).queue('emails').take();
    const stops = [busy.stop()];
    await nodeAt(0).stop();
    const resumed = new Promise((resolve) =>
      timersOf(nodeAt(2).handle).after(2_000, () => resolve(cluster.resume(busy))),
    );
    stops.push(nodeAt(2).stop());
    await Promise.all([cluster.pause(busy), resumed]);
    await cluster.advance(1_000);
    assert.equal(nodeAt(2).state, 'Draining');
    await item.done();
    await Promise.all(stops);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
  });

  it('no longer waits for the work of a coordination that is closed during the stop', async (t) => {
    const { on, nodeAt } = await start(t, { stopTimeoutMs: 60_000 });
    const singleton = on(nodeAt(1)).singleton('deaf', () => new Promise(() => undefined), { onError: () => undefined });
    await until(() => singleton.held());
    const stopping = timeStop(nodeAt(1));
    await sleep(20);
    await on(nodeAt(1)).close();
    assert.ok((await stopping) < 10_000);
  });

  it('closes the recipes of a node that was never started', async () => {
    const node = new FunkNode({ interface: '127.0.0.1', inMemory: true });
    const shared = coordination(node, { namespace: 'shop' });
    const worker = shared.queue('emails').work(() => undefined);
    shared.schedule('report', EVERY_SECOND, () => undefined);
    await node.stop();
    await assert.rejects(shared.lock('invoice'), { code: 'FUNK_COORDINATION_CLOSED' });
    await worker.close();
  });

  it('does not wait for the jobs of nodes that keep running', async (t) => {
    const { on, nodeAt } = await start(t);
    const queue = on(nodeAt(0)).queue('emails');
    await queue.put('hello');
    await queue.take();
    assert.ok((await timeStop(nodeAt(1))) < 1_000);
    assert.ok((await timeStop(nodeAt(2))) < 2_000);
  });

  it('does not wait long for a store without a quorum', async (t) => {
    const { cluster, on, nodeAt } = await start(t, { stopTimeoutMs: 60_000 });
    const shared = on(nodeAt(1));
    shared.singleton('mailer', async ({ signal }) => void (await once(signal, 'abort')));
    shared.schedule('report', '0 0 1 1 *', () => undefined);
    shared.queue('emails').work(() => undefined);
    await shared.lock('invoice');
    await cluster.partition(nodeAt(1));
    assert.ok((await timeStop(nodeAt(1))) < 10_000);
  });

  const CALLERS: Record<string, (shared: Coordination, job: () => Promise<void>, onError: () => void) => unknown> = {
    'queue job': (shared, job, onError) => {
      shared.queue('commands', { onError }).work(job, { timeoutMs: 600_000 });
      return shared.queue('commands').put('stop');
    },
    'scheduled run': (shared, job, onError) => shared.schedule('stop', EVERY_SECOND, job, { onError }),
    singleton: (shared, job, onError) => shared.singleton('stop', job, { onError }),
    'once job': (shared, job) => void shared.once('stop', job).catch(() => undefined),
  };
  for (const [caller, run] of Object.entries(CALLERS))
    it(`resolves for a ${caller} that awaits the stop, and still waits for other jobs`, async (t) => {
      const { on, nodeAt } = await start(t, { stopTimeoutMs: 1_000 });
      const node = nodeAt(1);
      await on(node).queue('emails').put('hello');
      const other = await on(node).queue('emails').take();
      let hasStopped = false;
      const stop = (): Promise<void> => node.stop();
      const job = async (): Promise<void> => {
        timersOf(node.handle).after(100, () => void other.done());
        await stop();
        hasStopped = true;
      };
      await run(on(node), job, () => undefined);
      await until('the node has stopped', () => hasStopped, 20_000);
      assert.deepEqual(await on(nodeAt(0)).queue('emails').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
    });

  it('waits for a job that starts the stop without awaiting it', async (t) => {
    const { on, nodeAt } = await start(t);
    let stopping: Promise<void> | undefined;
    const queue = on(nodeAt(1)).queue('commands');
    await queue.put('stop');
    queue.work(async () => {
      stopping = nodeAt(1).stop();
      await sleep(100);
    });
    await until(() => stopping !== undefined);
    await stopping;
    assert.deepEqual(await on(nodeAt(0)).queue('commands').counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
  });

  it('hands its shards over while a job runs, which can still use the recipes', async (t) => {
    const { on, nodeAt } = await start(t, { stopTimeoutMs: 60_000 });
    const node = nodeAt(1);
    await on(node).queue('emails').put('hello');
    const item = await on(node).queue('emails').take();
    const stopping = node.stop();
    await until(() => [0, 1, 2, 3, 4, 5].every((shard) => nodeAt(0).owns(shard) ?? nodeAt(2).owns(shard)));
    assert.equal(await on(node).counter('sent').add(), 1);
    await item.done();
    await stopping;
  });

  it('rejects every late call at once', async (t) => {
    const { on, nodeAt } = await start(t, { size: 1 });
    const shared = on(nodeAt(0));
    const queue = shared.queue('emails');
    const schedule = shared.schedule('report', '0 0 1 1 *', () => undefined);
    await nodeAt(0).stop();
    const stoppedAt = nodeAt(0).now();
    const calls = [
      ...[shared.lock('a'), shared.counter('a').add(), shared.counter('a').get(), shared.sync('a')],
      ...[queue.put('a'), queue.counts(), queue.failed(), queue.remove('a'), queue.clear(), shared.track('a').next()],
      ...[shared.transaction((tx) => tx.get('a')), shared.announce('a', 'b'), shared.deleteSchedule('a')],
      ...[schedule.failed(), shared.lead('a'), queue.take({ timeoutMs: 60_000 })],
    ];
    await Promise.all(calls.map((call) => assert.rejects(call, { code: /^FUNK_(COORDINATION_CLOSED|UNREACHABLE)$/ })));
    assert.ok(nodeAt(0).now() - stoppedAt < 400);
  });

  it('lets the event loop run between the calls of a loop, during the stop and after close()', async (t) => {
    const { on, nodeAt } = await start(t);
    const shared = on(nodeAt(1));
    const queue = shared.queue('emails');
    const assertYields = async (call: () => Promise<unknown>): Promise<void> => {
      let hasYielded = false;
      setImmediate(() => {
        hasYielded = true;
      });
      for (let round = 0; round < 3; round++) await call().catch(() => undefined);
      assert.ok(hasYielded, String(call));
    };
    await Promise.all([
      nodeAt(1)
        .stop()
        .then(() => shared.close()),
      assertYields(() => queue.take({ timeoutMs: 0 })),
    ]);
    await assertYields(() => shared.lead('a'));
    await assertYields(() => queue.items().next());
    await assertYields(() => shared.leaders('a').next());
    await assertYields(() => shared.health().next());
  });

  it('rejects calls with a timeout after the caller of stop() has continued, and the others only in close()', async (t) => {
    const { on, nodeAt } = await start(t);
    const shared = on(nodeAt(1));
    await on(nodeAt(0)).lead('shop');
    const log: string[] = [];
    const startWaits = (options: { timeoutMs?: number }): Promise<unknown>[] =>
      [shared.lead('shop', options), shared.queue('emails').take(options)].map((call) =>
        call.catch((error: { code: string }) => log.push(error.code)),
      );
    const waits = startWaits({ timeoutMs: 600_000 });
    const endlessWaits = startWaits({});
    const worker = shared.queue('emails').work(() => undefined);
    const schedule = shared.schedule('report', EVERY_SECOND, () => undefined);
    const lock = await shared.lock('invoice');
    await nodeAt(1).stop();
    log.push('stopped');
    await Promise.all(waits);
    await on(nodeAt(0)).counter('visits').add(1);
    assert.deepEqual(log, ['stopped', 'FUNK_COORDINATION_CLOSED', 'FUNK_COORDINATION_CLOSED']);
    await Promise.all([worker.close(), schedule.stop(), lock.release(), shared.close(), nodeAt(1).stop()]);
    await Promise.all(endlessWaits);
    assert.deepEqual(log.slice(3), ['FUNK_COORDINATION_CLOSED', 'FUNK_COORDINATION_CLOSED']);
  });
});
