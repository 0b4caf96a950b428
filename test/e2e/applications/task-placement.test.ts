/** Tests where tasks run with real processes, through joins, restarts and failures. */
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdMembers } from '../../peers/etcd-members.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { NAMES, TaskDeployment } from './support/task-deployment.ts';

for (const mode of ['plain', 'secured', 'with a standalone etcd'] as const)
  it(`runs each set where it is declared, through a crash and a resize, ${mode}`, async (t) => {
    await using etcd = mode === 'with a standalone etcd' ? await EtcdMembers.start(tempDir('etcd'), 1) : undefined;
    const secret = mode === 'secured' ? { secret: 'c2hvcC1zZWNyZXQtZm9yLXRoZS10YXNrLXRlc3RzLTE=' } : {};
    const deployment = new TaskDeployment(t, etcd === undefined ? secret : { etcdEndpoints: etcd.urls });
    const singles = Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`one-${at}`, 1]));
    await deployment.start(0, { sets: {} });
    await deployment.start(1, { sets: { index: 16, ...singles } });
    for (const node of [2, 3]) await deployment.start(node, { sets: { monitor: NAMES, ...singles } });
    const whenPlaced = async (): Promise<void> => {
      await deployment.whenSpread([0, 4, 4, 4], 'one-');
      await deployment.whenSpread([0, 16, 0, 0], 'index');
      await deployment.whenRunning(60, 'monitor');
    };
    await whenPlaced();
    await deployment.end(3, 'SIGUSR2');
    await deployment.whenSpread([0, 22, 66, 0]);
    await deployment.start(3, { sets: { monitor: NAMES, ...singles } });
    await whenPlaced();
    if (mode !== 'secured') {
      const starts = deployment.events.length;
      await deployment.funkctl(['shards', 'resize', '1000']);
      await deployment.funkctl(['shards', 'resize', '--done']);
      await until(() => deployment.events.length >= starts + 2 * 88);
      await whenPlaced();
    }
    deployment.assertExclusive();
  });

it('spreads tasks that are slow to stop over processes that start in quick succession', async (t) => {
  const deployment = new TaskDeployment(t);
  const plan = { sets: { relay: 40 }, stopMs: 3_000 };
  for (const node of [0, 1]) await deployment.start(node, plan);
  await deployment.whenSpread([20, 20]);
  await deployment.start(2, plan);
  await sleep(1_500);
  await deployment.start(3, plan);
  await deployment.whenSpread([10, 10, 10, 10]);
  deployment.assertExclusive();
});

it('stays even through joins and restarts', async (t) => {
  const deployment = new TaskDeployment(t);
  const plan = { sets: { relay: 16 } };
  for (const node of [0, 1, 2, 3]) await deployment.start(node, plan);
  for (const node of [1, 0, 3]) {
    await deployment.whenSpread([4, 4, 4, 4]);
    await deployment.end(node, 'SIGTERM');
    await deployment.start(node, plan);
  }
  for (const node of [2, 3]) await deployment.end(node, 'SIGTERM');
  await deployment.whenSpread([8, 8, 0, 0]);
  deployment.assertExclusive();
});

it('moves the tasks out of a process in which they all fail', async (t) => {
  const deployment = new TaskDeployment(t);
  for (const node of [0, 1, 2]) await deployment.start(node, { sets: { relay: 12 }, fails: node === 2 });
  await until(() => deployment.events.some(({ node }) => node === 2));
  await deployment.whenSpread([6, 6, 0]);
  deployment.assertExclusive();
});
