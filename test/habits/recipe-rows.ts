/** The rows for the recipes. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import {
  type Coordination,
  coordination,
  type Hold,
  type Queue,
  type QueuePutOptions,
  ResultNotStoredError,
  type WaitOptions,
} from '../../src/recipes.ts';
import type { OrderedWrites, Row, Table } from './habits.ts';

interface Subject {
  readonly shared: Coordination;
  /** Opens another instance in the same namespace. */
  readonly connect: () => Coordination;
  readonly warnings: readonly string[];
  readonly restore: () => void;
}

async function first<T>(values: AsyncIterable<T>, isWanted: (value: T) => boolean = () => true): Promise<T> {
  for await (const value of values) if (isWanted(value)) return value;
  throw new Error('the iteration has ended');
}

/** Starts background work, and stops it once it has settled the promise. */
async function background(
  start: (resolve: (value?: unknown) => void, reject: (error: unknown) => void) => () => Promise<unknown>,
): Promise<unknown> {
  let stop: (() => Promise<unknown>) | undefined;
  try {
    return await new Promise((resolve, reject) => {
      stop = start(resolve, reject);
    });
  } finally {
    await stop?.();
  }
}

/** Returns a job that calls the callback, and reports that it has returned. JavaScript lets it return anything. */
function jobOf(callback: () => unknown, onReturn: () => void): () => void {
  return () => {
    const result = callback();
    onReturn();
    return result;
  };
}

/** A schedule with one immediate run, and a second one in a day. */
function runNow(): { nextRun(after: Date): Date } {
  let at: number | undefined;
  return {
    nextRun(after): Date {
      at ??= after.getTime() + 1;
      return new Date(after.getTime() < at ? at : Math.max(at + 86_400_000, after.getTime() + 1));
    },
  };
}

function holdRow(
  methods: string[],
  acquire: (shared: Coordination, name: string, options: WaitOptions, index: number) => Promise<Hold>,
): Row<Subject> {
  return {
    methods,
    use: async ({ shared }, name, options, index) => {
      const hold = await acquire(shared, name, options, index);
      assert.ok(hold.held() && !hold.signal.aborted);
      await hold.release();
    },
    order: ({ shared }, name) => {
      const holders: string[] = [];
      const write = async (value: string, index: number): Promise<void> => {
        const hold = await acquire(shared, name, {}, index);
        holders.push(value);
        await hold.release();
      };
      return { write, applied: () => holders };
    },
  };
}

/** Observes the values that are put to a key. */
async function observed(shared: Coordination, key: string, write: OrderedWrites['write']): Promise<OrderedWrites> {
  const changes = shared.observe(key);
  await changes.next();
  const values: string[] = [];
  const applied: OrderedWrites['applied'] = async ({ length }) => {
    await first(changes, (change) => change.kind === 'put' && values.push(change.entry.text) === length);
    return values;
  };
  return { write, applied };
}

/** The consumer lists the items afterward, or, if it is early, learns of them from its watch. */
async function consumed(queue: Queue, write: OrderedWrites['write'], isEarly = false): Promise<OrderedWrites> {
  const unfinished = isEarly ? await queue.put('').then(() => queue.take()) : undefined;
  const applied: OrderedWrites['applied'] = async (results) => {
    const items = await Promise.all(results.map(() => queue.take()));
    await Promise.all([...items, unfinished].map(async (item) => await item?.done()));
    return items.map(({ text }) => text);
  };
  return { write, applied };
}

function putRow(methods: string[], optionsOf: (index: number) => QueuePutOptions, isEarly = false): Row<Subject> {
  return {
    methods,
    use: async ({ shared }, name, options, index) => {
      assert.ok((await shared.queue(name).add('job', optionsOf(index))).added);
      const item = await shared.queue(name).take(options);
      assert.ok(item.held() && !item.signal.aborted);
      await item.done();
    },
    order: ({ shared }, name) => {
      const queue = shared.queue(name);
      return consumed(queue, (value, index) => queue.put(value, optionsOf(index)), isEarly);
    },
  };
}

