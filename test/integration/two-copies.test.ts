/** A framework can bundle the package more than once, so a node must work with the parts from another copy. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FunkNode } from '../../src/index.ts';
import { runTasks } from '../../src/tasks.ts';
import { startCluster } from '../../src/testing.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const copy = mkdtempSync(join(tmpdir(), 'funknode-copy-'));
after(() => rmSync(copy, { recursive: true, force: true }));
for (const path of ['dist/src', 'package.json']) cpSync(join(ROOT, path), join(copy, path), { recursive: true });
for (const path of ['node_modules', 'proto']) symlinkSync(join(ROOT, path), join(copy, path), 'junction');
const load = (entry: string): Promise<unknown> => import(pathToFileURL(join(copy, `dist/src/${entry}.js`)).href);
const tasks = (await load('tasks')) as typeof import('../../src/tasks.ts');
const { coordination } = (await load('recipes')) as typeof import('../../src/recipes.ts');
const { entities, Entity } = (await load('entities')) as typeof import('../../src/entities.ts');
const { ShardRouter } = (await load('routing')) as typeof import('../../src/routing.ts');

class Counter extends Entity {
  state = { count: 0 };

  add(): number {
    this.state.count += 1;
    return this.state.count;
  }
}

/** Builds every kind of part on a node that has not started, and returns a function that uses them and stops it. */
function buildParts(node: FunkNode): () => Promise<void> {
  const signals: AbortSignal[] = [];
  tasks.runTasks(node, 'relay', 2, ({ signal }) => {
    signals.push(signal);
    return new Promise((resolve) => signal.addEventListener('abort', resolve));
  });
  const app = entities(node, { Counter });
  const shared = coordination(node, { namespace: 'shop' });
  const router = new ShardRouter(node, { service: 'web' });
  return async () => {
    assert.equal(await app.get(Counter, 'a').add(), 1);
    const lock = await shared.lock('invoice');
    assert.equal(router.shardOf('a'), node.shardOf('a'));
    await until('the tasks run', () => node.handle.stats().tasks?.[0]?.counts.running === 2);
    await node.stop();
    assert.deepEqual([lock.held(), ...signals.map(({ aborted }) => aborted)], [false, true, true]);
  };
}

it('loads a separate copy', () => assert.notEqual(tasks.runTasks, runTasks));

it('runs and stops the parts from another copy on a real node', async () => {
  await using node = new FunkNode({
    clusterName: 'two-copies',
    interface: '127.0.0.1',
    bootstrap: true,
    inMemory: true,
  });
  const use = buildParts(node);
  await node.start();
  await node.ready();
  await use();
});

it('runs and stops them in a test cluster', async () => {
  const uses: (() => Promise<void>)[] = [];
  await using _cluster = await startCluster({ size: 1, setup: (node) => void uses.push(buildParts(node)) });
  assert.equal(uses.length, 1);
  await uses[0]?.();
});
