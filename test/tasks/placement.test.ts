/** Tests where tasks run, in test clusters with the default number of shards. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { FunkNode, FunkNodeHooks } from '../../src/index.ts';
import { runTasks, type TaskContext, type TaskSet } from '../../src/tasks.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { RunLog, untilAborted } from './run-log.ts';

const NAMES = Array.from({ length: 60 }, (_, at) => `site-${at}`);
const QUIET = { onError: (): void => undefined };

async function start(t: TestContext, options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({ ...options, nodeOptions: { shards: 10_000, ...options.nodeOptions } });
  t.after(() => cluster.stop());
  return cluster;
}

/** Calls the first function for the first node that is created, and so on. The last one serves all later nodes. */
function inTurn(...setups: ((node: FunkNode) => unknown)[]): (node: FunkNode) => void {
  let next = 0;
  return (node) => void setups[Math.min(next++, setups.length - 1)]?.(node);
}

function countRuns(cluster: TestCluster, ...logs: RunLog[]): number[] {
  const places = logs.flatMap((log) => [...log.places().values()]);
  return cluster.nodes.map(({ id }) => places.filter((node) => node === id).length);
}

describe('the placement of tasks', () => {
  it('runs every task in a process that declares it, beside a web process', async (t) => {
    const [index, monitor] = [new RunLog(), new RunLog()];
    const setup = inTurn(
      () => 'web',
      (node) => runTasks(node, 'index', 16, index.task(node.id)),
      (node) => runTasks(node, 'monitor', NAMES, monitor.task(node.id)),
    );
    const cluster = await start(t, { size: 4, setup });
    assert.deepEqual([countRuns(cluster, index), monitor.places().size], [[0, 16, 0, 0], 60]);
    assert.ok(Math.min(...countRuns(cluster, monitor).slice(2)) >= 20);
    await cluster.kill(cluster.nodes[3] ?? assert.fail());
    assert.deepEqual([countRuns(cluster, monitor), index.runs.length], [[0, 0, 60, 0], 16]);
    for (const log of [index, monitor]) log.assertExclusive();
  });

  it('spreads twelve sets of one task, and moves only what a join or a stop requires', async (t) => {
    const logs = Array.from({ length: 12 }, () => new RunLog());
    const setup = (node: FunkNode): void => {
      for (const [at, log] of logs.entries()) runTasks(node, `set-${at}`, 1, log.task(node.id));
    };
    const cluster = await start(t, { setup });
    const starts = (): number => logs.reduce((sum, { runs }) => sum + runs.length, 0);
    const before = starts();
    assert.deepEqual(countRuns(cluster, ...logs), [4, 4, 4]);
    const added = await cluster.add();
    assert.deepEqual([countRuns(cluster, ...logs), starts() - before], [[3, 3, 3, 3], 3]);
    await added.stop();
    await cluster.advance(1_000);
    assert.deepEqual([countRuns(cluster, ...logs), starts() - before], [[4, 4, 4, 0], 6]);
  });

  it('runs everything that some process declares while a deployment changes a count and the sets', async (t) => {
    const [relay, old, added] = [new RunLog(), new RunLog(), new RunLog()];
    const older = (node: FunkNode): unknown => [
      runTasks(node, 'relay', 6, relay.task(node.id)),
      runTasks(node, 'old', 4, old.task(node.id)),
    ];
    const newer = (node: FunkNode): unknown => [
      runTasks(node, 'relay', 12, relay.task(node.id)),
      runTasks(node, 'added', NAMES, added.task(node.id)),
    ];
    const cluster = await start(t, { setup: inTurn(older, older, older, newer) });
    for (const [at, node] of cluster.nodes.entries()) {
      await node.stop();
      await cluster.restart(node);
      const sizes = [relay, old, added].map((log) => log.places().size);
      assert.deepEqual(sizes, [12, at < 2 ? 4 : 0, 60]);
    }
    assert.deepEqual(countRuns(cluster, relay), [4, 4, 4]);
    for (const log of [relay, old, added]) log.assertExclusive();
  });

  it('follows a change of colocate once no process has the old option', async (t) => {
    const log = new RunLog();
    const declare = (colocate: boolean) => (node: FunkNode) =>
      runTasks(node, 'sites', NAMES, log.task(node.id, 5), { colocate });
    const cluster = await start(t, { setup: inTurn(declare(false), declare(false), declare(false), declare(true)) });
    for (const node of cluster.nodes) await cluster.restart(node);
    assert.deepEqual(log.places(), new Map(NAMES.map((key) => [key, cluster.leader.ownerOf(key)])));
    log.assertExclusive();
  });

  it('moves the tasks of a stopped set, even during a pause', async (t) => {
    const log = new RunLog();
    const sets: TaskSet[] = [];
    const cluster = await start(t, { setup: (node) => void sets.push(runTasks(node, 'relay', 6, log.task(node.id))) });
    await cluster.leader.handle.ask('pause', { holder: 'test', reason: 'test', forMs: 60_000 });
    await cluster.leader.handle.configureShards({ resize: { kind: 'begin', to: 500 } }).catch(() => undefined);
    await sets[0]?.stop();
    const late = new RunLog();
    runTasks(cluster.leader, 'late', 5, late.task(cluster.leader.id));
    await cluster.advance(2_000);
    assert.deepEqual([countRuns(cluster, log), late.places().size], [[0, 3, 3], 5]);
    assert.equal(cluster.leader.view().shardMap?.nextShardCount, undefined);
    log.assertExclusive();
  });

  it('gives a crashing process only the tasks that nobody else can run', async (t) => {
    const log = new RunLog();
    const web = (): void => undefined;
    const setup = inTurn(web, web, (node) => runTasks(node, 'relay', 4, log.task(node.id)));
    const cluster = await start(t, { setup, nodeOptions: { flapHold: '10s' } });
    for (let crashes = 0; crashes < 2; crashes++) {
      await cluster.kill(cluster.nodes[2] ?? assert.fail());
      const killedAt = cluster.leader.now();
      await cluster.restart(cluster.nodes[2] ?? assert.fail());
      assert.deepEqual([log.places().size, cluster.leader.now() - killedAt < 4_000], [4, true]);
    }
    const owned = (): number => cluster.nodes[2]?.handle.stats().sharding.shardsOwned ?? 0;
    await cluster.advance(1_000);
    assert.equal(owned(), 4);
    await cluster.advance(40_000);
    assert.ok(owned() > 3_000);
  });

  it('says so if the cluster has too few shards, and reuses those of sets that are gone', async (t) => {
    const warnings: string[] = [];
    const logger: NonNullable<FunkNodeHooks['logger']> = {
      log: (_level, event, { text }) => void (event === 'tasks' && warnings.push(String(text))),
      child: () => logger,
    };
    const cluster = await start(t, { nodeOptions: { shards: 16 }, setup: () => ({ logger }) });
    const logs = cluster.nodes.map(() => new RunLog());
    const sets: TaskSet[] = [];
    for (const [at, node] of cluster.nodes.entries()) {
      sets.push(runTasks(node, `set-${at}`, 8, (logs[at] ?? assert.fail()).task(node.id)));
      await cluster.advance(2_000);
    }
    assert.match(warnings.join('\n'), /the cluster has 16 shards, but its task sets need 24/);
    await sets[1]?.stop();
    await cluster.advance(2_000);
    assert.deepEqual(countRuns(cluster, ...logs), [8, 0, 8]);
    for (const log of logs) log.assertExclusive();
  });
});

