/** Tests the state of tasks, stored sets, pauses and stalls in test clusters. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { hostOf } from '../../src/api/node-host.ts';
import type { FunkNode } from '../../src/index.ts';
import type { TaskRequest, TaskRow } from '../../src/model/workloads/task-requests.ts';
import { runTasks, type TaskContext, type TaskStore, taskStore } from '../../src/tasks.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { itInSoak } from '../support/soak-only.ts';
import { RunLog, untilAborted } from './run-log.ts';

async function start(t: TestContext, options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({ ...options, nodeOptions: { shards: 200, ...options.nodeOptions } });
  t.after(() => cluster.stop());
  return cluster;
}

async function listAll(store: TaskStore): Promise<unknown[]> {
  const all = [];
  for await (const { key, config, state } of store.list()) all.push([key, config, state]);
  return all;
}

function rowsOf(node: FunkNode, set: string, request?: TaskRequest): readonly TaskRow[] {
  return (
    hostOf(node)
      .taskSets.get(set)
      ?.manage(request ?? { kind: 'list', after: undefined, limit: 100 })?.rows ?? []
  );
}

describe('the state of a task', () => {
  it('counts every run through joins, drains, a resize and stops, with the last checkpoints', async (t) => {
    const runs = new Map<number, number>();
    const errors: unknown[] = [];
    const task = async ({ key, state, signal }: TaskContext<number, undefined, { runs: number }>): Promise<void> => {
      const saved = (await state.get())?.runs ?? 0;
      assert.equal(saved, runs.get(key) ?? 0);
      runs.set(key, saved + 1);
      await untilAborted(signal);
      await state.set({ runs: saved + 1 });
    };
    const setup = (node: FunkNode): unknown => runTasks(node, 'relay', 12, task, { onError: (e) => errors.push(e) });
    const cluster = await start(t, { setup: (node) => void setup(node) });
    const added = await cluster.add();
    for (const step of [
      () => added.handle.drain(),
      () => cluster.leader.handle.configureShards({ resize: { kind: 'begin', to: 50 } }),
      () => cluster.leader.handle.configureShards({ resize: { kind: 'done' } }),
      () => cluster.leader.stop(),
    ]) {
      await step();
      await cluster.advance(2_000);
    }
    assert.deepEqual([errors, Math.min(...runs.values()) >= 2], [[], true]);
  });

  it('is saved at the end if all nodes stop at once, although most voters have no tasks', async (t) => {
    let saved = 0;
    const cluster = await start(t, {});
    const worker = cluster.nodes.find((node) => node !== cluster.leader) ?? assert.fail();
    runTasks(worker, 'relay', 4, async ({ state, signal }) => {
      await untilAborted(signal);
      await new Promise<void>((resolve) => worker.handle.timers?.after(7_000, resolve));
      await state.set(1);
      saved += 1;
    });
    await cluster.advance(2_000);
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    assert.equal(saved, 4);
  });

  it('cannot be written by a run that has been replaced, even if it believes that it is current', async (t) => {
    const runs: TaskContext<number>[] = [];
    const task = async (run: TaskContext<number>): Promise<void> => {
      await run.state.set(runs.push(run));
      await untilAborted(run.signal);
    };
    const cluster = await start(t, { setup: (node) => void runTasks(node, 'relay', 1, task, { onError: () => 0 }) });
    await cluster.advance(500);
    const owner = cluster.nodes.find((node) => rowsOf(node, 'relay')[0]?.status === 'running') ?? assert.fail();
    const stale = runs.at(-1) ?? assert.fail();
    await cluster.pause(owner);
    await cluster.advance(500);
    // A real process can be paused between its check of the lease and its write.
    t.mock.method(hostOf(owner).ownerships() ?? assert.fail(), 'isExclusive', () => true);
    const late = assert.rejects(stale.state.set('stale'));
    await cluster.resume(owner);
    await late;
    await cluster.advance(500);
    assert.equal((await taskStore(cluster.leader, 'relay').get(0))?.state, runs.length);
  });

  itInSoak('serves more tasks at once than a client has room for writes', async () => {
    await using cluster = await startCluster({ size: 1 });
    const errors: unknown[] = [];
    let saved = 0;
    const task = async ({ state, signal }: TaskContext<number>): Promise<void> => {
      await state.set(await state.get());
      saved += 1;
      await untilAborted(signal);
    };
    runTasks(cluster.leader, 'many', 15_000, task, { onError: (error) => errors.push(error) });
    for (let step = 0; step < 100 && saved < 15_000; step++) await cluster.advance(500);
    assert.deepEqual([saved, errors], [15_000, []]);
  });

  it('keeps its types, has a limit, and costs nothing unless it is used', async (t) => {
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const runs: TaskContext<string>[] = [];
    const revision = node.handle.stats().kv?.revision ?? assert.fail();
    const sites = runTasks(node, 'sites', ['a', 'b'], (run) => {
      runs.push(run);
      return untilAborted(run.signal);
    });
    await cluster.advance(500);
    assert.equal(node.handle.stats().kv?.revision, revision);
    const { state } = runs[0] ?? assert.fail();
    const value = { at: new Date(5), seen: new Set([1n]) };
    await Promise.all([state.set('first'), state.set(value)]);
    assert.deepEqual([await state.get(), (await taskStore(node, 'sites').get('a'))?.state], [value, value]);
    await assert.rejects(state.set('x'.repeat(65_536)), { code: 'FUNK_INVALID_ARGUMENT', message: /65536 bytes/ });
    await assert.rejects(state.set({ f: Math.abs }), { message: /^state\["f"\] is a function/ });
    await state.set(undefined);
    assert.deepEqual([await state.get(), await taskStore(node, 'sites').get('a')], [undefined, undefined]);
    sites.setKeys(['b']);
    await sites.delete('a');
    await cluster.advance(100);
    assert.equal((await node.kv.range({ prefix: '' })).count, 0);
  });
});

describe('a stored set', () => {
  it('restarts a task with its new config and its old state, unless the config is equal', async (t) => {
    const events: unknown[] = [];
    const task = async ({ key, config, state, signal }: TaskContext<string, object, number>): Promise<void> => {
      const runs = (await state.get()) ?? 0;
      events.push([key, config, runs]);
      await untilAborted(signal);
      events.push(signal.reason.reason);
      await state.set(runs + 1);
    };
    const cluster = await start(t, { size: 2 });
    const [web = assert.fail(), worker = assert.fail()] = cluster.nodes;
    const set = runTasks(worker, 'checks', 'stored', task, { onError: (error) => events.push(error) });
    const store = taskStore(web, 'checks');
    const results = [];
    for (const step of [
      () => store.put('acme', { url: 'a', everyMs: 1 }),
      () => set.put('acme', { everyMs: 1, url: 'a' }),
      () => store.put('acme', { url: 'b' }),
      () => listAll(store),
      () => store.delete('acme'),
      () => store.delete('acme'),
      async () => (await web.kv.range({ prefix: '' })).kvs.filter(({ keyText }) => keyText.includes('acme')).length,
      () => store.put('acme', { url: 'c' }),
    ]) {
      results.push(await step());
      await cluster.advance(1_000);
    }
    assert.deepEqual(results, [true, false, true, [['acme', { url: 'b' }, 1]], true, false, 0, true]);
    assert.deepEqual(events, [
      ['acme', { url: 'a', everyMs: 1 }, 0],
      'changed',
      ['acme', { url: 'b' }, 1],
      'removed',
      ['acme', { url: 'c' }, 0],
    ]);
  });

  it('agrees with a plain map under random edits and faults', async (t) => {
    const running = new Set<{ readonly key: string; readonly config: number; readonly signal: AbortSignal }>();
    const task = async (run: TaskContext<string, number, string>): Promise<void> => {
      running.add(run);
      await run.state.set(run.key).catch(() => undefined);
      await untilAborted(run.signal);
      // A deleted task must not come back through this write.
      await run.state.set(run.key).catch(() => undefined);
    };
    const cluster = await start(t, { setup: (node) => void runTasks(node, 'checks', 'stored', task) });
    const expected = new Map<string, number>();
    const edits = fc.array(fc.tuple(fc.nat(9), fc.nat(3)), { minLength: 3, maxLength: 12 });
    for (const [round, batch] of (await fc.sample(edits, { numRuns: 8 })).entries()) {
      const victim = cluster.nodes[round % 3] ?? assert.fail();
      if (round % 2 === 1) await cluster.partition(victim);
      const store = taskStore(cluster.leader, 'checks');
      for (const [at, config] of batch) {
        if (config === 0) assert.equal(await store.delete(`k${at}`), expected.delete(`k${at}`));
        else assert.equal(await store.put(`k${at}`, config), expected.get(`k${at}`) !== config);
        if (config > 0) expected.set(`k${at}`, config);
      }
      await (round % 2 === 1 ? cluster.heal() : cluster.restart(victim));
      await cluster.advance(3_000);
      const sorted = [...expected].sort();
      const live = [...running].filter(({ signal }) => !signal.aborted).map(({ key, config }) => [key, config]);
      assert.deepEqual(live.sort(), sorted);
      const records = sorted.map(([key, config]) => [key, config, key]);
      assert.deepEqual(await listAll(taskStore(cluster.leader, 'checks')), records);
    }
  });

  it('is listed page by page, and starts in a process that joins later', async (t) => {
    const cluster = await start(t, { size: 1 });
    const store = taskStore<number>(cluster.leader, 'checks');
    const keys = Array.from({ length: 300 }, (_, at) => `é/${String(at).padStart(3, '0')}`);
    await Promise.all(keys.map((key, at) => store.put(key, at)));
    let started = 0;
    runTasks<number>(await cluster.add(), 'checks', 'stored', async ({ config, state, signal }) => {
      if (config % 3 === 0) await state.set(-config - 1);
      started += 1;
      await untilAborted(signal);
    });
    await cluster.advance(2_000);
    assert.equal(started, keys.length);
    assert.deepEqual(
      await listAll(store),
      keys.map((key, at) => [key, at, at % 3 === 0 ? -at - 1 : undefined]),
    );
  });

  it('refuses bad input with a message that names the cause', async (t) => {
    const { leader } = await start(t, { size: 1 });
    const store = taskStore(leader, 'checks');
    for (const key of ['', 'x'.repeat(1_025), 'é'.repeat(513), '\ud800', 7 as never])
      await assert.rejects(store.put(key, 1), { message: /^key must be text of 1 to 1024 bytes/ });
    await assert.rejects(store.put('a', new URL('http://a/')), { message: /^config is an instance of URL/ });
    await assert.rejects(store.put('a', 'x'.repeat(65_536)), { message: /^config is larger than the limit/ });
    assert.throws(() => taskStore({} as never, 'checks'), { message: /^source must be a FunkNode or/ });
    assert.deepEqual(await listAll(store), []);
  });
});

describe('operating tasks', () => {
  it('keeps a pause through a move and a restart', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, { setup: (node) => void runTasks(node, 'relay', 6, log.task(node.id)) });
    const after = async (step: Promise<unknown>): Promise<unknown[]> => {
      await step;
      await cluster.advance(1_000);
      return [...log.places().keys()].sort();
    };
    assert.deepEqual(await after(taskStore(cluster.leader, 'relay').pause(4)), [0, 1, 2, 3, 5]);
    const starts = (): number => log.runs.filter(({ key }) => key === 4).length;
    const before = starts();
    for (const node of cluster.nodes) await after(cluster.restart(node));
    assert.deepEqual([starts(), rowsOf(cluster.leader, 'relay')[4]?.status], [before, 'paused']);
    assert.deepEqual(await after(cluster.leader.kv.put('funknode-tasks/relay/paused', '')), []);
    assert.deepEqual(await after(cluster.leader.kv.delete('funknode-tasks/relay/paused')), [0, 1, 2, 3, 5]);
    assert.deepEqual(await after(taskStore(cluster.leader, 'relay').resume('4')), [0, 1, 2, 3, 4, 5]);
    log.assertExclusive();
  });

  it('reports, aborts and restarts a stalled task, and leaves those that progress or save', async (t) => {
    const cluster = await start(t, { size: 1, nodeOptions: { releaseTimeout: '1s', ackTimeout: '1s' } });
    const node = cluster.leader;
    const events: string[] = [];
    const task = async ({ key, signal, progress, state }: TaskContext<number>): Promise<void> => {
      events.push(`start ${key}`);
      if (key === 2) await untilAborted(signal);
      if (key === 3) throw new Error('broken');
      while (!signal.aborted) {
        await new Promise<void>((resolve) => node.handle.timers?.after(2_000, resolve));
        if (key === 0) progress();
        else await state.set(1);
      }
    };
    const onError = (error: unknown, key: number): unknown => events.push(`${(error as Error).name} ${key}`);
    runTasks(node, 'relay', 4, task, { stallAfterMs: 4_000, onError });
    await cluster.advance(8_500);
    const expected = ['start 0', 'start 1', 'start 2', 'TaskStalledError 2', 'start 2'];
    assert.deepEqual(
      events.filter((event) => !event.endsWith('3')),
      expected,
    );
    assert.deepEqual(node.handle.stats().tasks?.[0]?.counts, {
      keys: 4,
      running: 3,
      failures: 6,
      failing: 1,
      stalled: 1,
    });
    assert.deepEqual(
      rowsOf(node, 'relay').map(({ status, isFailing, restarts, lastError }) => [
        status,
        isFailing,
        restarts,
        lastError,
      ]),
      [
        ['running', false, 0, ''],
        ['running', false, 0, ''],
        ['running', true, 1, 'the task has neither called progress() nor saved its state for 4 s'],
        ['restarting', true, 4, 'broken'],
      ],
    );
    rowsOf(node, 'relay', { kind: 'restart', key: '3' });
    await cluster.advance(10);
    assert.equal(rowsOf(node, 'relay')[3]?.restarts, 5);
  });

  it('does not take a pause of the process for a stall', async (t) => {
    const errors: unknown[] = [];
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const task = async ({ signal, progress }: TaskContext<number>): Promise<void> => {
      for (; !signal.aborted; progress()) await new Promise<void>((resolve) => node.handle.timers?.after(300, resolve));
    };
    runTasks(node, 'relay', 1, task, { stallAfterMs: 400, onError: (error) => errors.push(error) });
    await cluster.advance(1_000);
    await cluster.pause(node);
    await cluster.advance(600);
    await cluster.resume(node);
    await cluster.advance(2_000);
    assert.deepEqual(errors, []);
  });

  it('replaces a set that is declared again, as after a hot reload', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const versions: number[] = [];
    const declare = (version: number) =>
      runTasks(node, 'poll', 2, (run) => {
        versions.push(version);
        return log.task(node.id, 20)(run);
      });
    const first = declare(1);
    await cluster.advance(500);
    for (const version of [2, 3]) declare(version);
    await first.stop();
    await cluster.advance(500);
    assert.deepEqual([versions, node.members[0]?.tags.get('fn.tasks')], [[1, 1, 3, 3], 'poll:2']);
    log.assertExclusive();
  });
});
