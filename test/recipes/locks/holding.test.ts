/**
 * Tests mutual exclusion for locks, leadership and permits while connections break, responses are lost and event loops
 * stall.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Hold } from '../../../src/recipes/hold.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

describe('locks', () => {
  it('are granted in order of arrival, with increasing tokens', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const first = await shared.lock('a');
    const order: number[] = [];
    const others = [1, 2, 3].map(async (number) => {
      const lock = await world.start().shared.lock('a');
      order.push(number);
      return lock;
    });
    await settled();
    assert.deepEqual(order, []);
    let token = first.token;
    await first.release();
    for (const other of others) {
      const lock = await other;
      assert.ok(lock.token > token && lock.held());
      ({ token } = lock);
      await lock.release();
      assert.equal(lock.held(), false);
    }
    assert.deepEqual(order, [1, 2, 3]);
  });

  it('are not reentrant', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const first = await shared.lock('a');
    const second = shared.lock('a');
    assert.equal(await Promise.race([second, settled().then(() => 'waiting')]), 'waiting');
    await first.release();
    assert.ok((await second).token > first.token);
  });

  it('are lost when the holder’s event loop stalls for longer than its lease, which it detects before any other code runs', async () => {
    await using world = new FakeWorld();
    const lock = await world.start().shared.lock('a');
    world.block(TTL_MS / 2);
    assert.equal(lock.held(), true);
    await world.pass(TTL_MS);
    assert.equal(lock.held(), true);
    world.block(TTL_MS + 1);
    assert.equal(lock.held(), false);
    assert.equal(lock.signal.reason.code, 'FUNK_LOST');
    const next = world.start().shared.lock('a');
    await world.pass(100);
    assert.ok((await next).token > lock.token);
  });

  it('are kept even if the store took most of the lease’s TTL to grant it', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.grantTakesMs = 0.9 * TTL_MS;
    const locking = shared.lock('a');
    await world.pass(0.9 * TTL_MS);
    const lock = await locking;
    await world.pass(2 * TTL_MS);
    assert.equal(lock.held(), true);
  });

  for (const ttlMs of [2_000, TTL_MS])
    for (const share of [0.5, 0.9])
      it(`outlast a short outage after a ${ttlMs} ms lease has waited ${share} of its TTL for the store`, async () => {
        await using world = new FakeWorld();
        const { shared, connection } = world.start(0, ttlMs);
        connection.isCut = true;
        const locking = shared.lock('a').finally(() => {
          connection.isCut = true;
        });
        await world.pass(share * ttlMs - 50);
        connection.mend();
        await world.pass(0.6 * ttlMs);
        const lock = await locking;
        connection.mend();
        await world.pass(2 * ttlMs);
        assert.equal(lock.held(), true);
      });

  it('are acquired with another lease if the first one expired before its grant was reported', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.grantTakesMs = 1.5 * TTL_MS;
    const locking = shared.lock('a');
    await world.pass(TTL_MS);
    connection.grantTakesMs = 0;
    await world.pass(3 * TTL_MS);
    assert.equal((await locking).held(), true);
  });

  it('are lost before their lease expires in the store, even if its first renewal was reported late', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const { renew } = connection;
    connection.grantTakesMs = 0.5 * TTL_MS;
    connection.renew = async (lease) => {
      connection.renew = renew;
      const ttlSeconds = await connection.renew(lease);
      await sleep(0.5 * TTL_MS);
      return ttlSeconds;
    };
    const locking = shared.lock('a').finally(() => {
      connection.isCut = true;
    });
    await world.pass(TTL_MS);
    const lock = await locking;
    assert.equal(lock.held(), true);
    await world.pass(0.5 * TTL_MS);
    assert.equal(lock.held(), false);
  });

  it('are lost by a disconnected holder before another process acquires them', async () => {
    await using world = new FakeWorld();
    const cut = world.start();
    const lock = await cut.shared.lock('a');
    let next: Hold | undefined;
    void world
      .start()
      .shared.lock('a')
      .then((held) => {
        assert.equal(lock.held(), false);
        assert.equal(lock.signal.aborted, true);
        next = held;
      });
    cut.connection.isCut = true;
    await world.pass(TTL_MS - 1_000);
    assert.equal(lock.held(), true);
    await world.pass(2_000);
    assert.equal(next?.held(), true);
    cut.connection.mend();
    await world.pass(TTL_MS);
    assert.equal(lock.held(), false);
  });

  it('notify their holder when the key or the lease is deleted', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const lock = await shared.lock('a');
    world.store.apply([{ kind: 'delete', key: Buffer.from(lock.key), rangeEnd: new Uint8Array(0), prevKv: false }]);
    await world.pass(TTL_MS / 2);
    assert.match(lock.signal.reason.message, /its key was deleted/);
    const other = await shared.lock('a');
    for (const lease of world.store.leases.keys()) world.store.endLease(lease);
    await world.pass(TTL_MS / 2);
    assert.match(other.signal.reason.message, /expired or revoked the lease/);
    assert.equal((await shared.lock('a')).held(), true);
  });

  it('stop waiting on a timeout or a signal, name the holder, and leave no key behind', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const lock = await shared.lock('a');
    await assert.rejects(shared.lock('a', { timeoutMs: 0 }), {
      code: 'FUNK_TIMED_OUT',
      message: new RegExp(`^lock a is held by .*:${process.pid}$`),
    });
    const { signal, abort } = abortable();
    const waiting = shared.lock('a', { signal });
    await settled();
    abort();
    await assert.rejects(waiting, /enough/);
    await lock.release();
    await settled();
    assert.deepEqual(
      [...world.store.keys.keys()].filter((key) => key.includes('.lock')),
      [],
    );
  });

  it('are independent when their names contain slashes', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const inner = await shared.lock('a/b');
    assert.equal((await shared.lock('a', { timeoutMs: 0 })).held() && inner.held(), true);
    await assert.rejects(shared.lock('a/b', { timeoutMs: 0 }), /lock a\/b is held by/);
  });

  it('stay queued for a waiter whose session was lost', async () => {
    await using world = new FakeWorld();
    const lock = await world.start().shared.lock('a');
    const cut = world.start();
    const waiting = cut.shared.lock('a');
    await settled();
    cut.connection.isCut = true;
    await world.pass(TTL_MS + 1_000);
    cut.connection.mend();
    await world.pass(1_000);
    await lock.release();
    await world.pass(1_000);
    assert.equal((await waiting).held(), true);
  });

  it('have at most one holder under any combination of faults', async () => {
    await using world = new FakeWorld();
    const processes = Array.from({ length: 4 }, () => world.start());
    const held = new Set<Hold>();
    let newest = 0;
    let turns = 0;
    const check = (): void => {
      const now = [...held].filter((lock) => lock.held());
      assert.ok(now.length <= 1, `${now.map(({ token }) => token).join()} at a time`);
    };
    const { signal, abort } = abortable();
    const workers = processes.map(async ({ shared }) => {
      while (!signal.aborted) {
        const lock = await shared.lock('a', { signal }).catch(() => undefined);
        if (lock === undefined) continue;
        assert.ok(lock.token > newest);
        newest = lock.token;
        turns += 1;
        held.add(lock);
        check();
        await new Promise((resolve) => {
          setTimeout(resolve, 700);
        });
        check();
        await lock.release();
        held.delete(lock);
      }
    });
    // These numbers are chosen so that the faults do not fall into step with the leases.
    for (let round = 0; round < 60; round++) {
      const { connection } = processes[(round * 7) % 4] as (typeof processes)[0];
      if (round % 3 === 0) connection.isCut = true;
      else if (round % 3 === 1) connection.answersLost = 1;
      else for (const one of processes) one.connection.mend();
      if (round % 11 === 5) world.block(TTL_MS + 500);
      check();
      await world.pass(((round * 1_300) % 7_000) + 100);
      check();
    }
    abort();
    for (const one of processes) one.connection.mend();
    await world.pass(2 * TTL_MS);
    await Promise.all(workers);
    assert.ok(turns > 50, `${turns} turns`);
  });
});

describe('semaphores and read-write locks', () => {
  it('admit holders up to the limit, and the next one when a holder leaves', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const a = await shared.semaphore('s', 2);
    const b = await shared.semaphore('s', 2);
    const third = shared.semaphore('s', 2);
    await assert.rejects(shared.semaphore('s', 2, { timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    await a?.release();
    assert.equal((await third).held() && b.held(), true);
  });

  it('admit readers together and writers alone, in order of arrival', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const readers = [await shared.readLock('c'), await shared.readLock('c')];
    const writer = shared.writeLock('c');
    await settled();
    const late = shared.readLock('c');
    await assert.rejects(shared.readLock('c', { timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    for (const reader of readers) await reader.release();
    const writing = await writer;
    await assert.rejects(shared.writeLock('c', { timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    await writing.release();
    assert.ok((await late).token > writing.token);
  });
});

function abortable(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController();
  return { signal: controller.signal, abort: () => controller.abort(new Error('enough')) };
}
