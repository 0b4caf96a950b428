import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FakeWorld } from './fake-world.ts';

/** Longer than the test. `compat/stopping` checks the real delay. */
const CLEANUP_MS = 600_000;

it("a stop holds a rejection back until the call's own timeout or signal, or until close()", async () => {
  await using world = new FakeWorld();
  const { shared, context } = world.start();
  context.work.stopTaking();
  await context.release();
  context.closeWithNode(CLEANUP_MS);
  const controller = new AbortController();
  const outcomes: unknown[] = [];
  const calls = [
    shared.lock('orders'),
    shared.lock('a', { timeoutMs: 30 }),
    shared.lead('b', { signal: controller.signal }),
  ];
  for (const call of calls) call.catch((error: { readonly code: string }) => outcomes.push(error.code));
  while (outcomes.length < 1) await world.pass(100);
  controller.abort({ code: 'own reason' });
  while (outcomes.length < 2) await world.pass(100);
  assert.deepEqual(outcomes, ['FUNK_TIMED_OUT', 'own reason']);
  await shared.close();
  await assert.rejects(calls[0] as Promise<unknown>, { code: 'FUNK_COORDINATION_CLOSED' });
});
