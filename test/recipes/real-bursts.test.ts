/** Calls each recipe thousands of times at once on a real store. All calls must succeed, under the same lease. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { FunkNode } from '../../src/index.ts';
import { type Coordination, coordination, type Hold, type StoreSource } from '../../src/recipes.ts';
import { budget, IS_SOAK } from '../budget.ts';
import { Scratch } from '../e2e/support/node-process.ts';
import { EtcdMembers } from '../peers/etcd-members.ts';
import { skipWithout } from '../peers/peer.ts';

const CALLS = budget({ quick: 300, full: 2_000, long: 10_000 });
const TIMEOUT_MS = 600_000;
/** On a busy machine, the embedded node adapts its timing. That does not concern the recipes' lease. */
const SLOWER_TIMING = /slows the cluster's timing down/;

type Burst = (shared: Coordination, at: number, signal: AbortSignal) => Promise<unknown>;

const release = async (acquiring: Promise<Pick<Hold, 'release'>>): Promise<void> => (await acquiring).release();

async function first(values: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of values) return;
}

/** Starts background work, and stops it once it has called back. */
async function untilCalled(start: (callback: () => void) => AsyncDisposable): Promise<void> {
  let work: AsyncDisposable | undefined;
  await new Promise<void>((resolve) => {
    work = start(() => resolve());
  });
  await work?.[Symbol.asyncDispose]();
}

const BURSTS: Readonly<Record<string, Burst>> = {
  'different locks': (shared, at, signal) => release(shared.lock(`${at}`, { signal })),
  'locks without waiting': (shared, at) => release(shared.lock(`${at}`, { timeoutMs: 0 })),
  'one lock': (shared, _, signal) => release(shared.lock('a', { signal })),
  'one semaphore': (shared) => release(shared.semaphore('a', 50)),
  'one read-write lock': (shared, at) => release(at % 1_000 === 0 ? shared.writeLock('a') : shared.readLock('a')),
  elections: (shared, at) => Promise.all([release(shared.lead(`${at}`)), first(shared.leaders(`${at}`))]),
  'one barrier': (shared) => shared.barrier('a', CALLS),
  counters: (shared, at) =>
    Promise.all([shared.counter(`${at}`).add(), shared.counter('a').add(), shared.counter('a').get()]),
  'different jobs that run once': (shared, at) => shared.once(`${at}`, () => 'done'),
  'one job that runs once': (shared) => shared.once('a', () => 'done'),
  'different transactions': (shared, at) =>
    shared.transaction(async (tx) => tx.put(`${at}`, `${await tx.get(`${at}`)}`)),
  'conflicting transactions': (shared) =>
    shared.transaction(async (tx) => tx.put('a', `${(await tx.get('a'))?.version}`)),
  'ephemeral keys': async (shared, at) => {
    await using key = await shared.ephemeral(`${at}`, 'first');
    await key.set('second');
  },
  services: async (shared, at, signal) => {
    await using _ = await shared.announce(`${at}`, 'address');
    await first(shared.track(`${at}`, { signal }));
  },
  mirrors: async (shared, at, signal) => {
    using mirror = await shared.sync(`${at}/`, { signal });
    await shared.transaction((tx) => tx.put(`${at}/key`, ''));
    for await (const entries of mirror.changes({ signal })) if (entries.length > 0) return;
  },
  'health checks': (shared, _, signal) => first(shared.health({ signal })),
  singletons: (shared, at) => untilCalled((callback) => shared.singleton(`${at}`, callback)),
  schedules: async (shared, at) => {
    await untilCalled((callback) => shared.schedule(`${at}`, '* * * * * *', callback));
    // The node would report an abandoned schedule as overdue a minute later, during another test.
    await shared.deleteSchedule(`${at}`);
  },
  'one queue': async (shared) => {
    await shared.queue('a').put('job');
    await (await shared.queue('a').take()).done();
    await shared.queue('a').counts();
  },
  'workers of different queues': async (shared, at) => {
    const queue = shared.queue(`${at}`);
    await Promise.all([queue.put('job'), untilCalled((callback) => queue.work(callback))]);
  },
};

function testBursts(source: () => StoreSource): void {
  for (const [name, call] of Object.entries(BURSTS))
    it(name, { timeout: TIMEOUT_MS }, async (t) => {
      const warned = t.mock.method(process, 'emitWarning', () => undefined);
      await using shared = coordination(source(), { namespace: name });
      const lock = await shared.lock('held');
      const { signal } = new AbortController();
      await Promise.all(Array.from({ length: CALLS }, (_, at) => call(shared, at, signal)));
      assert.ok(lock.held(), lock.signal.reason);
      assert.deepEqual(
        warned.mock.calls.map((one) => String(one.arguments[0])).filter((text) => !SLOWER_TIMING.test(text)),
        [],
      );
    });
}

describe(`${CALLS} concurrent calls on an embedded node`, () => {
  const node = new FunkNode({
    clusterName: `bursts-${process.pid}`,
    interface: '127.0.0.1',
    inMemory: true,
    bootstrap: true,
  });
  before(() => node.start().then(() => node.ready()));
  after(() => node.stop());
  testBursts(() => node);
});

describe(`${CALLS} concurrent calls on etcd`, { skip: IS_SOAK ? skipWithout('etcd') : 'only in the soak' }, () => {
  let scratch: Scratch;
  let etcd: EtcdMembers;
  before(async () => {
    scratch = new Scratch();
    etcd = await EtcdMembers.start(scratch.directory, 1);
  });
  after(async () => {
    await etcd[Symbol.asyncDispose]();
    await scratch[Symbol.asyncDispose]();
  });
  testBursts(() => etcd.urls);
});
