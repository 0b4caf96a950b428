/** Tests that a queue drains with CPU-bound and large jobs, and when a job crashes or is always released. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { UnreachableError } from '../../../src/client/client-errors.ts';
import type { Queue, QueueItem, QueueOptions } from '../../../src/recipes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import type { FakeClient } from '../fake-store.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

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
      const queue = shared.queue('q', QUIET);
      const lock = await shared.lock('kept');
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

  for (const callsDone of [true, false])
    it(`whose signal was aborted ${callsDone ? 'are done if they say so' : 'are otherwise repeated'}`, async () => {
      await using world = new FakeWorld();
      const queue = world.start().shared.queue('q', { ...QUIET, maxAttempts: 2 });
      await queue.put('1');
      const aborted: boolean[] = [];
      queue.work(async (item) => {
        const { signal } = item;
        world.block(2 * TTL_MS);
        await sleep(100);
        aborted.push(signal.aborted);
        if (callsDone) await item.done();
      });
      await world.pass(SECOND);
      const expected = callsDone ? [[true], EMPTY] : [[true, true], { ...EMPTY, failed: 1 }];
      assert.deepEqual([aborted, await queue.counts()], expected);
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
    const slow = world.start();
    const other = world.start().shared.queue('q', { retryDelayMs: 60 * SECOND });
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
    const txn = connection.txn.bind(connection);
    const read = connection.read.bind(connection);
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
  }

  /** Restarts a worker process after each crash, until the queues are empty. Returns the number of crashes. */
  async function supervise(world: FakeWorld, { options, names = ['q'], jobMs = 300 }: Trial): Promise<number> {
    const observer = world.start().shared;
    let crashes = 0;
    let isAlive = false;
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
      };
      isAlive = true;
      for (const name of names) shared.queue(name, { ...QUIET, ...options }).work(job, { concurrency: 10 });
    };
    for (let round = 0; round < 200; round++) {
      if (!isAlive) start();
      await world.pass(4 * jobMs, Math.min(jobMs / 3, 3 * SECOND));
      if (!isAlive) await world.pass(TTL_MS, TTL_MS / 2);
      const counts = await Promise.all(names.map((name) => observer.queue(name).counts()));
      if (counts.every(({ waiting, active, delayed }) => waiting + active + delayed === 0)) return crashes;
    }
    return assert.fail('the queues have not drained');
  }

  const failedIn = async (queue: Queue): Promise<string[]> => (await queue.failed()).map(({ text }) => text);

  for (const [maxAttempts, jobMs] of [
    [3, 300],
    [10, 300],
    [3, 30 * SECOND],
    [10, 200 * SECOND],
  ] as const)
    it(`is the only dead letter, with maxAttempts ${maxAttempts} and jobs of ${jobMs} ms`, async () => {
      await using world = new FakeWorld();
      const queue = world.start().shared.queue('q');
      await fill(queue, upTo(9).map(String).toSpliced(2, 0, 'killer'));
      const crashes = await supervise(world, { options: { maxAttempts }, jobMs });
      assert.deepEqual([await failedIn(queue), crashes], [['killer'], maxAttempts]);
    });

  it('does not take the jobs of other queues with it, even if there are several killers', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await fill(shared.queue('other'), upTo(10));
    await fill(
      shared.queue('q'),
      upTo(40).map((at) => (at % 11 === 0 ? 'killer' : at)),
    );
    await supervise(world, { options: {}, names: ['q', 'other'] });
    assert.deepEqual(
      [await failedIn(shared.queue('q')), await failedIn(shared.queue('other'))],
      [Array(4).fill('killer'), []],
    );
  });
});

