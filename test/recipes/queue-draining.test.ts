/** Tests that a queue drains with CPU-bound and large jobs, and when a job crashes or is always released. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import { UnreachableError } from '../../src/client/client-errors.ts';
import type { Queue, QueueItem, QueueOptions } from '../../src/recipes.ts';
import { putting } from '../../src/recipes/store.ts';
import type { FakeClient } from './fake-store.ts';
import { FakeWorld, settled, sleep, TTL_MS } from './fake-world.ts';

const SECOND = 1_000;
const MEGABYTE = 1_000_000;
const EMPTY = { waiting: 0, active: 0, delayed: 0, failed: 0 };
const QUIET = { onError: (): undefined => undefined };

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const forever = (): Promise<never> => new Promise(() => undefined);

async function fill(queue: Queue, values: readonly (string | number)[]): Promise<void> {
  await Promise.all(values.map((value) => queue.put(`${value}`)));
}

describe('CPU-bound jobs', () => {
  for (const [when, delay] of [
    ['at once', () => undefined],
    ['after a microtask', () => Promise.resolve()],
  ] as const)
    it(`that start ${when} run once, and their process keeps its lock`, async () => {
      await using world = new FakeWorld();
      const { shared } = world.start();
      const [queue, lock] = [shared.queue('q', QUIET), await shared.lock('kept')];
      await fill(queue, upTo(96));
      let runs = 0;
      const job = async (): Promise<void> => {
        const delayed = delay();
        if (delayed !== undefined) await delayed;
        if (runs++ < 200) world.block(400);
      };
      queue.work(job, { concurrency: 32 });
      await world.pass(12 * SECOND);
      assert.deepEqual([runs, await queue.counts(), lock.held()], [96, EMPTY, true]);
    });

  it('are recorded as done after they have blocked the process beyond its lease', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', QUIET);
    await fill(queue, upTo(3));
    let runs = 0;
    queue.work(() => runs++ < 20 && world.block(2 * TTL_MS));
    await world.pass(5 * SECOND);
    assert.deepEqual([runs, await queue.counts()], [3, EMPTY]);
  });

  it('run once if they all use the CPU after the same wait', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', QUIET);
    await fill(queue, upTo(32));
    const waited = sleep(100);
    let runs = 0;
    queue.work(() => waited.then(() => runs++ < 100 && world.block(400)), { concurrency: 32 });
    await world.pass(5 * SECOND);
    assert.deepEqual([runs, await queue.counts()], [32, EMPTY]);
  });

  it('are not recorded as done if another process has claimed the item since', async () => {
    await using world = new FakeWorld();
    const [slow, other] = [world.start(), world.start().shared.queue('q', { retryDelayMs: 60 * SECOND })];
    await other.put('1');
    const item = await slow.shared.queue('q').take();
    slow.connection.isCut = true;
    await world.pass(TTL_MS + SECOND, SECOND);
    await (await other.take()).fail('no');
    slow.connection.mend();
    await assert.rejects(item.done(), { code: 'FUNK_LOST' });
    assert.deepEqual(await other.counts(), { ...EMPTY, delayed: 1 });
  });
});

describe('large jobs', () => {
  /** Returns a function that reports the largest total size of the values in one response. */
  function measureResponses(connection: FakeClient): () => number {
    const [txn, read] = [connection.txn.bind(connection), connection.read.bind(connection)];
    let largest = 0;
    const note = (kvs: readonly { readonly value: Uint8Array }[]): void => {
      largest = Math.max(
        largest,
        kvs.reduce((sum, { value }) => sum + value.length, 0),
      );
    };
    connection.txn = async (...request) => {
      const answer = await txn(...request);
      note(answer.results.flatMap((result) => (result.kind === 'range' ? result.kvs : [])));
      return answer;
    };
    connection.read = async (query, limitMs) => {
      const answer = await read(query, limitMs);
      if (!query.keysOnly) note(answer.kvs);
      return answer;
    };
    return () => largest;
  }

  const large = new Uint8Array(MEGABYTE);
  const producers: readonly [string, number, (world: FakeWorld, queue: Queue) => Promise<unknown>][] = [
    [
      'that follow small ones',
      1,
      (_, queue) => Promise.all([...upTo(100).map(() => queue.put('small')), ...upTo(32).map(() => queue.put(large))]),
    ],
    ['that are delayed', 4, (_, queue) => Promise.all(upTo(32).map(() => queue.put(large, { delayMs: 1 })))],
    [
      'from version 0.4.0',
      4,
      async ({ store }) => upTo(32).map((at) => store.apply([putting(`test/.queue/q/items/${at}`, large)])),
    ],
  ];
  for (const [which, perResponse, produce] of producers)
    it(`${which} arrive at most ${perResponse} at a time, and all run concurrently`, async () => {
      await using world = new FakeWorld();
      await produce(world, world.start().shared.queue('q'));
      const { shared, connection } = world.start();
      const largest = measureResponses(connection);
      const attempts: number[] = [];
      const job = ({ value, attempt }: QueueItem): unknown =>
        value.length > 5 && attempts.push(attempt) && sleep(SECOND);
      shared.queue('q').work(job, { concurrency: 32 });
      await world.pass(500);
      assert.deepEqual(attempts, Array(32).fill(1));
      assert.ok(largest() < (perResponse + 0.1) * MEGABYTE, `one response had ${largest()} bytes`);
    });

  it('are listed a few at a time when they have failed', async () => {
    await using world = new FakeWorld();
    for (const at of upTo(20)) world.store.apply([putting(`test/.queue/q/failed/${at}`, large)]);
    const { shared, connection } = world.start();
    const largest = measureResponses(connection);
    const failed = await shared.queue('q').failed();
    assert.deepEqual([failed.map(({ id }) => Number(id)), largest()], [upTo(20), 4 * MEGABYTE]);
  });
});