const QUEUE_ROWS: readonly Row<Subject>[] = [
  putRow(
    ['Coordination.queue', 'Queue.put', 'Queue.add', 'Queue.take', 'QueueItem.held', 'QueueItem.done'],
    () => ({}),
  ),
  putRow(['Queue.put with an ID'], (index) => ({ id: `step-${index}` })),
  putRow(['Queue.put with an ID and a consumer'], (index) => ({ id: `step-${index}` }), true),
  putRow(['Queue.put with an ID and a delay'], (index) => ({ id: `step-${index}`, delayMs: 1 })),
  {
    methods: ['Queue.remove'],
    use: async ({ shared }, name, _, index) => {
      const queue = shared.queue(name);
      const id = `${index}`;
      const calls = [queue.add('a', { id }), queue.add('b', { id }), queue.remove(id), queue.remove(id)];
      assert.deepEqual(await Promise.all(calls), [{ id, added: true }, { id, added: false }, true, false]);
    },
    order: ({ shared }, name) => {
      const queue = shared.queue(name);
      const replace = (value: string, id: string): Promise<unknown> =>
        Promise.all([queue.put('old', { id }), queue.remove(id), queue.put(value, { id })]);
      return consumed(queue, (value, index) => replace(value, `${index}`));
    },
  },
  {
    methods: ['Queue.clear', 'Queue.counts'],
    use: async ({ shared }, name, _, index) => {
      const queue = shared.queue(name + index);
      await Promise.all([queue.put('a'), queue.clear(), queue.put('b'), queue.clear(), queue.put('c')]);
      assert.equal((await queue.counts()).waiting, 1);
      // An embedded node would report the job as stalled minutes later, during an unrelated case.
      await queue.clear();
    },
  },
  {
    methods: [
      'Queue.items',
      'QueueItem.release',
      'QueueItem.fail',
      'Queue.failed',
      'FailedItem.retry',
      'FailedItem.remove',
    ],
    use: async ({ shared }, name, options, index) => {
      const queue = shared.queue(name + index, { maxAttempts: 1, onError: () => undefined });
      await queue.put('job');
      await (await queue.take(options)).release();
      await (await queue.take(options)).fail({ status: 503 });
      const [failed] = await queue.failed();
      assert.equal(failed?.error, '{ status: 503 }');
      await Promise.all([failed.retry(), failed.remove()]);
      assert.equal((await first(queue.items(options))).text, 'job');
    },
  },
  {
    methods: ['Queue.work', 'QueueWorker.close'],
    use: (subject, name, _, index) => work(subject, name + index, () => undefined),
    call: (subject, name, callback, index) => work(subject, name + index, callback),
    preserves: ['thrown'],
  },
  {
    methods: ['Coordination.queue with onError'],
    use: (subject, name) => giveUp(subject, name, () => undefined),
    call: giveUp,
  },
];

