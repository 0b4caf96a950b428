/** Counts the requests that locks and `once` need, and tests the cases in which they cannot save any. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FakeWorld, settled, sleep } from '../fake-world.ts';

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);

describe('processes that keep waiting for a lock', () => {
  for (const answersLost of [0, 1])
    it(`pass it on in order with two requests${answersLost > 0 ? ', or more if responses are lost' : ''}`, async () => {
      await using world = new FakeWorld();
      const tokens: number[] = [];
      const holders: number[] = [];
      const loops = upTo(4).map(async (at) => {
        const { shared, connection } = world.start();
        for (const round of upTo(25)) {
          connection.answersLost = round % 3 === 0 ? answersLost : 0;
          await using lock = await shared.lock('one');
          holders.push(at);
          tokens.push(lock.token);
          await sleep(10);
          assert.equal(tokens.at(-1), lock.token);
        }
      });
      await world.pass(1_100, 10);
      await Promise.all(loops);
      assert.deepEqual(
        tokens,
        tokens.toSorted((a, b) => a - b),
      );
      assert.deepEqual(holders.slice(4), holders.slice(0, -4));
      if (answersLost === 0) assert.ok(world.store.requests <= 2 * 100 + 4 * 3, `${world.store.requests} requests`);
      await world.pass(100);
      assert.equal(world.store.watches.size, 0);
    });

  it('notice a release that is reported before the response to their own request', async (t) => {
    await using world = new FakeWorld();
    const other = world.start().shared;
    const { shared, connection } = world.start();
    const first = await other.lock('one');
    const waiting = shared.lock('one');
    await settled();
    await first.release();
    await (await waiting).release();
    const second = await other.lock('one');
    const txn = connection.txn.bind(connection);
    t.mock.method(connection, 'txn', async (...args: Parameters<typeof txn>) => {
      const response = await txn(...args);
      await second.release();
      await settled();
      return response;
    });
    await shared.lock('one', { timeoutMs: 1_000 });
  });
});

describe('once', () => {
  it('takes three requests, of which concurrent calls share all but the first', async () => {
    await using world = new FakeWorld();
    const { shared, context } = world.start();
    await context.session();
    world.store.requests = 0;
    await shared.once('alone', () => '');
    assert.equal(world.store.requests, 3);
    await Promise.all(upTo(30).map((at) => shared.once(`${at}`, () => '')));
    assert.equal(world.store.requests, 3 + 30 + 2);
  });

  it('does not repeat a job that completes between its first read and its turn', async (t) => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const txn = connection.txn.bind(connection);
    const other = world.start().shared;
    t.mock.method(connection, 'txn', async (...args: Parameters<typeof txn>) => {
      await other.once('job', () => 'first');
      return await txn(...args);
    });
    assert.deepEqual(await shared.once('job', () => 'second'), { ranHere: false, result: 'first' });
  });
});