describe('items that crashes have interrupted', () => {
  /** Starts all items of the queues, crashes the process, and waits until its lease has expired. */
  async function crash(world: FakeWorld, times: number, names = ['q']): Promise<void> {
    for (const _ of upTo(times)) {
      const { shared, connection } = world.start();
      for (const name of names) shared.queue(name, QUIET).work(forever, { concurrency: 50 });
      await settled();
      connection.close();
      void shared.close();
      await world.pass(TTL_MS + SECOND, TTL_MS / 2);
    }
  }

  it('are never delivered again with maxAttempts 1', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { ...QUIET, maxAttempts: 1 });
    await fill(queue, upTo(2));
    await crash(world, 1);
    await assert.rejects(queue.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    assert.deepEqual(await queue.counts(), { ...EMPTY, failed: 2 });
  });

  for (const [crashes, maxAttempts, running] of [
    [1, 2, 50],
    [1, 10, 50],
    [2, 3, 1],
    [2, 10, 16],
    [3, 10, 1],
  ] as const)
    it(`run ${running} at a time after ${crashes} of ${maxAttempts} attempts, beside other jobs`, async () => {
      await using world = new FakeWorld();
      const { shared } = world.start();
      await fill(shared.queue('q'), upTo(50));
      await crash(world, crashes);
      const attempts: number[] = [];
      const job = ({ attempt }: QueueItem): unknown => attempts.push(attempt) && sleep(5 * SECOND);
      shared.queue('q', { ...QUIET, maxAttempts }).work(job, { concurrency: 50 });
      await settled();
      const other = shared.queue('other');
      other.work(() => undefined);
      await fill(other, upTo(5));
      await world.pass(500);
      assert.deepEqual([attempts, await other.counts()], [Array(running).fill(crashes + 1), EMPTY]);
    });

  it('can all be taken before any is finished, and a call with a timeout is not held back', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', QUIET);
    await fill(queue, upTo(3));
    await crash(world, 3);
    const items = [await queue.take(), await queue.take({ timeoutMs: 0 })];
    void queue.take().then((item) => items.push(item));
    await world.pass(58 * SECOND, 2 * SECOND);
    assert.equal(items.length, 2);
    await world.pass(4 * SECOND, SECOND);
    await Promise.all(items.map((item) => item.done()));
    assert.deepEqual(await queue.counts(), EMPTY);
  });

  it('finish if one waits for another, and the wait is reported', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const reports: unknown[] = [];
    const parent = shared.queue('parent');
    const child = shared.queue('child', { onError: (e) => reports.push(e) });
    await Promise.all([parent.put('1'), child.put('2')]);
    await crash(world, 3, ['parent', 'child']);
    parent.work(() => new Promise((resolve) => child.work(resolve)));
    await world.pass(62 * SECOND, 2 * SECOND);
    assert.deepEqual([await parent.counts(), await child.counts(), reports.length], [EMPTY, EMPTY, 1]);
    assert.match(reports.join(), /items of queue child are waiting for another job/);
  });

  it('get their last attempt while other jobs keep the process busy', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const queue = shared.queue('q', { maxAttempts: 3 });
    const polled = shared.queue('polled');
    await Promise.all([queue.put('1'), polled.put('2')]);
    await crash(world, 2);
    const item = await polled.take({ timeoutMs: 0 });
    queue.work(() => undefined);
    await world.pass(500);
    assert.deepEqual([await queue.counts(), item.held()], [EMPTY, true]);
  });
});

describe('an acknowledgement', () => {
  it('frees its ID for an item that is added at the same time', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    await queue.put('1', { id: 'report' });
    const item = await queue.take();
    await Promise.all([item.done(), queue.put('2', { id: 'report', delayMs: 60 * SECOND })]);
    assert.deepEqual(await queue.counts(), { ...EMPTY, delayed: 1 });
  });

  it('does not wait for a burst of new items', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q');
    await queue.put('1');
    const item = await queue.take();
    let added = 0;
    const puts = upTo(4_000).map(() => queue.put('x').then(() => added++));
    await puts[0];
    const addedBefore = await item.done().then(() => added);
    await Promise.all(puts);
    assert.ok(addedBefore < 3_000, `${addedBefore} items came first`);
  });
});

it('refused writes leave no keys behind', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  const queue = shared.queue('q');
  for (const _ of upTo(5)) {
    connection.refusal = 'etcdserver: mvcc: database space exceeded';
    await assert.rejects(queue.put('x'), { code: 'FUNK_STORE_REFUSED' });
    connection.refusal = undefined;
    await queue.put('x');
  }
  assert.equal([...world.store.keys.keys()].filter((key) => key.startsWith('test/.writes/')).length, 1);
});

describe('a job that is always released', () => {
  it('backs off, lets the others pass, and keeps its attempts for a worker that can run it', async () => {
    await using world = new FakeWorld();
    const queue = world.start().shared.queue('q', { ...QUIET, maxAttempts: 1, retryDelayMs: 0 });
    await fill(queue, ['new kind', ...upTo(20)]);
    let releases = 0;
    let done = 0;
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