describe('an item that never reaches its handler keeps its attempts', () => {
  const troubles: Readonly<Record<string, (connection: FakeClient, world: FakeWorld) => void>> = {
    'its claim gets no response': (connection) => {
      connection.writesUnanswered = 3;
    },
    'its value cannot be read after the claim': (connection) => {
      const txn = connection.txn.bind(connection);
      connection.answersLost = 1;
      connection.txn = (transaction, limitMs) => {
        if (transaction.compares.length > 0) return txn(transaction, limitMs);
        connection.txn = txn;
        return Promise.reject(new UnreachableError('no response'));
      };
    },
    'the lease expires while its claim is under way': (connection, world) => {
      const txn = connection.txn.bind(connection);
      connection.txn = (transaction, limitMs) => {
        connection.txn = txn;
        return txn(transaction, limitMs).finally(() => world.block(2 * TTL_MS));
      };
    },
  };
  for (const [what, arrange] of Object.entries(troubles))
    it(`if ${what}`, async () => {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      const queue = shared.queue('q', { ...QUIET, maxAttempts: 1 });
      await queue.put('1');
      arrange(connection, world);
      const attempts: number[] = [];
      queue.work(({ attempt }) => attempts.push(attempt));
      await world.pass(60 * SECOND, SECOND);
      assert.deepEqual([attempts, await queue.counts()], [[1], EMPTY]);
    });
});

