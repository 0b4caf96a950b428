/**
 * Two processes rewind, pause, edit and delete the customers of a webhook service, through kills and a rolling restart.
 * `FUNKNODE_PACKAGE` selects an installed package.
 */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { TEST_SEED } from '../../budget.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import type { WebhookPlan } from '../programs/webhooks.ts';
import { TaskDeployment } from './support/task-deployment.ts';
import { type Call, WebhookRecorder } from './support/webhook-recorder.ts';

const WORKERS = [0, 1, 2];
const OPERATORS = [3, 4] as const;
const SECRET = 'c2hvcC1zZWNyZXQtZm9yLXRoZS10YXNrLXRlc3RzLTE=';
const KINDS = ['update', 'rewind', 'pause', 'delete', 'save'] as const;

async function startService(t: TestContext, options: object, isCareless = false) {
  const recorder = new WebhookRecorder();
  const shared = { sets: {}, url: await recorder.listen(), seed: TEST_SEED, isCareless };
  const addresses = (): Promise<string[]> => Promise.all(WORKERS.map(async () => `127.0.0.1:${await freePort()}`));
  const endpoints = await addresses();
  const gossip = await addresses();
  const deployment = new TaskDeployment(t, { flapHold: '0ms', bootstrap: false, join: gossip, ...options }, 'webhooks');
  t.after(() => recorder[Symbol.asyncDispose]());
  const calls = deployment.events as unknown as Call[];
  const start = (node: number, plan: Partial<WebhookPlan>, own: object): Promise<void> =>
    deployment.start(node, { ...shared, ...plan }, own);
  const startWorker = (node: number): Promise<void> =>
    start(
      node,
      {},
      { managementEndpoint: endpoints[node], serfEndpoint: gossip[node], minVoters: 3, bootstrapExpect: 3 },
    );
  await Promise.all(WORKERS.map(startWorker));
  await Promise.all([
    start(OPERATORS[0], { operator: 0, endpoints }, {}),
    start(OPERATORS[1], { operator: 1 }, { role: 'non-voter', noShards: true }),
  ]);
  /** Waits until each operator has made every kind of change again, and the tasks have saved. */
  const whenBusy = async (): Promise<void> => {
    const from = calls.length;
    const isBusy = (): boolean =>
      KINDS.every((kind) => {
        const done = calls.slice(from).filter(({ call, outcome }) => call === kind && outcome === 'done');
        return done.length >= 4 && Map.groupBy(done, (one) => Object(one).node).size >= 2;
      });
    await until('every kind of call', isBusy, 90_000);
  };
  const finish = async () => {
    for (const node of OPERATORS) assert.equal(await deployment.end(node, 'SIGTERM'), 0);
    const groups = Map.groupBy([...calls, ...recorder.deliveries], ({ call, outcome }) => `${call} ${outcome}`);
    const findings = recorder.judge(calls);
    const counts = [...[...groups].sort(([a], [b]) => a.localeCompare(b)), ...Object.entries(findings)];
    t.diagnostic(counts.map(([name, found]) => `${name}: ${found.length}`).join(', '));
    if (!isCareless)
      for (const found of Object.values(findings).flat().slice(0, 10)) t.diagnostic(JSON.stringify(found));
    return findings;
  };
  return { deployment, startWorker, whenBusy, finish };
}

for (const isSecured of [false, true])
  it(`has no lost edit, revived task or fenced write in a ${isSecured ? 'secured' : 'plain'} cluster`, async (t) => {
    const { deployment, startWorker, whenBusy, finish } = await startService(t, isSecured ? { secret: SECRET } : {});
    await whenBusy();
    for (const signal of ['SIGKILL', 'SIGTERM'] as const)
      for (const node of WORKERS) {
        assert.equal(await deployment.end(node, signal), signal === 'SIGTERM' ? 0 : null);
        await whenBusy();
        await startWorker(node);
        await whenBusy();
      }
    assert.deepEqual(await finish(), { lostEdits: [], revivedTasks: [], fencedWrites: [], runsInPause: [] });
  });

it('has all three if the operators use get, put and the store itself', async (t) => {
  const { whenBusy, finish } = await startService(t, {}, true);
  for (let round = 0; round < 15; round++) await whenBusy();
  const { lostEdits, revivedTasks, fencedWrites } = await finish();
  assert.deepEqual([lostEdits.length > 0, revivedTasks.length > 0, fencedWrites.length > 0], [true, true, true]);
});
