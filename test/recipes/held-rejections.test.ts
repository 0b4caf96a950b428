import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FakeWorld } from './fake-world.ts';

/** Long enough for the few real milliseconds that pace each call during a stop. */
const CLEANUP_MS = 600_000;

it("a stop holds a rejection back until the cleanup is over, or until the call's own signal or timeout", async () => {
  await using world = new FakeWorld();
  const { shared, context } = world.start();
  context.work.stopTaking();
  await context.release();
  context.closeWithNode(CLEANUP_MS);
  const controller = new AbortController();
  const outcomes: unknown[] = [];
  const calls = [
    shared.lock('orders'),
    shared.lock('a', { timeoutMs: 300 }),
    shared.lead('b', { signal: controller.signal }),
  ];
  for (const call of calls) call.catch((error: { readonly code: string }) => outcomes.push(error.code));
  while (outcomes.length < 1) await world.pass(100);
  controller.abort({ code: 'own reason' });
  while (outcomes.length < 2) await world.pass(100);
  assert.deepEqual(outcomes, ['FUNK_TIMED_OUT', 'own reason']);
  await world.pass(CLEANUP_MS, CLEANUP_MS);
  await assert.rejects(calls[0] as Promise<unknown>, { code: 'FUNK_COORDINATION_CLOSED' });
});
