/** Tests the calls that change tasks from outside, and `sleep`, in test clusters. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleepInRealTime } from 'node:timers/promises';
import type { KvClient } from '../../src/client.ts';
import { Entity, entities } from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { runTasks, type Task, type TaskContext, type TaskSet, taskStore } from '../../src/tasks.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { collect, untilAborted } from './run-log.ts';

const HOUR_MS = 3_600_000;
const KINDS = { numbered: 2, list: ['0', '1'], stored: 'stored' } as const;
type Kind = keyof typeof KINDS;
type AnyTask = Task<number | string, unknown, unknown>;

async function start(t: TestContext, options: TestClusterOptions = { size: 1 }): Promise<TestCluster> {
  const cluster = await startCluster({ ...options, nodeOptions: { shards: 200, ...options.nodeOptions } });
  t.after(() => cluster.stop());
  return cluster;
}

/** Declares the set `parts`, in which only the task 1 does anything. */
async function declare(node: FunkNode, kind: Kind, task: AnyTask): Promise<TaskSet> {
  const one: AnyTask = (run) => (String(run.key) === '1' ? task(run) : untilAborted(run.signal));
  const set = runTasks(node, 'parts', KINDS[kind] as 'stored', one, {
    onError: (error) => assert.fail(error as Error),
  });
  if (kind === 'stored') for (const key of KINDS.list) await set.put(key, {});
  return set;
}

async function keysIn({ kv }: FunkNode): Promise<string[]> {
  return (await kv.range({ prefix: '' })).kvs.map(({ keyText }) => keyText);
}

for (const kind of Object.keys(KINDS) as Kind[])
  describe(`an outside write to a ${kind} set`, () => {
    it('wins over the last checkpoint, with the key in either form, and without a node', async (t) => {
      const cluster = await start(t);
      const events: unknown[] = [];
      const set = await declare(cluster.leader, kind, async ({ state, signal, sleep }) => {
        events.push(await state.get());
        try {
          for (; ; await sleep(40)) await state.set('progress');
        } finally {
          events.push(signal.reason.reason);
          await state.set('last checkpoint');
        }
      });
      const remote = taskStore(cluster.leader.kv, 'parts');
      for (const step of [
        () => undefined,
        () => set.setState('1', 5_000),
        () => remote.setState(1, undefined),
        () => remote.setState('1', 7),
        () => remote.delete('1'),
      ]) {
        await step();
        await cluster.advance(500);
      }
      const last = kind === 'stored' ? ['removed'] : ['reset', undefined];
      assert.deepEqual(events, [undefined, 'reset', 5_000, 'reset', undefined, 'reset', 7, ...last]);
    });

    it('fences a run that has not used its state yet', async (t) => {
      const cluster = await start(t);
      const set = await declare(cluster.leader, kind, async ({ state, signal }) => {
        await untilAborted(signal);
        await state.set('last checkpoint');
      });
      await cluster.advance(500);
      await set.setState(1, 5_000);
      await cluster.advance(500);
      assert.equal((await set.get(1))?.state, 5_000);
      await set.delete(1);
      await cluster.advance(500);
      assert.equal(await set.get(1), undefined);
    });

    it('is made after the last batch that a pause has waited for, and leaves the pause alone', async (t) => {
      const cluster = await start(t);
      const starts: unknown[] = [];
      const set = await declare(cluster.leader, kind, async ({ state, signal }) => {
        starts.push(await state.get());
        await untilAborted(signal);
        await sleepInRealTime(50);
        await state.set('last checkpoint');
      });
      const config = kind === 'stored' ? {} : undefined;
      await cluster.advance(500);
      await set.pause('1');
      assert.deepEqual(await set.get(1), { key: '1', config, state: 'last checkpoint', isPaused: true });
      await set.delete(1);
      const paused = (await collect(set.list())).filter(({ isPaused }) => isPaused);
      assert.deepEqual(paused, kind === 'stored' ? [] : [{ key: '1', config, state: undefined, isPaused: true }]);
      if (kind === 'stored') await taskStore(cluster.leader, 'parts').put('1', {});
      await set.setState(1, 5_000);
      await cluster.advance(500);
      assert.deepEqual([starts.length, await set.resume(1), await set.resume(1)], [1, true, false]);
      await cluster.advance(500);
      assert.deepEqual(starts, [undefined, 5_000]);
    });
  });