async function work({ shared }: Subject, name: string, callback: () => unknown): Promise<void> {
  await shared.queue(name).put('job');
  await background((resolve, onError) => {
    const worker = shared.queue(name, { maxAttempts: 1, onError }).work(jobOf(callback, resolve));
    return () => worker.close();
  });
  assert.deepEqual(await shared.queue(name).counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
}

async function giveUp({ shared }: Subject, name: string, onError: () => unknown): Promise<void> {
  const queue = shared.queue(name, { maxAttempts: 1, onError });
  await queue.put('job');
  await (await queue.take()).fail();
}

function serve({ shared }: Subject, name: string, callback: () => unknown): Promise<unknown> {
  return background((resolve, onError) => {
    const singleton = shared.singleton(
      name,
      jobOf(callback, () => resolve(assert.ok(singleton.held()))),
      { onError },
    );
    return () => singleton.stop();
  });
}

const NOT_STORED = /has completed and does not run again, but its result could not be stored/;

const JOB_ROWS: readonly Row<Subject>[] = [
  {
    methods: ['Coordination.once'],
    use: async ({ shared }, name, options, index) =>
      assert.equal((await shared.once(name + (index >> 1), () => 'result', options)).result, 'result'),
    call: ({ shared }, name, callback, index) => shared.once(name + index, callback),
    preserves: ['thrown'],
    refusal: NOT_STORED,
  },
  {
    methods: ['Coordination.deleteSchedule'],
    use: ({ shared }, name, _options, index) => shared.deleteSchedule(name + index),
  },
  {
    methods: ['Coordination.once in two instances', 'Coordination.close'],
    use: async ({ connect }, name, options, index) => {
      await using other = connect();
      await other.once(name + index, () => undefined, options);
    },
    call: async ({ shared, connect }, name, callback, index) => {
      await using other = connect();
      const { result } = await other.once(name + index, callback).catch(async (error: unknown) => {
        if (error instanceof ResultNotStoredError) await assert.rejects(shared.once(name + index, callback), error);
        throw error;
      });
      assert.deepEqual(await shared.once(name + index, callback), { ranHere: false, result });
      return result;
    },
    preserves: ['returned', 'thrown'],
    refusal: NOT_STORED,
    isSame: (received, original) =>
      isDeepStrictEqual(received, original) || (original === undefined && received === ''),
  },
  {
    methods: ['Coordination.singleton', 'Singleton.held', 'Singleton.stop'],
    use: (subject, name) => serve(subject, name, () => undefined),
    call: serve,
    preserves: ['thrown'],
  },
  {
    methods: [
      'Coordination.schedule',
      'Schedule.close',
      'Schedule.stop',
      'Schedule.failed',
      'FailedRun.retry',
      'FailedRun.remove',
    ],
    use: ({ shared }, name, _, index) =>
      background((onError) => {
        const schedule = shared.schedule(name + index, runNow(), () => Promise.reject(new Error('no')), { onError });
        return async () => {
          await schedule.close();
          const [failed] = await schedule.failed();
          assert.equal(failed?.error, 'no');
          await Promise.all([failed.retry(), failed.remove()]);
          assert.equal((await schedule.failed()).length, 0);
        };
      }),
    call: ({ shared }, name, callback, index) =>
      background((resolve, onError) => {
        const schedule = shared.schedule(name + index, runNow(), jobOf(callback, resolve), { onError });
        return () => schedule.stop();
      }),
    preserves: ['thrown'],
  },
  {
    methods: ['Coordination.nodeCron', 'RunCoordinator.shouldRun', 'RunCoordinator.onComplete'],
    use: async ({ shared }, name, _, index) => {
      const coordinator = shared.nodeCron();
      const key = `${name}${index}:${new Date().toISOString()}`;
      assert.ok(await coordinator.shouldRun(key));
      await coordinator.onComplete(key);
    },
  },
];

const DATA_ROWS: readonly Row<Subject>[] = [
  {
    methods: ['Coordination.ephemeral', 'EphemeralKey.set', 'EphemeralKey.release'],
    use: async ({ shared }, name, options) => {
      const key = await shared.ephemeral(name, 'first', options);
      await key.set(new TextEncoder().encode('second'));
      await key.release();
    },
    order: async ({ shared }, name) => {
      const key = await shared.ephemeral(name, '');
      return await observed(shared, name, (value) => key.set(value));
    },
  },
  {
    methods: ['Coordination.transaction', 'Transaction.get', 'Transaction.put', 'Transaction.delete'],
    use: ({ shared }, name, options) =>
      shared.transaction(async (tx) => ((await tx.get(name)) ? tx.delete(name) : tx.put(name, '')), options),
    order: ({ shared }, name) => observed(shared, name, (value) => shared.transaction((tx) => tx.put(name, value))),
    call: ({ shared }, name, callback) =>
      shared.transaction(async (tx) => {
        tx.put(name, `${(await tx.get(name))?.version}`);
        return callback();
      }),
    preserves: ['returned', 'thrown'],
  },
  {
    methods: ['Coordination.counter', 'Counter.add', 'Counter.get'],
    use: async ({ shared }, name) =>
      assert.ok((await shared.counter(name).add()) <= (await shared.counter(name).get())),
    order: ({ shared }, name) => ({
      write: () => shared.counter(name).add(),
      applied: (sums) => sums.map((_, at) => `${sums.indexOf(at + 1)}`),
    }),
  },
  {
    methods: ['Coordination.announce', 'Coordination.track'],
    use: async ({ shared }, name, options, index) => {
      await using _ = await shared.announce(name, `${index}`, options);
      await first(shared.track(name, options), (instances) => instances.some(({ text }) => text === `${index}`));
    },
  },
  {
    methods: ['Coordination.observe'],
    use: async ({ shared }, name, options) => {
      for await (const { kind } of shared.observe(name, options)) {
        if (kind === 'put') return;
        await shared.transaction((tx) => tx.put(name, ''));
      }
    },
  },
  {
    methods: ['Coordination.sync', 'Mirror.get', 'Mirror.entries', 'Mirror.changes', 'Mirror.close'],
    use: async ({ shared }, name, options, index) => {
      const key = `${name}/${index}/`;
      const mirror = await shared.sync(key, options);
      await shared.transaction((tx) => tx.put(key, 'value'));
      await first(mirror.changes(options), ({ length }) => length > 0);
      assert.deepEqual([mirror.get(key)?.text, mirror.entries().length], ['value', 1]);
      mirror.close();
    },
  },
  {
    methods: ['Coordination.leaders'],
    use: async ({ shared }, name, options, index) => {
      const elected = first(shared.leaders(name + index, options), (leader) => leader !== undefined);
      await using _ = await shared.lead(name + index);
      await elected;
    },
  },
  {
    methods: ['Coordination.health'],
    use: ({ shared }, _, options) => first(shared.health(options), ({ state }) => state === 'healthy'),
  },
];

export const RECIPES: Table<Subject> = {
  title: 'recipes',
  api: 'src/recipes',
  implementedByUsers: ['CronTimes', 'NodeWithClients'],
  stores: ['embedded', 'remote', 'etcd'],
  open(store): Subject {
    const source = store.kind === 'embedded' ? store.node : store.client;
    const connect = (): Coordination => coordination(source, { namespace: 'habits' });
    // Jest's copy of `process` does not emit `warning` events.
    const warnings = [] as string[];
    const emitWarning = process.emitWarning;
    process.emitWarning = (warning): void => void warnings.push(String(warning));
    return { shared: connect(), connect, warnings, restore: () => void Object.assign(process, { emitWarning }) };
  },
  async close({ shared, warnings, restore }): Promise<void> {
    await shared.close().finally(restore);
    // Some cases make jobs fail, which an embedded node reports if the table runs for long enough.
    assert.deepEqual(
      warnings.filter((text) => !/^onError of|new dead letters|latest run has failed/.test(text)),
      [],
    );
  },
  rows: [
    holdRow(['Coordination.lock', 'Hold.held', 'Hold.release', 'Term.held'], (shared, name, options) =>
      shared.lock(name, options),
    ),
    holdRow(['Coordination.semaphore'], (shared, name, options) => shared.semaphore(name, 1, options)),
    holdRow(['Coordination.readLock', 'Coordination.writeLock'], (shared, name, options, index) =>
      index % 2 === 0 ? shared.readLock(name, options) : shared.writeLock(name, options),
    ),
    holdRow(['Coordination.lead'], (shared, name, options, index) =>
      shared.lead(name, { ...options, value: index === 0 ? 'x'.repeat(100_000) : '' }),
    ),
    {
      methods: ['Coordination.barrier'],
      use: ({ shared }, name, options, index) =>
        Promise.all([0, 1].map(() => shared.barrier(name + index, 2, options))),
    },
    ...JOB_ROWS,
    ...QUEUE_ROWS,
    ...DATA_ROWS,
  ],
};