describe('a job that kills its process', () => {
  interface Trial {
    readonly options: QueueOptions;
    readonly names?: readonly string[];
    readonly jobMs?: number;
    /** Called when a job that is not a killer has run to its end. */
    readonly onEnd?: (item: QueueItem) => void;
  }

  /** Restarts a worker process after each crash, until the queues are empty. Returns the number of crashes. */
  async function supervise(world: FakeWorld, { options, names = ['q'], jobMs = 300, onEnd }: Trial): Promise<number> {
    const observer = world.start().shared;
    let [crashes, isAlive] = [0, false];
    const start = (): void => {
      const { shared, connection } = world.start();
      const job = async (item: QueueItem): Promise<void> => {
        await sleep(item.text === 'killer' ? jobMs / 3 : jobMs);
        if (item.text === 'killer' && !connection.isCut) {
          [crashes, isAlive] = [crashes + 1, false];
          connection.close();
          void shared.close();
        }
        if (connection.isCut) await forever();
        onEnd?.(item);
      };
      isAlive = true;
      for (const name of names) shared.queue(name, { ...QUIET, ...options }).work(job, { concurrency: 10 });
    };
    for (let round = 0; round < 200; round++) {
      if (!isAlive) start();
      await world.pass(4 * jobMs, Math.min(jobMs / 3, 2 * SECOND));
      if (!isAlive) await world.pass(TTL_MS, TTL_MS / 2);
      const counts = await Promise.all(names.map((name) => observer.queue(name).counts()));
      if (counts.every(({ waiting, active, delayed }) => waiting + active + delayed === 0)) return crashes;
    }
    return assert.fail('the queues have not drained');
  }

  const failedIn = async (queue: Queue): Promise<string[]> => (await queue.failed()).map(({ text }) => text);

  for (const [maxAttempts, jobMs] of [
    [1, 300],
    [3, 300],
    [10, 300],
    [3, 30 * SECOND],
  ] as const)
    it(`is the only dead letter, with maxAttempts ${maxAttempts} and jobs of ${jobMs} ms`, async () => {
      await using world = new FakeWorld();
      const queue = world.start().shared.queue('q');
      await fill(queue, upTo(9).map(String).toSpliced(2, 0, 'killer'));
      const crashes = await supervise(world, { options: { maxAttempts }, jobMs });
      assert.deepEqual([await failedIn(queue), crashes], [['killer'], Math.max(2, maxAttempts)]);
    });

  it('does not take the jobs of other queues with it, even if there are several killers', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await fill(shared.queue('other'), upTo(10));
    await fill(
      shared.queue('q'),
      upTo(40).map((at) => (at % 11 === 0 ? 'killer' : at)),
    );
    await supervise(world, { options: { maxAttempts: 2 }, names: ['q', 'other'] });
    assert.deepEqual(
      [await failedIn(shared.queue('q')), await failedIn(shared.queue('other'))],
      [Array(4).fill('killer'), []],
    );
  });

  it('leaves its neighbors all of their attempts', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    await fill(queue, ['flaky', 'killer']);
    let failures = 0;
    const onEnd = (): void => assert.ok(failures++ > 0);
    await supervise(world, { options: { maxAttempts: 2 }, onEnd });
    assert.deepEqual([await failedIn(queue), failures], [['killer'], 2]);
  });

  it('is not run again with maxAttempts 1 if it had the process to itself', async () => {
    await using world = new FakeWorld();
    const options = { ...QUIET, maxAttempts: 1 };
    const [victim, queue] = [world.start(), world.start().shared.queue('q', options)];
    await fill(queue, ['first', 'killer']);
    victim.shared.queue('q', options).work(({ text }) => text === 'killer' && (victim.connection.close() ?? forever()));
    await world.pass(TTL_MS + SECOND, SECOND);
    await assert.rejects(queue.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    assert.deepEqual(await failedIn(queue), ['killer']);
  });

  it('is not assumed after a single crash, so the items are retried at full concurrency', async () => {
    await using world = new FakeWorld();
    const [victim, queue] = [world.start(), world.start().shared.queue('q')];
    await fill(queue, upTo(100));
    victim.shared.queue('q', QUIET).work(forever, { concurrency: 100 });
    await settled();
    victim.connection.close();
    const attempts: number[] = [];
    queue.work(({ attempt }) => attempts.push(attempt) && sleep(5 * SECOND), { concurrency: 100 });
    await world.pass(TTL_MS + SECOND, SECOND);
    assert.deepEqual(attempts, Array(100).fill(2));
  });
});

describe('a job that is always released', () => {
  it('backs off, lets the others pass, and keeps its attempts for a worker that can run it', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { ...QUIET, maxAttempts: 1, retryDelayMs: 0 });
    await fill(queue, ['new kind', ...upTo(20)]);
    let [releases, done] = [0, 0];
    const old = queue.work((item) => (item.text === 'new kind' && releases++ < 1_000 ? item.release() : done++));
    await settled();
    assert.deepEqual([releases, done], [4, 20]);
    await world.pass(10 * SECOND, SECOND);
    await old.close();
    const taking = queue.take();
    await world.pass(10 * SECOND, SECOND);
    assert.deepEqual([releases, (await taking).attempt], [7, 1]);
  });

  it('is reported, and finally becomes a dead letter', async () => {
    await using world = new FakeWorld();
    const reports: unknown[] = [];
    const queue = world.start().shared.queue('q', { onError: (error) => reports.push(error) });
    world.store.apply([putting('test/.queue/q/items/a', utf8('new kind'))]);
    let releases = 0;
    queue.work((item) => releases++ < 1_000 && item.release());
    await world.pass(6_400 * SECOND, 4 * SECOND);
    assert.deepEqual([releases, await queue.counts()], [100, { ...EMPTY, failed: 1 }]);
    assert.match(
      reports.join(),
      /^[^,]+ item a of queue q was released 10 times.*gave up .* released 100 times in a row$/,
    );
  });
});
