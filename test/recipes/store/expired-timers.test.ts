/** Tests a write whose key is attached to a timer, a lease that is never renewed, if the timer expires first. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OutcomeUnknownError } from '../../../src/api/handle-errors.ts';
import type { FakeClient } from '../fake-store.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

const TIMER_MS = 1_000;
const DELAY_MS = 3_000;

type Fault = 'is delayed' | 'is lost once';

/** Holds back the first write after the next grant until that lease has expired. */
function outlastNextTimer(connection: FakeClient, fault: Fault): void {
  const { grant, txn } = connection;
  connection.grant = (lease, ttlSeconds) => {
    connection.grant = grant;
    connection.txn = async (transaction, limitMs) => {
      connection.txn = txn;
      await sleep(DELAY_MS);
      if (fault === 'is lost once') throw new OutcomeUnknownError('no response: dropped by the test');
      return await connection.txn(transaction, limitMs);
    };
    return connection.grant(lease, ttlSeconds);
  };
}

for (const fault of ['is delayed', 'is lost once'] as const)
  describe(`a write that ${fault} until its timer has expired`, () => {
    it('records a failed attempt, and keeps the locks of the process', async () => {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      const lock = await shared.lock('other');
      const reports: unknown[] = [];
      const queue = shared.queue('q', { onError: (error) => reports.push(error) });
      await queue.put('1');
      const item = await queue.take();
      outlastNextTimer(connection, fault);
      const failing = item.fail(new Error('no'), { retryDelayMs: TIMER_MS });
      await world.pass(DELAY_MS);
      assert.equal(lock.held(), true);
      await failing;
      assert.equal((await queue.take({ timeoutMs: 0 })).attempt, 2);
      assert.deepEqual(reports, []);
    });

    it('restores an item that failed after it was marked as done automatically', async () => {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      const lock = await shared.lock('other');
      const reports: unknown[] = [];
      const queue = shared.queue('q', { onError: (error) => reports.push(error) });
      await queue.put('1');
      const items = queue[Symbol.asyncIterator]();
      const { value: item } = await items.next();
      assert.ok(item);
      const redelivered = items.next();
      await settled();
      outlastNextTimer(connection, fault);
      void item.fail(new Error('no'), { retryDelayMs: TIMER_MS });
      await world.pass(DELAY_MS);
      assert.equal(lock.held(), true);
      assert.match(reports.join(), /and it was restored/);
      assert.equal((await redelivered).value?.attempt, 2);
    });

    it('stores the result of once, which still expires', async () => {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      const lock = await shared.lock('other');
      const job = (): string => {
        outlastNextTimer(connection, fault);
        return 'first';
      };
      const running = Promise.allSettled([shared.once('a', job, { expireAfterMs: TIMER_MS })]);
      await world.pass(DELAY_MS);
      assert.equal(lock.held(), true);
      assert.equal((await running)[0].status, 'fulfilled');
      assert.equal((await shared.once('a', () => 'second')).result, 'first');
      await world.pass(TTL_MS);
      assert.equal((await shared.once('a', () => 'second')).result, 'second');
    });
  });
