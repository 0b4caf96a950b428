/**
 * Tests a write that gets no response while its lease is still being renewed. The write may have created a key, which
 * must not block other processes for the rest of this process's lifetime.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FakeWorld, TTL_MS } from '../fake-world.ts';

describe('an unanswered write under a live lease', () => {
  it('is retried, so the lock is acquired and can be released afterward', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const other = await shared.lock('other');
    connection.writesUnanswered = 1;
    const locking = Promise.allSettled([shared.lock('a')]);
    await world.pass(2 * TTL_MS);
    const [lock] = await locking;
    assert.equal(lock.status, 'fulfilled');
    assert.equal(other.held(), true);
    await lock.value.release();
    assert.equal((await world.start().shared.lock('a', { timeoutMs: 0 })).held(), true);
  });

  it('takes effect once', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.writesUnanswered = 2;
    const adding = Promise.allSettled([shared.counter('n').add(1)]);
    await world.pass(3 * TTL_MS);
    assert.deepEqual(await adding, [{ status: 'fulfilled', value: 1 }]);
    assert.equal(await shared.counter('n').add(1), 2);
  });

  it('gives up the lease if no retry is answered either, and the waiter rejoins the queue', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const other = await shared.lock('other');
    connection.writesUnanswered = 3;
    const locking = Promise.allSettled([shared.lock('a')]);
    await world.pass(4 * TTL_MS);
    assert.equal((await locking)[0].status, 'fulfilled');
    assert.match(other.signal.reason.message, /no response/);
  });

  it('leaves no key behind when its retry is rejected', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.writesUnanswered = 1;
    const refused = assert.rejects(shared.lock('a'), { code: 'FUNK_STORE_REFUSED' });
    await world.pass(TTL_MS / 2);
    connection.refusal = 'etcdserver: mvcc: database space exceeded';
    await world.pass(TTL_MS);
    await refused;
    assert.equal((await world.start().shared.lock('a', { timeoutMs: 0 })).held(), true);
  });

  it('keeps the lease if it attaches no key to it', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const lock = await shared.lock('a');
    connection.writesUnanswered = 3;
    const unknown = assert.rejects(shared.counter('n').add(1), { code: 'FUNK_OUTCOME_UNKNOWN' });
    await world.pass(4 * TTL_MS);
    await unknown;
    assert.equal(lock.held(), true);
  });
});
