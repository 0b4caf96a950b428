/** Tests a write whose key is attached to a timer, a lease that is never renewed, if the timer expires first. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OutcomeUnknownError } from '../../../src/api/handle-errors.ts';
import type { StoreTransaction } from '../../../src/model/kv/kv.ts';
import type { Queue } from '../../../src/recipes.ts';
import type { Hold } from '../../../src/recipes/hold.ts';
import { decodeText, putting, reading } from '../../../src/recipes/store/store.ts';
import type { FakeClient } from '../fake-store.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

const TIMER_MS = 1_000;
const DELAY_MS = 3_000;
const VALUE = Uint8Array.of(1);

type Fault = 'delay' | 'lost request' | 'lost response';

/** Holds back the first write after the next grant until that lease has expired. */
function outlastNextTimer(connection: FakeClient, fault: Fault): void {
  const { grant, txn } = connection;
  connection.grant = (lease, ttlSeconds) => {
    connection.grant = grant;
    connection.txn = async (transaction, limitMs) => {
      connection.txn = txn;
      if (fault === 'lost response') await connection.txn(transaction, limitMs);
      await sleep(DELAY_MS);
      if (fault !== 'delay') throw new OutcomeUnknownError('no response: dropped by the test');
      return await connection.txn(transaction, limitMs);
    };
    return connection.grant(lease, ttlSeconds);
  };
}

interface Consumer {
  readonly connection: FakeClient;
  readonly lock: Pick<Hold, 'held'>;
  readonly queue: Queue;
  readonly reports: readonly unknown[];
}

/** Starts a process that holds an unrelated lock, and has a queue with one item. */
async function startConsumer(world: FakeWorld): Promise<Consumer> {
  const { shared, connection } = world.start();
  const lock = await shared.lock('other');
  const reports: unknown[] = [];
  const queue = shared.queue('q', { onError: (error) => reports.push(error) });
  await queue.put('1');
  return { connection, lock, queue, reports };
}

for (const fault of ['delay', 'lost request', 'lost response'] as const)
  describe(`a write whose timer expires during a ${fault}`, () => {
    it('records a failed attempt, and keeps the locks of the process', async () => {
      await using world = new FakeWorld();
      const { connection, lock, queue, reports } = await startConsumer(world);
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
      const { connection, lock, queue, reports } = await startConsumer(world);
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
      // A record that was written in time has expired with its timer.
      if (fault !== 'lost response') assert.equal((await shared.once('a', () => 'second')).result, 'first');
      await world.pass(TTL_MS);
      assert.equal((await shared.once('a', () => 'second')).result, 'second');
    });
  });

describe('a write with a timer', () => {
  it('is not applied by a delayed copy that follows a delayed copy of the grant', async () => {
    await using world = new FakeWorld();
    const { context, connection } = world.start();
    const timer = await context.grantTimer(TIMER_MS);
    const { txn } = connection;
    let delayed: StoreTransaction | undefined;
    connection.txn = async (transaction) => {
      connection.txn = txn;
      delayed = transaction;
      await sleep(DELAY_MS);
      throw new OutcomeUnknownError('no response: held back by the test');
    };
    const refused = assert.rejects(context.write([], [putting('late', VALUE, timer)]), /lease not found/);
    await world.pass(DELAY_MS);
    await refused;
    assert.ok(delayed);
    await connection.grant(timer, 60);
    await connection.txn(delayed);
    await context.write([], [putting('next', VALUE)]);
    assert.equal((await connection.read(reading('late'))).count, 0);
    assert.equal((await connection.read(reading('next'))).count, 1);
  });

  it('has an unknown outcome if it was applied, and the session was revoked before the retry', async () => {
    await using world = new FakeWorld();
    const { context, connection } = world.start();
    const session = await context.session();
    const timer = await context.grantTimer(TTL_MS);
    const { txn } = connection;
    connection.txn = async (transaction) => {
      connection.txn = txn;
      await connection.txn(transaction);
      await connection.revoke(session.lease);
      throw new OutcomeUnknownError('no response: dropped by the test');
    };
    await assert.rejects(context.write([], [putting('key', VALUE, timer)]), OutcomeUnknownError);
    assert.equal(session.held(), false);
  });

  it('is retried in a new session if only the session was revoked', async () => {
    await using world = new FakeWorld();
    const { context, connection } = world.start();
    const session = await context.session();
    const timer = await context.grantTimer(TTL_MS);
    await connection.revoke(session.lease);
    assert.equal(await context.write([], [putting('key', VALUE, timer)]), true);
    assert.equal(session.held(), false);
  });

  it('lets once return its result if every timer expires first', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const job = (): string => {
      connection.grantTakesMs = DELAY_MS;
      return 'first';
    };
    const running = shared.once('a', job, { expireAfterMs: TIMER_MS });
    await world.pass(2 * TTL_MS);
    assert.equal((await running).result, 'first');
  });

  it('does not fail the other writes of its batch if the timer is gone', async () => {
    await using world = new FakeWorld();
    const { context, connection } = world.start();
    const session = await context.session();
    const timer = await context.grantTimer(TIMER_MS);
    await world.pass(DELAY_MS);
    const outcomes = await Promise.allSettled(
      [session.lease, timer, undefined].map((lease, at) =>
        session.write({ compares: [], operations: [putting(`key/${at}`, VALUE, lease)], subject: `key/${at}` }),
      ),
    );
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ['fulfilled', 'rejected', 'fulfilled'],
    );
    const { kvs } = await connection.read(reading({ prefix: 'key/' }));
    assert.deepEqual(
      kvs.map(({ key }) => decodeText(key)),
      ['key/0', 'key/2'],
    );
    assert.equal(session.held(), true);
  });

  it('makes the records of once share a new timer, if theirs was revoked', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const run = (name: string): Promise<unknown> => shared.once(name, () => name, { expireAfterMs: 86_400_000 });
    const leases = async (): Promise<(string | undefined)[]> =>
      (await connection.read(reading({ prefix: 'test/.once/' }))).kvs.map(({ lease }) => lease);
    await run('first');
    const [revoked] = await leases();
    assert.ok(revoked);
    await connection.revoke(revoked);
    await Promise.all(['a', 'b', 'c'].map(run));
    await run('d');
    const used = await leases();
    assert.deepEqual([used.length, new Set(used).size], [4, 1]);
  });
});
