/** Tests that concurrent calls keep their guarantees when they share requests, and that their cost does not explode. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import type { Coordination, Hold } from '../../src/recipes.ts';
import { Context } from '../../src/recipes/context.ts';
import { created, deleting, putting } from '../../src/recipes/store/store.ts';
import { FakeWorld, settled, sleep } from './fake-world.ts';
import { QueuedStore } from '../../src/recipes/store/queued-store.ts';
import { SYSTEM_TIMERS } from '../../src/io/system-timers.ts';

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);

function assertRequests({ store }: FakeWorld, max: number): void {
  assert.ok(store.requests <= max, `${store.requests} store requests, but expected at most ${max}`);
}

describe('concurrent calls in one process', () => {
  it('share the writes to a counter, and an overflow fails only its own call', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const sums = Promise.all(upTo(200).map(() => shared.counter('n').add()));
    const overflow = assert.rejects(shared.counter('n').add(Number.MAX_SAFE_INTEGER), /not a safe integer/);
    await settled();
    assertRequests(world, 3);
    assert.deepEqual(await sums, upTo(201).slice(1));
    await overflow;
  });

  it('share the writes for different locks, and a single lock takes two', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await Promise.all(upTo(40).map(async (at) => (await shared.lock(`${at}`)).release()));
    assertRequests(world, 3);
    await (await shared.lock('one')).release();
    assertRequests(world, 5);
  });

  it('pass a briefly held lock on with one request each', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await Promise.all(upTo(10).map(async () => (await shared.lock('one')).release()));
    assertRequests(world, 12);
  });

  it('take a free lock, and release a permit, without waiting for the calls that join a semaphore', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const permit = await shared.semaphore('busy', 1);
    void Promise.allSettled(upTo(500).map(() => shared.semaphore('busy', 1)));
    await Promise.all([shared.lock('free'), shared.semaphore('free', 1), permit.release()]);
    assertRequests(world, 150);
  });

  it('release their locks in a few round trips, although the response to their batch is lost', async (t) => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const locks = await Promise.all(upTo(100).map((at) => shared.lock(`${at}`)));
    const txn = connection.txn.bind(connection);
    t.mock.method(connection, 'txn', (...args: Parameters<typeof txn>) => sleep(100).then(() => txn(...args)));
    connection.answersLost = 1;
    let released = 0;
    for (const lock of locks) void lock.release().then(() => released++);
    await world.pass(1_000);
    assert.equal(released, 100);
  });

  it('do not send the requests of callers that have given up', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const controller = new AbortController();
    const calls = Promise.allSettled(upTo(500).map(() => shared.lock('a', { signal: controller.signal })));
    controller.abort();
    await calls;
    await settled();
    assertRequests(world, 1);
  });

  it('use a bounded number of keys to detect duplicate writes', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await Promise.all(upTo(500).map((at) => shared.transaction((tx) => tx.put(`${at}`, ''))));
    assert.ok([...world.store.keys.keys()].filter((key) => key.startsWith('test/.writes/')).length <= 128);
  });

  it('retry conflicting transactions one at a time', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    for (const _ of upTo(200))
      shared
        .transaction(async (tx) => tx.put('n', `${Number((await tx.get('n'))?.text ?? 0) + 1}`))
        .catch(() => undefined);
    // Those that flow control has held back can defeat a retry, which then backs off.
    await world.pass(100, 10);
    assertRequests(world, 4 * 200);
    assert.equal(await shared.transaction(async (tx) => (await tx.get('n'))?.text), '200');
  });

  it('put items once and in order, although one is refused and responses are lost', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    Object.assign(connection, { valueBytesMax: 200, partsMax: 16, answersLost: 3 });
    const queue = shared.queue('q');
    const puts = await Promise.allSettled(upTo(100).map((at) => queue.put(at === 41 ? 'x'.repeat(201) : `${at}`)));
    assert.deepEqual(
      upTo(100).filter((at) => puts[at]?.status === 'rejected'),
      [41],
    );
    connection.answersLost = 1;
    const items = await Promise.all(upTo(99).map(() => queue.take()));
    assert.deepEqual(
      items.map(({ text }) => Number(text)),
      upTo(100).toSpliced(41, 1),
    );
    await assert.rejects(queue.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    world.store.apply([deleting(`test/.queue/q/taken/${items[7]?.id}`)]);
    const done = await Promise.allSettled(items.map((item) => item.done()));
    assert.deepEqual(
      upTo(99).filter((at) => done[at]?.status === 'rejected'),
      [7],
    );
  });

  it('are not affected by a delayed copy of a write whose condition had failed', async (t) => {
    await using world = new FakeWorld();
    const store = world.store.connect();
    const context = new Context({
      store: new QueuedStore(store, SYSTEM_TIMERS),
      clocks: { monotonic: Date.now, wall: Date.now },
      namespace: 'test',
      ttlSeconds: 10,
    });
    const { mock } = t.mock.method(store, 'txn');
    world.store.apply([putting('busy', utf8(''))]);
    store.answersLost = 1;
    assert.equal(await context.write([created('busy', 0)], [putting('first', utf8(''))]), false);
    world.store.apply([deleting('busy')]);
    await store.txn(mock.calls[0]?.arguments[0] ?? assert.fail());
    assert.equal(await context.write([], [putting('second', utf8(''))]), true);
    assert.deepEqual([world.store.keys.has('first'), world.store.keys.has('second')], [false, true]);
    await context.close();
  });
});

for (const processes of [1, 4, 50])
  describe(`50 participants in ${processes} processes`, () => {
    const start = (world: FakeWorld): Coordination[] => {
      const started = upTo(processes).map(() => world.start().shared);
      return upTo(50).map((at) => started[at % processes] as Coordination);
    };

    it('drain a queue at full speed, oldest first', async () => {
      await using world = new FakeWorld();
      const producer = world.start().shared.queue('q');
      await Promise.all(upTo(200).map((at) => producer.put(`${at}`)));
      const seen: number[] = [];
      const consume = async (shared: Coordination): Promise<void> => {
        for await (const { text } of shared.queue('q')) {
          seen.push(Number(text));
          await sleep(100);
        }
      };
      for (const shared of start(world)) void consume(shared);
      for (const count of [50, 100, 150, 200]) {
        await world.pass(count === 50 ? 0 : 100);
        assert.deepEqual(
          seen.toSorted((a, b) => a - b),
          upTo(count),
        );
      }
      assertRequests(world, 30 * processes);
    });

    for (const permits of [1, 3])
      it(`share ${permits} permits in order of arrival, while some give up`, async () => {
        await using world = new FakeWorld();
        const holds: Hold[] = [];
        const turns = start(world).map(async (shared, at) => {
          await using hold = await shared.semaphore('s', permits, at > 20 && at % 3 === 0 ? { timeoutMs: 50 } : {});
          holds.push(hold);
          await sleep(100);
        });
        const ended = Promise.allSettled(turns);
        for (await settled(); holds.length < 40; await world.pass(100)) {
          const tokens = holds.filter((hold) => hold.held()).map(({ token }) => token);
          assert.equal(new Set(tokens).size, permits);
          assert.ok(holds.every((hold) => hold.held() || hold.token < Math.min(...tokens)));
        }
        await world.pass(100);
        await ended;
        assertRequests(world, 120 + 8 * processes);
      });

    it('take turns at one ephemeral key', async () => {
      await using world = new FakeWorld();
      await Promise.all(start(world).map(async (shared) => (await shared.ephemeral('k', 'v')).release()));
      assertRequests(world, 50 * 14);
    });

    it('pass a barrier when they arrive one after the other', async () => {
      await using world = new FakeWorld();
      const waits: Promise<void>[] = [];
      for (const shared of start(world)) {
        waits.push(shared.barrier('b', 50));
        await settled();
      }
      await Promise.all(waits);
      assertRequests(world, 50 * 8);
    });
  });

describe('a queue', () => {
  it('keeps the order of a backlog that spans several pages and has unordered keys', async () => {
    await using world = new FakeWorld();
    for (const batch of upTo(6))
      world.store.apply(
        upTo(100).map((at) => putting(`test/.queue/q/items/${9 - batch}-${100 + at}`, utf8(`${100 * batch + at}`))),
      );
    const queue = world.start().shared.queue('q');
    const seen: number[] = [];
    queue.work(({ text }) => seen.push(Number(text)) === 1 && queue.put('600'), { concurrency: 30 });
    await settled();
    assert.deepEqual(seen, upTo(601));
  });

  it('acknowledges short jobs and claims the next ones in one request, in each of several processes', async () => {
    await using world = new FakeWorld();
    const producer = world.start().shared.queue('q');
    await Promise.all(upTo(800).map((at) => producer.put(`${at}`)));
    const seen: number[] = [];
    const queues = upTo(4).map(() => world.start().shared.queue('q'));
    for (const queue of queues) queue.work(({ text }) => seen.push(Number(text)), { concurrency: 8 });
    await world.pass(100);
    assert.deepEqual(
      seen.toSorted((a, b) => a - b),
      upTo(800),
    );
    assertRequests(world, 180);
  });

  it('skips a waiting process that has stopped responding', async () => {
    await using world = new FakeWorld();
    const silent = world.start();
    const queue = world.start().shared.queue('q');
    await queue.put('first');
    await queue.take();
    silent.shared.queue('q').work(() => undefined);
    await settled();
    silent.connection.isCut = true;
    const seen: string[] = [];
    queue.work(({ text }) => seen.push(text));
    await queue.put('second');
    await world.pass(400);
    assert.deepEqual(seen, []);
    await world.pass(100);
    assert.deepEqual(seen, ['second']);
  });
});
