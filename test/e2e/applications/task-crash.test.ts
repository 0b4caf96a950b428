/** Tests that a process which exits without stopping its node hands over its tasks. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { IS_SOAK } from '../../budget.ts';
import { TaskDeployment } from './support/task-deployment.ts';

/** Without a handover, the tasks would move only after this time. */
const LEASE_MS = 20_000;

/** Ends a node, and returns the time from the end of its tasks until the last of them has started again. */
async function crash(deployment: TaskDeployment, node: number, signal: NodeJS.Signals, total: number): Promise<number> {
  await deployment.funkctl(['check']);
  assert.equal(await deployment.end(node, signal), signal === 'SIGHUP' ? 3 : 1);
  await deployment.whenRunning(total);
  const last = (kind: string): number => Math.max(...deployment.events.filter((e) => e.kind === kind).map((e) => e.at));
  return last('start') - last('end');
}

it('hands over at a crash, but only after the exit listeners', async (t) => {
  const deployment = new TaskDeployment(t, { minVoters: 3, flapHold: '0ms', lease: LEASE_MS });
  const plan = { sets: { relay: 6 }, exitMs: 300 };
  for (const node of [0, 1, 2]) await deployment.start(node, plan);
  for (const [isLeader, signal] of [
    [false, 'SIGUSR2'],
    [true, 'SIGHUP'],
  ] as const) {
    await deployment.whenSpread([2, 2, 2]);
    const node = [0, 1, 2].find((at) => (deployment.leader === `n${at}`) === isLeader) ?? assert.fail();
    const gapMs = await crash(deployment, node, signal, 6);
    t.diagnostic(`${isLeader ? 'the leader' : 'a follower'}: ${gapMs.toFixed(0)} ms`);
    assert.ok(gapMs < LEASE_MS / 2, `${gapMs} ms`);
    await deployment.start(node, plan);
  }
  deployment.assertExclusive();
});

for (const reason of IS_SOAK ? ['isListenerLate', 'wrapsEmit'] : [])
  it(`waits for the lease if an exit listener comes after its own (${reason})`, async (t) => {
    const deployment = new TaskDeployment(t);
    for (const node of [0, 1, 2]) await deployment.start(node, { sets: { relay: 6 }, exitMs: 600, [reason]: true });
    await deployment.whenSpread([2, 2, 2]);
    await crash(deployment, 2, 'SIGHUP', 6);
    deployment.assertExclusive();
  });
