/**
 * Tests `runTasks` in a test cluster. `integration/tasks` uses real threads, and `e2e/applications/task-applications`
 * processes.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type FunkNodeHooks } from '../../src/index.ts';
import { Entity, entities } from '../../src/entities.ts';
import { type NamedTaskSet, runTasks, type TaskContext } from '../../src/tasks.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { until } from '../support/until.ts';
import { RunLog, untilAborted } from './run-log.ts';

const SHARDS = 12;
const NAMES = Array.from({ length: 40 }, (_, at) => `tenant-${at}`);

async function start(t: TestContext, options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({ ...options, nodeOptions: { shards: SHARDS, ...options.nodeOptions } });
  t.after(() => cluster.stop());
  return cluster;
}

function collectWarnings(warnings: string[]): FunkNodeHooks {
  const log: NonNullable<FunkNodeHooks['logger']>['log'] = (level, event, { text }) => {
    if (level === 'warn' && (event === 'tasks' || event === 'shards')) warnings.push(String(text));
  };
  const logger = { log, child: () => logger };
  return { logger };
}

async function resize(cluster: TestCluster, end: 'done' | 'abort', to: number): Promise<void> {
  await cluster.leader.handle.configureShards({ resize: { kind: 'begin', to } });
  await cluster.advance(2_000);
  await cluster.leader.handle.configureShards({ resize: { kind: end } });
  await cluster.advance(2_000);
}

describe('the runs of tasks', () => {
  it('follow the shards of their keys with colocate', async (t) => {
    const [numbered, named] = [new RunLog(), new RunLog()];
    const cluster = await start(t, {
      setup: (node) => {
        runTasks(node, 'numbered', 30, numbered.task(node.id), { colocate: true });
        runTasks(node, 'named', new Set(NAMES), named.task(node.id), { colocate: true });
      },
    });
    const { leader } = cluster;
    const byShard = Array.from({ length: 30 }, (_, key) => [key, leader.shards.ownerOf(key % SHARDS)] as const);
    assert.deepEqual(numbered.places(), new Map(byShard));
    assert.deepEqual(named.places(), new Map(NAMES.map((key) => [key, leader.ownerOf(key)])));
    assert.equal(leader.members[0]?.tags.get('fn.tasks'), 'named::c,numbered:30:c');
    await cluster.advance(100);
    const counts = cluster.nodes.map((node) => node.handle.stats().tasks?.find(({ set }) => set === 'named'));
    assert.equal(
      counts.reduce((sum, one) => sum + (one?.counts.running ?? 0), 0),
      NAMES.length,
    );
  });

  it('have no overlap through joins, drains, stops and resizes, and the last checkpoint is held', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, {
      setup: (node) => {
        runTasks(node, 'numbered', 20, log.task(node.id, 15));
        runTasks(node, 'named', NAMES, log.task(node.id, 15), { colocate: true });
        runTasks(node, 'carried', ['a', 'b', 'c', 'd', 'e'], log.task(node.id, 15));
      },
    });
    const steps = [
      () => cluster.add(),
      () => cluster.leader.handle.drain(),
      () => cluster.leader.handle.undrain(),
      () => resize(cluster, 'done', 7),
      () => resize(cluster, 'abort', 9),
      () => cluster.leader.stop(),
    ];
    for (const step of steps) {
      await step();
      await cluster.advance(3_000);
      await until('all tasks', () => log.places().size === 65);
      for (const key of NAMES) assert.equal(log.places().get(key), cluster.leader.ownerOf(key));
    }
    log.assertExclusive();
    const ended = log.runs.filter(({ isOver }) => isOver);
    assert.deepEqual(new Set(ended.map(({ reason }) => reason)), new Set(['moving', 'stopped']));
    assert.ok(ended.every(({ wasHeldAtEnd }) => wasHeldAtEnd));
  });

  it('stop on a node that is cut off or killed before they start elsewhere', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, { setup: (node) => void runTasks(node, 'named', NAMES, log.task(node.id)) });
    for (const step of [() => cluster.partition(cluster.leader), () => cluster.kill(cluster.leader)]) {
      const before = log.runs.filter(({ isOver, node }) => !isOver && node === cluster.leader.id);
      await step();
      assert.equal(log.places().size, NAMES.length);
      assert.ok(before.length > 0 && before.every(({ reason, wasHeldAtEnd }) => reason === 'lost' && !wasHeldAtEnd));
      await cluster.heal();
    }
    log.assertExclusive();
  });

  it('start again when the lease returns', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, { setup: (node) => void runTasks(node, 'relay', SHARDS, log.task(node.id)) });
    for (const node of cluster.nodes.slice(1)) await cluster.partition(node);
    assert.equal(log.places().size, 0);
    await cluster.heal();
    assert.equal(log.places().size, SHARDS);
    log.assertExclusive();
  });

  it('wait for onAcquire, and can be declared after the start', async (t) => {
    const log = new RunLog();
    const loaded = new Set<string>();
    const early: number[] = [];
    const setup = (node: FunkNode): FunkNodeHooks => {
      runTasks(
        node,
        'early',
        SHARDS,
        (task) => {
          if (!loaded.has(`${node.id} ${task.key}`)) early.push(task.key);
          return log.task(node.id)(task);
        },
        { colocate: true },
      );
      return {
        onAcquire: async ({ shards }) => {
          await sleep(20);
          for (const { shard } of shards) loaded.add(`${node.id} ${shard}`);
        },
      };
    };
    const cluster = await start(t, { size: 2, setup });
    assert.deepEqual([log.places().size, early], [SHARDS, []]);
    for (const node of cluster.nodes) runTasks(node, 'late', NAMES, log.task(node.id));
    await cluster.advance(1_000);
    assert.equal(log.places().size, SHARDS + NAMES.length);
  });

  it('can save their last checkpoint in an entity', async (t) => {
    class Position extends Entity {
      state = 0;
      advance(): number {
        return ++this.state;
      }
    }
    const saved: string[] = [];
    const errors: unknown[] = [];
    const cluster = await start(t, {
      size: 2,
      setup: (node) => {
        const app = entities(node, { Position });
        const task = async ({ key, signal }: TaskContext<string>): Promise<void> => {
          await untilAborted(signal);
          if (signal.reason.reason === 'lost') return;
          await app.get(Position, key).advance();
          saved.push(key);
        };
        runTasks(node, 'named', NAMES, task, { colocate: true, onError: (error) => errors.push(error) });
      },
    });
    await cluster.advance(2_000);
    const node = cluster.nodes[1] ?? assert.fail();
    const moving = NAMES.filter((key) => node.ownerOf(key) === node.id);
    saved.length = 0;
    await node.stop();
    assert.deepEqual([saved.sort(), errors], [moving.sort(), []]);
  });
});

describe('setKeys', () => {
  it('starts and stops only the changed keys, and a key that returns waits for its earlier run', async (t) => {
    const log = new RunLog();
    const cluster = await start(t, { size: 1 });
    const set = runTasks(cluster.leader, 'named', ['a', 'b', 'b'], log.task(cluster.leader.id, 20));
    await cluster.advance(100);
    set.setKeys(['b', 'c'].values());
    await sleep(0);
    set.setKeys(['a', 'b', 'c']);
    await until('the second run of a', () => log.runs.length === 4);
    assert.deepEqual(
      log.runs.map(({ key, reason }) => [key, reason]),
      [
        ['a', 'removed'],
        ['b', undefined],
        ['c', undefined],
        ['a', undefined],
      ],
    );
    log.assertExclusive();
  });

  it('does not pass its async context to the tasks', async (t) => {
    const storage = new AsyncLocalStorage<string>();
    const cluster = await start(t, { size: 1 });
    const seen: unknown[] = [];
    const task = ({ key, signal }: TaskContext<string>): Promise<void> => {
      seen.push(storage.getStore());
      storage.enterWith(key);
      return untilAborted(signal);
    };
    const set = storage.run('setup', () => runTasks(cluster.leader, 'named', [], task));
    await cluster.advance(100);
    storage.run('request', () => set.setKeys(['a', 'b']));
    await sleep(0);
    assert.deepEqual(seen, ['setup', 'setup']);
  });
});

describe('a task that ends', () => {
  it('is restarted with a back-off if it throws, and harms no other', async (t) => {
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const starts: [number[], number[]] = [[], []];
    const errors: unknown[] = [];
    const signals: AbortSignal[] = [];
    const task = ({ key, signal }: TaskContext<number>): Promise<void> => {
      starts[key]?.push(node.now());
      if (key === 0) return untilAborted(signal);
      signals.push(signal);
      throw new Error('broken');
    };
    runTasks(node, 'relay', 2, task, { onError: (error, key) => errors.push(`${key} ${error}`) });
    await cluster.advance(10_000);
    const delays = starts[1].slice(1).map((at, index) => Math.round((at - (starts[1][index] ?? 0)) / 1_000));
    assert.deepEqual([starts[0].length, delays], [1, [1, 1, 2, 4]]);
    assert.deepEqual(errors, Array(5).fill('1 Error: broken'));
    assert.ok(signals.every(({ aborted }) => aborted));
    const counts = { keys: 2, running: 1, failures: 5, failing: 1, stalled: 0 };
    assert.deepEqual(node.handle.stats().tasks, [{ set: 'relay', counts }]);
  });

  it('is restarted after a second if it returns, with one warning', async (t) => {
    const warnings: string[] = [];
    const cluster = await start(t, { size: 1, setup: () => collectWarnings(warnings) });
    let runs = 0;
    runTasks(cluster.leader, 'relay', 2, () => void runs++, { onError: () => assert.fail() });
    await cluster.advance(3_500);
    assert.equal(runs, 8);
    assert.match(warnings.join('\n'), /^the task 0 of relay returned before its signal was aborted[^\n]*$/);
  });

  it('reports a failed last checkpoint, but not an abort error', async (t) => {
    const cluster = await start(t, { size: 1 });
    const errors: unknown[] = [];
    const task = async ({ key, signal }: TaskContext<number>): Promise<void> => {
      if (key === 0) await sleep(60_000, undefined, { signal });
      await once(signal, 'abort');
      if (key === 1) signal.throwIfAborted();
      throw new Error('the database is down');
    };
    const set = runTasks(cluster.leader, 'relay', 3, task, { onError: (_error, key) => errors.push(key) });
    await cluster.advance(100);
    await set.stop();
    assert.deepEqual(errors, [2]);
  });
});

describe('a task that ignores its signal', () => {
  const nodeOptions = { releaseTimeout: '400ms', ackTimeout: '400ms' };

  for (const event of ['its key is added again', 'its set is replaced'])
    it(`is reported, and shares its token with no other run after ${event}`, async (t) => {
      const warnings: string[] = [];
      const errors: unknown[] = [];
      const cluster = await start(t, { size: 1, nodeOptions, setup: () => collectWarnings(warnings) });
      const query = Promise.withResolvers<void>();
      const runs: TaskContext<string>[] = [];
      const task = (run: TaskContext<string>): Promise<void> =>
        runs.push(run) === 1 ? query.promise : untilAborted(run.signal);
      const declare = (): NamedTaskSet =>
        runTasks(cluster.leader, 'named', ['stuck'], task, { onError: (error) => void errors.push(error) });
      const observe = (): unknown[] => [
        runs.map(({ held }) => held()),
        cluster.leader.handle.stats().tasks?.[0]?.counts.stalled,
      ];
      const set = declare();
      await cluster.advance(100);
      if (event === 'its set is replaced') declare();
      else {
        set.setKeys([]);
        await sleep(0);
        set.setKeys(['stuck']);
      }
      await cluster.advance(300);
      assert.deepEqual(observe(), [[true], 0]);
      await cluster.advance(3_000);
      assert.deepEqual(observe(), [[false], 1]);
      assert.match(warnings.join('\n'), /^tasks of named are still running 0.2 s after their signal: "stuck"\.[^\n]*$/);
      assert.match(errors.join('\n'), /^TaskStalledError: the task cannot start, because its previous run[^\n]*$/);
      query.resolve();
      await cluster.advance(1_500);
      assert.deepEqual(observe(), [[false, true], 0]);
    });

  it('does not keep its key from returning with a higher token', async (t) => {
    const tokens: number[] = [];
    const cluster = await start(t, {
      size: 2,
      nodeOptions,
      setup: (node) =>
        void runTasks(node, 'relay', 1, ({ token, signal }) =>
          tokens.push(token) === 1 ? new Promise(() => undefined) : untilAborted(signal),
        ),
    });
    await cluster.advance(100);
    const [first] = tokens;
    for (const node of [...cluster.nodes, ...cluster.nodes]) {
      await node.handle.drain();
      await cluster.advance(1_000);
      assert.equal(cluster.nodes.find((one) => one !== node)?.handle.stats().tasks?.[0]?.counts.running, 1);
      await node.handle.undrain();
    }
    assert.ok(tokens.slice(1).every((token) => token > (first as number)));
  });

  it('is no longer held when its key starts on another node', async (t) => {
    const warnings: string[] = [];
    const latest = new Map<number, TaskContext>();
    const heldAtMove: boolean[] = [];
    const cluster = await start(t, {
      size: 1,
      nodeOptions,
      setup: (node) => {
        runTasks(node, 'relay', SHARDS, (task) => {
          const earlier = latest.get(task.key);
          if (earlier !== undefined) heldAtMove.push(earlier.held());
          return new Promise(() => latest.set(task.key, task));
        });
        return collectWarnings(warnings);
      },
    });
    await cluster.add();
    assert.deepEqual(heldAtMove, Array(SHARDS / 2).fill(false));
    assert.match(warnings.join('\n'), /^tasks of relay .*: (\d+, ){4}\d+ and 1 more\.[^\n]*$/);
  });
});

describe('stopping', () => {
  for (const [name, nodeOptions, size] of [
    ['a lone node', {}, 1],
    ['a node that keeps its shards', { restartGrace: '10s' }, 3],
  ] as const)
    it(`${name} waits for the last checkpoints`, async (t) => {
      const log = new RunLog();
      const setup = (node: FunkNode): void => void runTasks(node, 'relay', SHARDS, log.task(node.id, 300));
      const { leader } = await start(t, { size, nodeOptions, setup });
      await leader.stop();
      const ends = log.runs.filter(({ node }) => node === leader.id).map((run) => [run.reason, run.wasHeldAtEnd]);
      assert.deepEqual(ends, Array(SHARDS / size).fill(['stopped', true]));
      runTasks(leader, 'late', 1, () => assert.fail());
    });

  it('a set withdraws its name, and leaves the other sets running', async (t) => {
    const [first, second] = [new RunLog(), new RunLog()];
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const set = runTasks(node, 'first', NAMES, first.task(node.id, 10));
    runTasks(node, 'second', 3, second.task(node.id));
    await cluster.advance(100);
    await Promise.all([set.stop(), set[Symbol.asyncDispose]()]);
    set.setKeys(['late']);
    await cluster.advance(2_000);
    assert.deepEqual([first.places().size, second.places().size], [0, 3]);
    assert.equal(node.members[0]?.tags.get('fn.tasks'), 'second:3');
    runTasks(node, 'first', ['again'], first.task(node.id));
    await cluster.advance(100);
    assert.deepEqual([...first.places().keys()], ['again']);
  });
});

describe('the arguments of runTasks', () => {
  it('are checked, with a message that names the cause', async () => {
    await using node = new FunkNode({ inMemory: true, interface: '127.0.0.1' });
    const task = (): void => undefined;
    const call = runTasks as (...values: unknown[]) => NamedTaskSet;
    const [named, numbered] = [call(node, 'named', [], task), call(node, 'numbered', 0, task)];
    function* endless(): Generator<string> {
      for (let at = 0; ; at++) yield String(at);
    }
    const cases: [() => unknown, RegExp][] = [
      [() => call(undefined, 'a', 1, task), /^node must be a FunkNode/],
      [() => call(node, 'a,b', 1, task), /^name must be 1 to 64 letters/],
      [() => call(node, 'a', '32', task), /^keys must be a count, a list of strings or 'stored', not "32"/],
      [() => call(node, 'a', 1.5, task), /^count must be a whole number from 0 to 100000/],
      [() => call(node, 'a', 100_001, task), /^count must be/],
      [() => call(node, 'a', [1, 2], task), /^each key must be text, not 1/],
      [() => call(node, 'a', ['k'.repeat(1_025)], task), /^each key must be text of at most 1024 bytes/],
      [() => call(node, 'a', 1), /^task must be a function/],
      [() => call(node, 'a', 1, task, { onError: 1 }), /^options.onError must be a function/],
      [() => call(node, 'a', 1, task, { colocate: 'yes' }), /^options.colocate must be/],
      [() => named.setKeys('acme'), /^keys must be a list of strings/],
      [() => named.setKeys(endless()), /at most 100000 keys/],
      [() => numbered.setKeys(['a']), /are numbered/],
      [() => NAMES.map((name) => call(node, name, 1, task)), /at most 32 task sets/],
    ];
    for (const [wrong, message] of cases) assert.throws(wrong, { code: 'FUNK_INVALID_ARGUMENT', message });
  });
});

describe('a hold', () => {
  it('that delays a release causes one warning', async (t) => {
    const warnings: string[] = [];
    const nodeOptions = { releaseTimeout: '600ms', ackTimeout: '400ms' };
    const cluster = await start(t, { size: 2, nodeOptions, setup: () => collectWarnings(warnings) });
    const node = cluster.leader;
    const ownership = Array.from({ length: SHARDS }, (_, shard) => node.owns(shard)).find(Boolean) ?? assert.fail();
    ownership.signal.onabort = ownership.hold();
    await node.handle.drain();
    assert.equal(warnings.length, 1);
    assert.match(warnings[0] ?? '', new RegExp(`is delaying the release of shard ${ownership.shard}, `));
  });

  it('that ends with its signal does not delay the stop of a lone node', async (t) => {
    const { leader } = await start(t, { size: 1 });
    const ownership = leader.owns(0) ?? assert.fail();
    ownership.signal.onabort = ownership.hold();
    const timers = leader.handle.timers ?? assert.fail();
    const from = timers.now();
    await leader.stop();
    assert.ok(timers.now() - from < 2_000);
  });

  for (const size of [1, 3])
    it(`delays the stop if all of ${size} nodes stop`, async (t) => {
      const cluster = await start(t, { size });
      const node = cluster.leader;
      const ownership = Array.from({ length: SHARDS }, (_, shard) => node.owns(shard)).find(Boolean) ?? assert.fail();
      const done = ownership.hold();
      let hasFinished = false;
      node.handle.timers?.after(1_500, () => {
        hasFinished = true;
        done();
      });
      await Promise.all(cluster.nodes.map((one) => one.stop().then(() => assert.ok(one !== node || hasFinished))));
    });
});
