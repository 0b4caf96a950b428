import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FakeWorld } from './fake-world.ts';

it("a stop holds a rejection back until the cleanup is over, or until the call's own signal or timeout", async () => {
  await using world = new FakeWorld();
  const { shared, context } = world.start();
  context.closeWithNode(800);
  const controller = new AbortController();
  const outcomes: unknown[] = [];
  const calls = [
    shared.counter('orders').add(),
    shared.lock('a', { timeoutMs: 300 }),
    shared.lead('b', { signal: controller.signal }),
  ];
  for (const call of calls) call.catch((error: { readonly code: string }) => outcomes.push(error.code));
  await world.pass(100, 10);
  controller.abort({ code: 'own reason' });
  await world.pass(500, 10);
  assert.deepEqual(outcomes, ['own reason', 'FUNK_TIMED_OUT']);
  await world.pass(300, 10);
  assert.deepEqual(outcomes.slice(2), ['FUNK_COORDINATION_CLOSED']);
});