describe('update', () => {
  it('loses none of 60 concurrent edits from three processes', async (t) => {
    const cluster = await start(t, {});
    const stores = cluster.nodes.map((node) => taskStore<number[]>(node, 'hooks'));
    await stores[0]?.put('acme', []);
    const numbers = [...Array(60).keys()];
    await Promise.all([
      ...numbers.map(async (n) => await stores[n % 3]?.update('acme', (seen) => [...seen, n])),
      cluster.advance(5_000),
    ]);
    assert.deepEqual(
      (await stores[1]?.get('acme'))?.config.sort((a, b) => a - b),
      numbers,
    );
  });

  it('does not revive a task that is deleted meanwhile, and gives up on one that keeps changing', async (t) => {
    const cluster = await start(t);
    const store = taskStore<number>(cluster.leader, 'hooks');
    await store.put('acme', 1);
    const revival = store.update('acme', async () => Number(await store.delete('acme')) + 1);
    await assert.rejects(revival, { code: 'FUNK_TASK_NOT_FOUND' });
    const remote = taskStore(cluster.leader.kv, 'hooks');
    for (const call of [() => remote.setState('acme', 1), () => remote.pause('acme')])
      await assert.rejects(call, { code: 'FUNK_TASK_NOT_FOUND' });
    assert.deepEqual(await keysIn(cluster.leader), ['funknode-tasks/hooks/stored']);
    await store.put('acme', 1);
    const outrun = store.update('acme', async (count) => -Number(await store.put('acme', count + 1)));
    await Promise.all([assert.rejects(outrun, { code: 'FUNK_TASK_CONFLICT' }), cluster.advance(31_000)]);
  });
});

describe('pause', () => {
  it('says that a run is still stopping, even after releaseTimeout, and that another caller has resumed it', async (t) => {
    const cluster = await start(t, { size: 1, nodeOptions: { releaseTimeout: '200ms', ackTimeout: '1s' } });
    const query = Promise.withResolvers<void>();
    t.mock.method(process, 'emitWarning', () => undefined);
    const set = await declare(cluster.leader, 'numbered', () => query.promise);
    await cluster.advance(500);
    const rejects = (pause: Promise<void>, expected: object): Promise<unknown> =>
      Promise.all([assert.rejects(pause, expected), cluster.advance(3_000)]);
    await rejects(set.pause(1, { timeoutMs: 2_000 }), { code: 'FUNK_TASK_STILL_STOPPING' });
    assert.equal((await set.get(1))?.isPaused, true);
    await rejects(set.pause(1, { signal: AbortSignal.timeout(10) }), { name: 'TimeoutError' });
    const resumed = rejects(set.pause(1), { code: 'FUNK_TASK_CONFLICT' });
    await cluster.advance(500);
    await set.resume(1);
    await resumed;
    const paused = set.pause(1);
    query.resolve();
    await paused;
  });

  it("is confirmed by the next owner if the task's process dies, and needs no confirmation without a process", async (t) => {
    const cluster = await start(t, {});
    const [caller = assert.fail(), ...workers] = cluster.nodes;
    const owners: FunkNode[] = [];
    for (const node of workers) await declare(node, 'list', ({ sleep }) => sleep(owners.push(node) * Infinity));
    await cluster.advance(2_000);
    const owner = owners.at(-1) ?? assert.fail();
    const runs = owners.length;
    await Promise.all([cluster.kill(owner), taskStore(caller.kv, 'parts').pause(1)]);
    await Promise.all([taskStore(caller, 'later').pause('a'), cluster.advance(2_000)]);
    assert.equal(owners.length, runs);
  });
});

