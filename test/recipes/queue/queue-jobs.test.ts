/** Tests how queue jobs end, and workers, delays, IDs and counts. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import type { Queue, QueueItem } from '../../../src/recipes.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

const EMPTY = { waiting: 0, active: 0, delayed: 0, failed: 0 };
const TIMED_OUT = { code: 'FUNK_TIMED_OUT' };

async function loop(queue: Queue, job: (item: QueueItem) => unknown): Promise<void> {
  for await (const item of queue) await job(item);
}

describe('a job', () => {
  for (const ms of [0, 100])
    it(`that is not awaited and fails after ${ms} ms is retried and then listed`, async () => {
      await using world = new FakeWorld();
      const reports: unknown[] = [];
      const queue = world.start().shared.queue('q', { maxAttempts: 3, onError: (error) => reports.push(error) });
      for (const text of '12345') await queue.put(text);
      const send = (): Promise<unknown> => (ms > 0 ? sleep(ms) : new Promise((resolve) => void setImmediate(resolve)));
      void loop(queue, (item) => void send().then(() => item.fail(new Error('no'))));
      await world.pass(2_000);
      const failed = (await queue.failed()).map(({ text, attempts, error }) => `${text} ${attempts} ${error}`);
      assert.deepEqual(failed.sort(), ['1 3 no', '2 3 no', '3 3 no', '4 3 no', '5 3 no']);
      assert.match(String(reports[0]), /marked as done automatically, and it was restored: await each job/);
    });

  it('that fails after done() is reported, and not delivered again', async () => {
    await using world = new FakeWorld();
    const reports: unknown[] = [];
    const queue = world.start().shared.queue('q', { onError: (error) => reports.push(error) });
    await queue.put('1');
    const item = await queue.take();
    await Promise.all([item.done(), item.fail(new Error('no'))]);
    assert.match(reports.join(), /failed \(no\) after done\(\) was called/);
    await assert.rejects(queue.take({ timeoutMs: 0 }), TIMED_OUT);
  });

  it('that is released keeps its attempts and its place', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { maxAttempts: 1 });
    for (const text of '12') await queue.put(text);
    for (let count = 0; count < 3; count++) {
      const item = await queue.take();
      assert.deepEqual([item.text, item.attempt], ['1', 1]);
      await item.release();
    }
  });
});

for (const [how, consume] of [
  ['a loop', (queue, job) => void loop(queue, job)],
  ['a worker', (queue, job) => void queue.work(job)],
] as readonly [string, (...parts: Parameters<typeof loop>) => void][])
  describe(`closing the coordination of ${how}`, () => {
    const closeDuring = async (world: FakeWorld, job: (item: QueueItem) => unknown): Promise<Queue> => {
      const { shared } = world.start();
      await shared.queue('q').put('1');
      consume(shared.queue('q'), job);
      await settled();
      void shared.close();
      await world.pass(1_000);
      return world.start().shared.queue('q');
    };

    it('lets a running job finish', async () => {
      await using world = new FakeWorld();
      const other = await closeDuring(world, () => sleep(2_000));
      await assert.rejects(other.take({ timeoutMs: 0 }), TIMED_OUT);
      await world.pass(1_000);
      assert.deepEqual([await other.counts(), world.store.leases.size], [EMPTY, 1]);
    });

    it('does not count the attempt of a job that stops on its signal', async () => {
      await using world = new FakeWorld();
      const other = await closeDuring(world, ({ signal }) => once(signal, 'abort'));
      assert.equal((await other.take({ timeoutMs: 0 })).attempt, 1);
    });

    it('gives up on a job that never ends', async () => {
      await using world = new FakeWorld();
      const other = await closeDuring(world, () => sleep(3_600_000));
      await world.pass(9_000, 1_000);
      assert.equal((await other.take({ timeoutMs: 0 })).attempt, 2);
    });
  });

describe('a worker', () => {
  it('limits its concurrency, and finishes its jobs when it is closed', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    for (const text of '12345678') await queue.put(text);
    const worker = queue.work(({ signal }) => sleep(1_000).then(() => signal.throwIfAborted()), { concurrency: 3 });
    await world.pass(1_500);
    assert.deepEqual(await queue.counts(), { ...EMPTY, waiting: 2, active: 3 });
    const afterClose = worker.close().then(() => queue.counts());
    await world.pass(1_000);
    assert.deepEqual([await afterClose, world.store.watches.size], [{ ...EMPTY, waiting: 2 }, 0]);
  });

  it('survives an outage, and retries and reports a job that throws', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const reports: unknown[] = [];
    const queue = shared.queue('q', { maxAttempts: 3, onError: (error) => reports.push(error) });
    queue.work(({ attempt }) => Promise.reject(new Error(`no ${attempt}`)), { concurrency: 2 });
    connection.isCut = true;
    await world.pass(2 * TTL_MS, 1_000);
    connection.mend();
    await world.pass(1_000);
    await queue.put('1');
    await settled();
    assert.deepEqual(await queue.counts(), { ...EMPTY, delayed: 1 });
    await world.pass(1_000);
    assert.deepEqual(await queue.counts(), { ...EMPTY, failed: 1 });
    assert.match(
      reports.join(),
      /^UnreachableError: [^,]+,Error: no 1,Error: no 2,Error: no 3,WorkFailedError: gave up .* no 3$/,
    );
  });
});

describe('put', () => {
  it('delivers delayed items once, when they are due', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    await Promise.all(Array.from({ length: 50 }, () => queue.put('3000', { delayMs: 3_000 })));
    const start = Date.now();
    const seen = [] as string[];
    for (const { shared } of [world.start(), world.start()])
      shared.queue('q').work(({ text }) => seen.push(`${text} at ${Date.now() - start}`), { concurrency: 5 });
    await settled();
    for (const delayMs of [200, 0]) await queue.put(`${delayMs}`, { delayMs });
    await world.pass(2_900);
    assert.deepEqual([seen, await queue.counts()], [['0 at 0', '200 at 200'], { ...EMPTY, delayed: 50 }]);
    await world.pass(100);
    assert.deepEqual([seen.length, await queue.counts()], [52, EMPTY]);
  });

  it('ignores a repeated put, and rejects another value for its ID, until the item has finished', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { maxAttempts: 1, onError: () => undefined });
    const id = 'mail/é';
    const assertIgnored = async (state: keyof typeof EMPTY): Promise<void> => {
      if (state === 'delayed') await assert.rejects(queue.put('first', { id }), /is delayed, and would not run now/);
      else await queue.put('first', { id });
      if (state !== 'active') await queue.put('first', { id, delayMs: 1 });
      for (const delayMs of [0, 1])
        await assert.rejects(queue.put('other', { id, delayMs }), { code: 'FUNK_ID_IN_USE' });
      assert.equal((await queue.add('other', { id })).added, false);
      assert.deepEqual(await queue.counts(), { ...EMPTY, [state]: 1 });
    };
    await queue.put('first', { id, delayMs: 100 });
    await assertIgnored('delayed');
    await world.pass(100);
    await assertIgnored('waiting');
    const item = await queue.take({ timeoutMs: 0 });
    assert.deepEqual([item.id, item.text], [id, 'first']);
    await assertIgnored('active');
    await item.fail();
    await queue.put('second', { id });
    assert.equal((await queue.take()).text, 'second');
  });

  it('rejects the second of two values for one ID in the same batch', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    const outcomes = await Promise.allSettled(['v1', 'v1', 'v2'].map((value) => queue.put(value, { id: 'doc' })));
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ['fulfilled', 'fulfilled', 'rejected'],
    );
  });

  it('rejects invalid options', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    for (const options of [
      { id: '' },
      { id: 'x'.repeat(257) },
      { delayMs: Number.NaN },
      { delayMs: Number.POSITIVE_INFINITY },
    ])
      await assert.rejects(queue.put('x', options), { code: 'FUNK_INVALID_ARGUMENT' });
    assert.throws(() => queue.work(() => undefined, { concurrency: 0 }), /concurrency must be a whole number/);
  });
});