describe('tasks that keep failing', () => {
  /** Returns a cluster whose tasks throw while `fails` says so, and the node of each start of each task. */
  async function startFailing(
    t: TestContext,
    counts: readonly number[],
    fails: (task: { node: number; set: number; key: number }) => boolean,
  ): Promise<{ cluster: TestCluster; paths: Map<string, number[]>; places: () => number[] }> {
    const paths = new Map<string, number[]>();
    let next = 0;
    const setup = (funkNode: FunkNode): void => {
      const node = next++;
      for (const [set, count] of counts.entries()) {
        const task = async ({ key, signal }: TaskContext<number>): Promise<void> => {
          const path = paths.get(`${set} ${key}`) ?? [];
          paths.set(`${set} ${key}`, path.at(-1) === node ? path : [...path, node]);
          if (fails({ node, set, key })) throw new Error('broken');
          await untilAborted(signal);
        };
        runTasks(funkNode, `set-${set}`, count, task, QUIET);
      }
    };
    const cluster = await start(t, { setup, nodeOptions: { shards: 100 } });
    for (const [task, path] of paths) paths.set(task, path.slice(-1));
    const places = (): number[] => [0, 1, 2].map((node) => [...paths.values()].filter((p) => p.at(-1) === node).length);
    return { cluster, paths, places };
  }

  it('leave that process, and are tried there again at growing intervals', async (t) => {
    let isBroken = true;
    const { cluster, paths, places } = await startFailing(t, [12], ({ node }) => isBroken && node === 1);
    const visits = (): number => [...paths.values()].flat().filter((node) => node === 1).length;
    await cluster.advance(15_000);
    assert.deepEqual([places(), visits()], [[6, 0, 6], 4]);
    await cluster.advance(120_000);
    assert.deepEqual([places(), visits()], [[6, 0, 6], 8]);
    isBroken = false;
    await cluster.advance(120_000);
    assert.equal(visits(), 8);
    await cluster.advance(60_000);
    assert.deepEqual(places(), [4, 4, 4]);
  });

  it('stay where they are if they fail in every process', async (t) => {
    const { cluster, paths } = await startFailing(t, [12], () => true);
    await cluster.advance(120_000);
    assert.deepEqual([...paths.values()].flat().length, 12);
  });

  for (const counts of [[12], [3], [1], Array<number>(12).fill(1)])
    it(`do not travel in circles or move others, with one bad task in sets of ${counts}`, async (t) => {
      const { cluster, paths } = await startFailing(t, counts, ({ set, key }) => set === 0 && key === 0);
      for (let step = 0; step < 3; step++) await cluster.advance(100_000);
      const bad = paths.get('0 0') ?? assert.fail();
      assert.equal(new Set(bad).size, bad.length);
      paths.delete('0 0');
      assert.equal([...paths.values()].flat().length, paths.size);
    });
});