describe('the calls', () => {
  it('refuse bad input and missing tasks, and then change nothing', async (t) => {
    const { leader } = await start(t);
    const idle: AnyTask = ({ signal }) => untilAborted(signal);
    const numbered = runTasks(leader, 'numbered', 2, idle);
    const empty = runTasks(leader, 'empty', 'stored', idle);
    const remote = taskStore(leader.kv, 'hooks');
    await remote.put('acme', 1);
    const notFound = { code: 'FUNK_TASK_NOT_FOUND' };
    for (const [call, expected] of [
      [() => numbered.setState(2, 1), notFound],
      [() => numbered.pause('01'), notFound],
      [() => empty.setState('a', 1), notFound],
      [() => remote.setState('typo', 1), notFound],
      [() => remote.pause('typo'), notFound],
      [() => remote.update('typo', () => 1), notFound],
      [() => numbered.setState(-1, 1), /key must be a whole number/],
      [() => numbered.delete(0.5), /key must be a whole number/],
      [() => numbered.pause(undefined as never), /key must be text or a number/],
      [() => numbered.resume(''), /key must be text of 1 to 1024 bytes/],
      [() => numbered.pause(1, { timeout: 5 } as never), /timeout/],
      [() => numbered.setState(1, 'x'.repeat(65_536)), /state is larger than the limit/],
      [() => remote.update('acme', {} as never), /change must be a function/],
      [() => remote.update('acme', () => undefined), /must return the new config/],
      [() => remote.update('acme', () => assert.fail('my own error')), /my own error/],
    ] as const)
      await assert.rejects(call, expected);
    assert.deepEqual(await keysIn(leader), ['funknode-tasks/empty/stored', 'funknode-tasks/hooks/config/acme']);
  });

  it('never show half of a task that is being created or deleted', async (t) => {
    const { leader } = await start(t);
    const store = taskStore(leader, 'hooks');
    const create = (): Promise<unknown> => store.put('acme', 1).then(() => store.setState('acme', 2));
    for (const change of [create, () => store.delete('acme')])
      for (const read of ['get', 'list'] as const) {
        await (change === create ? store.delete('acme') : create());
        // The change is made between the reads of the config and of the state.
        let changed: Promise<unknown> | undefined;
        const range: KvClient['range'] = async (...args) => {
          const result = await leader.kv.range(...args);
          changed ??= change();
          await changed;
          return result;
        };
        const reader = taskStore({ range, txn: () => assert.fail() } as unknown as KvClient, 'hooks');
        assert.equal(read === 'get' ? await reader.get('acme') : (await collect(reader.list()))[0], undefined);
      }
  });

  it('leave nothing of a key in the store when it is gone', async (t) => {
    const cluster = await start(t);
    const save: AnyTask = ({ state, sleep }) => state.set(1).then(() => sleep(Infinity));
    const list = runTasks(cluster.leader, 'list', ['a', 'b'], save);
    const stored = runTasks(cluster.leader, 'stored', 'stored', save);
    await stored.put('a', 1);
    await cluster.advance(500);
    for (const set of [list, stored]) await set.setState('a', 2);
    await list.delete('b');
    await cluster.advance(500);
    list.setKeys([]);
    for (const key of ['a', 'b', 'never'])
      for (const name of ['list', 'stored']) await taskStore(cluster.leader.kv, name).delete(key);
    await cluster.advance(500);
    assert.deepEqual(await keysIn(cluster.leader), ['funknode-tasks/stored/stored']);
  });

  it('are not created without a node before the first put, unless the set has become a list', async (t) => {
    const cluster = await start(t);
    const remote = taskStore(cluster.leader.kv, 'hooks');
    runTasks(cluster.leader, 'hooks', 'stored', ({ signal }) => untilAborted(signal));
    await cluster.advance(500);
    for (const call of [() => remote.setState('acme', 1), () => remote.pause('acme')])
      await assert.rejects(call, { code: 'FUNK_TASK_NOT_FOUND' });
    assert.deepEqual(await collect(remote.list()), []);
    runTasks(cluster.leader, 'hooks', ['acme'], ({ signal }) => untilAborted(signal));
    await cluster.advance(500);
    await remote.setState('acme', 1);
    assert.equal((await remote.get('acme'))?.state, 1);
  });

  it('do not list a deleted task that was paused before it was created', async (t) => {
    const cluster = await start(t);
    const store = taskStore(cluster.leader, 'hooks');
    await Promise.all([store.pause('acme'), cluster.advance(2_000)]);
    await store.put('acme', 1);
    await store.delete('acme');
    assert.equal(await store.get('acme'), undefined);
  });

  for (const size of [10, 1_000])
    it(`cost at most two writes each among ${size} tasks, and restart only their own`, async (t) => {
      const cluster = await start(t);
      const node = cluster.leader;
      const started: string[] = [];
      const set = runTasks(node, 'hooks', 'stored', ({ key, sleep }) => sleep(started.push(key) * Infinity));
      await Promise.all(Array.from({ length: size }, (_, at) => set.put(`k${at}`, 0)));
      await cluster.advance(1_000);
      assert.equal(started.splice(0).length, size);
      // Transactions whose conditions fail also go through the log, although they raise no revision.
      const transactions = t.mock.method(node.kv as KvClient, 'txn').mock;
      const costs = [];
      for (const call of [
        () => set.update('k1', () => 1),
        () => set.setState('k1', 1),
        () => set.pause('k1'),
        () => set.resume('k1'),
        () => set.delete('k1'),
      ]) {
        const before = (await node.kv.range('any')).revision;
        transactions.resetCalls();
        await call();
        await cluster.advance(1_000);
        costs.push(Math.max(transactions.callCount(), (await node.kv.range('any')).revision - before));
      }
      assert.deepEqual(costs, [1, 1, 2, 1, 1]);
      assert.deepEqual(started, ['k1', 'k1', 'k1']);
    });
});

