/** Tests queue items that fail, and other application callbacks that throw or are interrupted. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import type { Queue, QueueItem } from '../../src/recipes.ts';
import { deleting, putting } from '../../src/recipes/store/store.ts';
import { FakeWorld, settled, TTL_MS } from './fake-world.ts';

const SECOND = 1_000;

function keysOf({ store }: FakeWorld): string[] {
  return [...store.keys.keys()].filter((key) => key.startsWith('test/.queue/q/')).map((key) => key.split('/')[3] ?? '');
}

/**
 * Consumes the queue until the fake world shuts down. If the loop throws, it is restarted, as a supervisor would do.
 */
async function consume(queue: Queue, handle: (item: QueueItem) => Promise<void> | void): Promise<void> {
  for (let restarts = 0; restarts < 100; restarts++) {
    const loop = async (): Promise<boolean> => {
      for await (const item of queue) await handle(item);
      return true;
    };
    if (await loop().catch(() => false)) return;
  }
}

describe('an item that always fails', () => {
  it('backs off, lets later items pass, and is abandoned at the attempt limit', async () => {
    await using world = new FakeWorld();
    const reports: string[] = [];
    const options = { maxAttempts: 5, onError: (error: unknown) => void reports.push(String(error)) };
    const a = world.start().shared.queue('q', options);
    const b = world.start().shared.queue('q', options);
    for (const text of ['bad', 'good']) await a.put(text);
    const start = Date.now();
    const seen: string[] = [];
    for (const queue of [a, b])
      void consume(queue, ({ text, attempt }) => {
        seen.push(`${text} ${attempt} at ${(Date.now() - start) / SECOND}`);
        if (text === 'bad') throw new Error('cannot parse');
      });
    await world.pass(30 * SECOND, SECOND);
    assert.deepEqual(seen.sort(), [
      'bad 1 at 0',
      'bad 2 at 0',
      'bad 3 at 1',
      'bad 4 at 3',
      'bad 5 at 7',
      'good 1 at 0',
    ]);
    assert.match(reports.join(), /^WorkFailedError: gave up on item \S+ of queue q after attempt 5: [^,]+$/);
    assert.deepEqual(keysOf(world).sort(), ['errors', 'failed', 'wants', 'wants']);
  });

  it('is listed with its error, and can be retried once or removed', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { maxAttempts: 1, onError: () => undefined });
    for (const text of ['1', '2']) await queue.put(text);
    for await (const item of queue) {
      await item.fail(new Error(`no ${item.text}`));
      await assert.rejects(item.done(), { code: 'FUNK_LOST' });
      if (item.text === '2') break;
    }
    const [first, second] = await queue.failed();
    assert.deepEqual([first?.text, first?.attempts, first?.error, second?.error], ['1', 1, 'no 1', 'no 2']);
    assert.equal((await queue.failed({ limit: 1 })).length, 1);
    await first?.retry();
    await second?.remove();
    const again = await queue.take();
    assert.deepEqual([again.id, again.text, again.attempt], [first?.id, '1', 1]);
    await again.done();
    await first?.retry();
    assert.deepEqual(keysOf(world), []);
  });

  it('is abandoned when it crashes its consumers', async () => {
    await using world = new FakeWorld();
    const options = { maxAttempts: 2, onError: () => undefined };
    const survivor = world.start().shared.queue('q', options);
    for (const text of ['fatal', 'good']) await survivor.put(text);
    for (const attempt of [1, 2]) {
      const { shared, connection } = world.start();
      assert.equal((await shared.queue('q', options).take()).attempt, attempt);
      connection.isCut = true;
      await world.pass(TTL_MS + SECOND, SECOND);
    }
    assert.equal((await survivor.take()).text, 'good');
    assert.deepEqual(
      (await survivor.failed()).map(({ text, attempts, error }) => [text, attempts, error]),
      [['fatal', 2, 'its consumer died or lost its lease']],
    );
  });
});

describe('a loop over a queue', () => {
  it('survives the loss of its lease, and does not count an interrupted item as done', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const codes: unknown[] = [];
    const queue = shared.queue('q', { onError: (error) => codes.push((error as { code: string }).code) });
    await queue.put('1');
    let deliveries = 0;
    const loop = (async () => {
      for await (const item of queue) {
        deliveries += 1;
        if (deliveries === 1) await once(item.signal, 'abort');
      }
    })();
    await settled();
    connection.isCut = true;
    await world.pass(TTL_MS + SECOND, SECOND);
    connection.mend();
    await world.pass(2 * SECOND);
    await shared.close();
    await loop;
    assert.deepEqual([deliveries, codes, keysOf(world)], [2, ['FUNK_LOST'], []]);
  });

  it('takes items that 0.2.0 enqueued, and deletes the attempt count of an item that 0.2.0 completed', async () => {
    await using world = new FakeWorld();
    const key = 'test/.queue/q/items/17-1';
    world.store.apply([putting(key, utf8('old'))]);
    const queue = world.start().shared.queue('q');
    const item = await queue.take();
    assert.deepEqual([item.text, item.attempt], ['old', 1]);
    await item.release();
    world.store.apply([deleting(key)]);
    await assert.rejects(queue.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    assert.deepEqual(keysOf(world), []);
  });
});

describe('when a callback fails or is interrupted', () => {
  it('a singleton that keeps failing backs off', async () => {
    await using world = new FakeWorld();
    const starts: number[] = [];
    const start = Date.now();
    const service = (): never => {
      starts.push((Date.now() - start) / SECOND);
      throw new Error('no');
    };
    world.start().shared.singleton('s', service, { onError: () => undefined });
    await world.pass(20 * SECOND, SECOND);
    assert.deepEqual(starts, [0, 1, 2, 4, 8, 16]);
  });

  it('once does not record a job that returned because its lease was lost', async () => {
    await using world = new FakeWorld();
    const { shared, connection, clock } = world.start();
    // The lease expires locally first, and its revocation does not reach the store.
    connection.revoke = () => Promise.resolve();
    const interrupted = shared.once('job', async ({ signal }) => void (await once(signal, 'abort')));
    const rejected = assert.rejects(interrupted, { code: 'FUNK_LOST' });
    await settled();
    clock.aheadMs = TTL_MS;
    await world.pass(2 * TTL_MS, SECOND);
    await rejected;
    assert.equal((await shared.once('job', () => 'again')).ranHere, true);
  });

  it('an ephemeral key is restored even if onLost and onRestored throw', async (t) => {
    await using world = new FakeWorld();
    const warn = t.mock.method(process, 'emitWarning', () => undefined);
    const fail = (): never => {
      throw new Error('no');
    };
    await world.start().shared.ephemeral('k', 'v', { onLost: fail, onRestored: fail });
    world.store.apply([deleting('test/k')]);
    await world.pass(TTL_MS, SECOND);
    assert.deepEqual([world.store.keys.has('test/k'), world.store.watches.size], [true, 0]);
    assert.deepEqual(
      warn.mock.calls.map((call) => call.arguments[0]),
      ['onLost of test/k: no', 'onRestored of test/k: no'],
    );
  });
});
