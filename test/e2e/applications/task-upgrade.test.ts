/** Runs tasks beside earlier releases. In 0.10.0, they all run on the shards of their keys. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectKv } from '../../../src/client.ts';
import { taskStore } from '../../../src/tasks.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from '../../compat/released-build.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import type { Step } from '../programs/stored-tasks.ts';
import { BUILD, NAMES, TaskDeployment } from './support/task-deployment.ts';

for (const isSecured of [false, true])
  it(`upgrades a ${isSecured ? 'secured' : 'plain'} cluster from ${OLDEST_PEER}`, async (t) => {
    const released = releasedBuildOrSkip(t, OLDEST_PEER);
    if (released === undefined) return;
    const deployment = new TaskDeployment(t, { minVoters: 3 });
    const plan = { sets: { relay: 12, monitor: NAMES, a: 1, b: 1, c: 1 }, stopMs: 200 };
    await deployment.start(0, plan, { secure: isSecured }, released);
    for (const node of [1, 2]) {
      const token = isSecured
        ? { token: (await deployment.funkctl(['token', 'create'], undefined, released)).trim() }
        : {};
      await deployment.start(node, plan, token, released);
    }
    // The first node is upgraded, rolled back, and upgraded again.
    for (const [node, build] of [0, 0, 0, 1, 2].map((at, step) => [at, step === 1 ? released : BUILD] as const)) {
      await deployment.whenRunning(75);
      await deployment.funkctl(['check'], /OK +voters: 1 of 3/, released);
      assert.equal(await deployment.end(node, 'SIGTERM'), 0);
      await deployment.start(node, plan, {}, build);
    }
    await deployment.whenSpread([4, 4, 4], 'relay');
    await deployment.start(3, { sets: {} });
    await deployment.funkctl(['check']);
    await deployment.whenRunning(75);
    assert.equal(deployment.counts(4)[3], 0);
    deployment.assertExclusive();
  });

it('enables the task table in a stopped cluster of 0.10.0', async (t) => {
  const released = releasedBuildOrSkip(t, '0.10.0');
  if (released === undefined) return;
  const deployment = new TaskDeployment(t, { minVoters: 3 });
  const plan = { sets: { relay: 12 } };
  const nodes = [0, 1, 2];
  for (const node of nodes) await deployment.start(node, plan, {}, released);
  await deployment.whenRunning(12);
  await deployment.funkctl(['check'], /OK +voters: 1 of 3/, released);
  await Promise.all(nodes.map((node) => deployment.end(node, 'SIGTERM')));
  // The nodes have no fixed ports, so each must be given the new addresses of those before it.
  for (const node of nodes) await deployment.start(node, plan, {}, BUILD);
  await deployment.whenSpread([4, 4, 4], 'relay');
  deployment.assertExclusive();
});

it('fences a run in a process of 0.11.0, which does not confirm a pause', async (t) => {
  const released = releasedBuildOrSkip(t, '0.11.0');
  if (released === undefined) return;
  const deployment = new TaskDeployment(t, {}, 'stored-tasks');
  const steps = deployment.events as unknown as Step[];
  const managementEndpoint = `127.0.0.1:${await freePort()}`;
  await deployment.start(0, { sets: {} }, { managementEndpoint }, released);
  await using kv = connectKv(managementEndpoint);
  const index = taskStore<undefined, number>(kv, 'index');
  const saved = (): number[] =>
    steps.flatMap((one) => (one.kind === 'saved' && one.task === 'index/3' ? one.position : []));
  await until('the first saves', () => saved().includes(3));
  await index.setState('3', 5_000);
  await until('a save after the edit', () => saved().includes(5_003));
  await index.delete(3);
  await until('a save after the reset', () => saved().lastIndexOf(2) > saved().indexOf(5_003));
  assert.deepEqual(
    saved().filter((position, at, all) => position !== (all[at - 1] ?? -1) + 1),
    [1, 5_001, 1],
  );
  await assert.rejects(index.pause(3, { timeoutMs: 1_000 }), { code: 'FUNK_TASK_STILL_STOPPING' });
  assert.match(await deployment.funkctl(['tasks', 'show', 'index', '3']), /Status: +paused/);
});
