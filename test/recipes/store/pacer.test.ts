/** Tests that a burst of calls leaves turns of the event loop for lease renewals. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { coordination } from '../../../src/recipes.ts';
import { EtcdCalls } from '../../../src/recipes/store/etcd-calls.ts';
import { EtcdStore } from '../../../src/recipes/store/etcd-store.ts';
import { reading } from '../../../src/recipes/store/store.ts';
import { QueuedStore } from '../../../src/recipes/store/queued-store.ts';
import { SYSTEM_TIMERS } from '../../../src/io/system-timers.ts';

const CALLS = 1_000;
const EMPTY = { response: { header: { revision: 1 }, kvs: [], count: 0 } };

it('starts few waiting reads in each turn, even if all responses arrive together', { timeout: 60_000 }, async (t) => {
  const { mock } = t.mock.method(EtcdCalls.prototype, 'call', () => nextTurn(EMPTY));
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

it('spends no turns on reads that were aborted while they waited', { timeout: 60_000 }, async (t) => {
  t.mock.method(EtcdCalls.prototype, 'call', () => nextTurn(EMPTY));
  const store = new QueuedStore(new EtcdStore(() => assert.fail('no connection is needed')), SYSTEM_TIMERS);
  let isAborted = false;
  let unsettled = CALLS;
  const caller = { isOver: () => isAborted, giveUp: () => new Error('aborted') };
  const onSettled = (): number => unsettled--;
  for (let at = 0; at < CALLS; at++) store.read(reading('shop/tea'), undefined, caller).then(onSettled, onSettled);
  isAborted = true;

  await nextTurn();
  assert.equal(unsettled, 0);
});
