/** Tests that a burst of calls leaves turns of the event loop for lease renewals. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { coordination } from '../../../src/recipes.ts';
import { EtcdCalls } from '../../../src/recipes/store/etcd-calls.ts';

const CALLS = 1_000;

it('starts few waiting reads in each turn, even if all responses arrive together', { timeout: 60_000 }, async (t) => {
  const answer = { response: { header: { revision: 1 }, kvs: [], count: 0 } };
  const { mock } = t.mock.method(EtcdCalls.prototype, 'ask', () => nextTurn(answer));
  await using shared = coordination(['127.0.0.1:1'], { namespace: 'shop' });
  const values = Promise.all(Array.from({ length: CALLS }, (_, at) => shared.counter(`item-${at}`).get()));
  // The calls that need not wait are sent at once.
  while (mock.callCount() === 0) await nextTurn();

  while (mock.callCount() < CALLS) {
    const before = mock.callCount();
    await nextTurn(undefined, { signal: t.signal });
    const started = mock.callCount() - before;
    assert.ok(started <= 16, `${started} requests started in one turn`);
  }
  assert.deepEqual(await values, Array(CALLS).fill(0));
});