describe('sleep', () => {
  /** Counts the steps of a task that waits for `ms` between them. */
  async function startCounting(t: TestContext, ms: number, step: () => unknown = () => undefined) {
    const cluster = await start(t);
    const counts = { steps: 0 };
    runTasks(cluster.leader, 'retry', 1, async ({ sleep }) => {
      for (; ; await sleep(ms)) {
        await step();
        counts.steps += 1;
      }
    });
    await cluster.advance(1_000);
    return { cluster, counts };
  }

  it("follows the cluster's clock, whether that is simulated or jumps", async (t) => {
    const { cluster, counts } = await startCounting(t, 30_000);
    await cluster.advance(120_000);
    assert.equal(counts.steps, 5);
    await cluster.advance(HOUR_MS);
    assert.equal(counts.steps, 125);
    await cluster.advance(HOUR_MS - 60_000, { jump: true });
    assert.equal(counts.steps, 243);
  });

  it('lets a jump wait for a step that takes real time, also beside entities', async (t) => {
    const { cluster, counts } = await startCounting(t, HOUR_MS / 2, () => sleepInRealTime(20));
    entities(cluster.leader, {
      Idle: class extends Entity {
        state = 0;
      },
    });
    await sleepInRealTime(40);
    await cluster.advance(3.25 * HOUR_MS);
    assert.equal(counts.steps, 7);
  });

  it('is not cut short by the limit of timers', async (t) => {
    const { cluster, counts } = await startCounting(t, 30 * 24 * HOUR_MS);
    await cluster.advance(29 * 24 * HOUR_MS);
    assert.equal(counts.steps, 1);
    await cluster.advance(2 * 24 * HOUR_MS);
    assert.equal(counts.steps, 2);
  });

  it("has the same clock as a failing task's restarts", async (t) => {
    const cluster = await start(t);
    let runs = 0;
    runTasks(cluster.leader, 'broken', 1, () => assert.fail(`run ${++runs}`), { onError: () => undefined });
    await cluster.advance(1_000);
    await cluster.advance(HOUR_MS);
    // The first 8 runs begin within 64 s, and the others at intervals of 64 s.
    assert.equal(runs, 8 + Math.floor((3_601 - 64) / 64));
  });

  it("rejects with the signal's reason, also if that is already aborted, and refuses a bad duration", async (t) => {
    const cluster = await start(t);
    const runs: TaskContext<number>[] = [];
    const set = runTasks(cluster.leader, 'one', 1, (run) => run.sleep(runs.push(run) * Infinity));
    await cluster.advance(500);
    const { sleep } = runs[0] ?? assert.fail();
    for (const ms of [Number.NaN, -1, '5', undefined])
      await assert.rejects(sleep(ms as number), { message: /^ms must be milliseconds/ });
    await Promise.all([assert.rejects(sleep(HOUR_MS), { reason: 'paused' }), set.pause(0)]);
    await assert.rejects(sleep(0), { reason: 'paused' });
  });
});
