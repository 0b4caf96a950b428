/** Tests that recipes keep running while their store is restored from a backup that contains their leases. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { FakeWorld, settled, TTL_MS } from '../fake-world.ts';

const SECOND = 1_000;
const put = ({ store }: FakeWorld, key: string, text: string): unknown =>
  store.apply([putting(`test/${key}`, utf8(text))]);

describe('after a restore', () => {
  for (const [how, writes] of [
    ['is lower than before', 0],
    ['is the same as before', 2],
    ['has passed the former one', 5],
  ] as const)
    it(`sync and observe restart when the revision ${how}`, async () => {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      put(world, 'c/a', 'saved');
      const restore = world.store.backup();
      using copy = await shared.sync('c/');
      const kinds: string[] = [];
      void (async () => {
        for await (const { kind } of shared.observe('c/')) kinds.push(kind);
      })();
      await settled();
      for (const text of ['lost 1', 'lost 2']) put(world, 'c/a', text);
      await settled();
      connection.isCut = true;
      restore();
      for (let count = 1; count <= writes; count++) put(world, count > 2 ? 'other' : 'c/a', 'new');
      connection.mend();
      await world.pass(SECOND);
      assert.equal(copy.get('c/a')?.text, writes === 0 ? 'saved' : 'new');
      assert.deepEqual(kinds, ['list', 'put', 'put', 'compacted', 'list']);
    });

  it('a lock that was acquired after the backup is lost, even if the backup has a key with its name', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const first = await shared.lock('a');
    const restore = world.store.backup();
    await first.release();
    const second = await shared.lock('a');
    restore();
    await world.pass(TTL_MS / 2, SECOND);
    assert.match(String(second.signal.reason), /restored from a backup/);
  });

  it('a lock that was released after the backup does not block others', async () => {
    await using world = new FakeWorld();
    const lock = await world.start().shared.lock('a');
    const restore = world.store.backup();
    await lock.release();
    restore();
    await world.pass(TTL_MS / 2, SECOND);
    assert.equal((await world.start().shared.lock('a', { timeoutMs: 0 })).held(), true);
  });

  it('a lock that is in the backup stays held', async () => {
    await using world = new FakeWorld();
    const lock = await world.start().shared.lock('a');
    world.store.backup()();
    await world.pass(2 * TTL_MS, SECOND);
    assert.equal(lock.held(), true);
  });

  it('a waiter whose key is gone rejoins the queue instead of acquiring the lock without a key', async () => {
    await using world = new FakeWorld();
    const restore = world.store.backup();
    await world.start().shared.lock('a');
    const waiting = world.start().shared.lock('a');
    await settled();
    restore();
    const lock = await waiting;
    assert.equal(world.store.keys.get(lock.key)?.createRevision, lock.token);
  });

  it('a write is never reported as successful without taking effect', async () => {
    await using world = new FakeWorld();
    const counter = world.start().shared.counter('n');
    await counter.add();
    const restore = world.store.backup();
    await counter.add();
    restore();
    assert.deepEqual([await counter.add(10), await counter.get()], [11, 11]);
  });

  it('a consumer, a barrier and an announcement continue', async () => {
    await using world = new FakeWorld();
    const restore = world.store.backup();
    const { shared } = world.start();
    await shared.announce('search', 'here');
    const waits = Promise.all([shared.queue('q').take(), shared.barrier('b', 2)]);
    await settled();
    restore();
    const other = world.start().shared;
    await world.pass(TTL_MS / 2, SECOND);
    await Promise.all([other.queue('q').put('new'), other.barrier('b', 2)]);
    assert.equal((await waits)[0].text, 'new');
    assert.equal((await other.track('search').next()).value?.[0]?.text, 'here');
  });
});
