/**
 * Tests that the recipes from release 0.2.0 and from this build can share a schedule and a queue, as during a rolling
 * upgrade.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FunkNode } from '../../src/index.ts';
import { type Coordination, coordination } from '../../src/recipes.ts';
import { releasedBuildOrSkip } from '../compat/released-build.ts';
import { freshClusterName, E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';

it('processes running 0.2.0 and this version share schedules and queues', async (t) => {
  const build = releasedBuildOrSkip(t, '0.2.0');
  if (build === undefined) return;
  const released = (await import(pathToFileURL(join(build.root, 'dist/src/recipes.js')).href)) as {
    readonly coordination: typeof coordination;
  };
  const clusterName = freshClusterName();
  await using node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, bootstrap: true });
  await node.start();
  await node.ready();
  const options = { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS };
  await using older = released.coordination(node, options);
  await using newer = coordination(node, options);
  await Promise.all([takeTurns(older, newer), repeatAborted(older, newer), shareQueue(older, newer)]);
});

async function takeTurns(older: Coordination, newer: Coordination): Promise<void> {
  const times: number[] = [];
  for (const versions of [[older], [older, newer], [newer], [older]]) {
    const count = times.length + 2;
    const schedules = versions.map((shared) =>
      shared.schedule('tick', '* * * * * *', ({ at }) => void times.push(at.getTime()), { catchUp: true }),
    );
    await until('two more runs', () => times.length >= count || `${times.length}`, E2E_TIMEOUT_MS);
    await Promise.all(schedules.map((schedule) => schedule.stop()));
  }
  assert.deepEqual(
    times,
    [...new Set(times)].sort((a, b) => a - b),
  );
}

async function repeatAborted(older: Coordination, newer: Coordination): Promise<void> {
  const time = new Date(Date.now() + 1_000);
  const single = { nextRun: (after: Date) => (after < time ? time : null) };
  const runs: string[] = [];
  const aborted = newer.schedule('long', single, async ({ signal }) => {
    runs.push('newer');
    await once(signal, 'abort');
  });
  await until('the run starts', () => runs.length > 0 || 'not yet', E2E_TIMEOUT_MS);
  await aborted.stop();
  await using _repeating = older.schedule('long', single, () => void runs.push('older'), { catchUp: true });
  await until('the run is repeated', () => runs.join() === 'newer,older' || runs.join(), E2E_TIMEOUT_MS);
}

async function shareQueue(older: Coordination, newer: Coordination): Promise<void> {
  const oldQueue = older.queue('q');
  const newQueue = newer.queue('q', { retryDelayMs: 3_600_000 });
  await oldQueue.put('failing');
  await newQueue.put('good');
  const failing = await newQueue.take();
  assert.deepEqual([failing.text, failing.attempt], ['failing', 1]);
  await failing.fail(new Error('no'));
  const item = await oldQueue.take();
  assert.equal(item.text, 'good');
  await item.done();
  await assert.rejects(oldQueue.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
}
