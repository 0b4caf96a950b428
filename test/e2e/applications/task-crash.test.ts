/** Tests that a process which exits without stopping its node hands over its tasks. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { budget, IS_SOAK } from '../../budget.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import type { Step } from '../programs/blocking-steps.ts';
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
  it(`hands over after an exit listener that comes after its own (${reason})`, async (t) => {
    const deployment = new TaskDeployment(t, { minVoters: 3, lease: LEASE_MS });
    for (const node of [0, 1, 2]) await deployment.start(node, { sets: { relay: 6 }, exitMs: 600, [reason]: true });
    await deployment.whenSpread([2, 2, 2]);
    assert.ok((await crash(deployment, 2, 'SIGHUP', 6)) < LEASE_MS / 2);
    deployment.assertExclusive();
  });

/** Returns the steps that ended after a later owner of their task had begun its first. */
function overlaps(steps: readonly Step[]): Step[] {
  return [...Map.groupBy(steps, ({ task }) => task).values()].flatMap((own) => {
    const firsts = [...Map.groupBy(own, ({ token }) => token).values()].map(([first]) => first as Step);
    return own.filter((step) => firsts.some(({ token, from }) => token > step.token && from < step.until));
  });
}

for (const isSecured of IS_SOAK ? [false, true] : [false])
  it(`hands over only after threads that block have ended (${isSecured ? 'secured' : 'plain'})`, async (t) => {
    const security = isSecured ? { secret: randomBytes(32).toString('hex') } : {};
    const deployment = new TaskDeployment(t, { minVoters: 3, flapHold: '0ms', ...security });
    const file = join(tempDir('steps'), 'steps');
    writeFileSync(file, '');
    const lines = (): string[] => readFileSync(file, 'utf8').split('\n').slice(0, -1);
    const steps = (): Step[] => lines().map((line) => JSON.parse(line) as Step);
    const whenWorking = (): Promise<unknown> =>
      until(
        'every run has done a step',
        () => {
          const done = new Set(steps().map(({ task, token }) => `${task} ${token}`));
          const latest = new Map(deployment.events.toSorted((a, b) => a.at - b.at).map((e) => [e.task, e]));
          return [...latest.values()].every(({ task, token }) => done.has(`${task} ${token}`));
        },
        60_000,
      );
    const plan = { sets: { relay: 12 }, workers: { stepMs: 600, file } };
    for (const node of [0, 1, 2]) await deployment.start(node, plan);
    const crashes = budget({ quick: 1, full: 10, long: 50 });
    for (let round = 0; round < crashes; round++) {
      if (round > 0) await deployment.start([0, 1, 2].find((node) => !deployment.has(node)) as number, plan);
      await deployment.whenSpread([4, 4, 4]);
      await whenWorking();
      const node = [0, 1, 2].find((at) => (deployment.leader === `n${at}`) === (round % 2 === 0)) ?? assert.fail();
      assert.equal(await deployment.end(node, 'SIGUSR2'), 1);
      await until('the tasks have moved', () => deployment.counts(3)[node] === 0, 60_000);
      await deployment.whenRunning(12);
      await whenWorking();
      assert.deepEqual(overlaps(steps()), [], `crash ${round + 1}`);
    }
    t.diagnostic(`${crashes} crashes, ${steps().length} steps`);
  });
