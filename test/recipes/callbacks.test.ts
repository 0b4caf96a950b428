/** Tests the habits that need a shutdown, a lost lease or a failing store. `test/habits/` has the others. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, it, type TestContext } from 'node:test';
import type { QueueItem } from '../../src/recipes.ts';
import { FakeWorld, sleep, TTL_MS } from './fake-world.ts';

function recordWarnings(t: TestContext): () => string[] {
  const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
  return () => mock.calls.map((call) => String(call.arguments[0]));
}

describe('a job that returns during close()', () => {
  async function countRequeued(world: FakeWorld, use: (item: QueueItem) => unknown): Promise<number> {
    const { shared } = world.start();
    await Promise.all([shared.queue('q').put('a'), shared.queue('q').put('b')]);
    shared.queue('q').work((item) => Promise.all([use(item), sleep(1_000)]), { concurrency: 2 });
    await world.pass(100);
    await Promise.all([shared.close(), world.pass(2_000)]);
    return (await world.start().shared.queue('q').counts()).waiting;
  }

  it('is done if it cannot have noticed the abort', async (t) => {
    await using world = new FakeWorld();
    const warnings = recordWarnings(t);
    assert.deepEqual([await countRequeued(world, ({ text }) => text), warnings()], [0, []]);
  });

  const checks: Readonly<Record<string, (item: QueueItem) => unknown>> = {
    'read its signal': ({ signal }) => signal,
    'called held()': (item) => item.held(),
  };
  for (const [name, check] of Object.entries(checks))
    it(`runs again, with one warning, if it has ${name}`, async (t) => {
      await using world = new FakeWorld();
      const warnings = recordWarnings(t);
      assert.equal(await countRequeued(world, check), 2);
      assert.match(warnings().join('\n'), /^item .* will run again.*item\.done\(\).*$/);
    });
});

it('reports a lost lease in the async context of each caller', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  const storage = new AsyncLocalStorage<string>();
  const seen = new Set<string>();
  await storage.run('first', () => shared.queue('q').put('job'));
  // The worker notices the outage when this item is due.
  await shared.queue('q').put('later', { delayMs: 5_000 });
  const callers: Readonly<Record<string, (note: () => void) => unknown>> = {
    lock: async (note) => (await shared.lock('a')).signal.addEventListener('abort', note),
    item: async (note) => (await shared.queue('q').take()).signal.addEventListener('abort', note),
    worker: (onError) => shared.queue('q', { onError }).work(() => undefined),
    ephemeral: (note) => shared.ephemeral('a', '', { onLost: note, onRestored: note }),
    singleton: (onError) => shared.singleton('a', untilAborted(onError), { onError }),
    schedule: (onError) => shared.schedule('a', '* * * * * *', untilAborted(onError), { onError }),
  };
  for (const [name, call] of Object.entries(callers))
    await storage.run(name, call, () => void seen.add(`${name} in ${storage.getStore()}`));
  await world.pass(2_000);
  connection.isCut = true;
  await world.pass(3 * TTL_MS, 500);
  connection.mend();
  await world.pass(TTL_MS, 500);
  assert.deepEqual(seen, new Set(Object.keys(callers).map((name) => `${name} in ${name}`)));
});

function untilAborted(listener: () => void): (term: { readonly signal: AbortSignal }) => Promise<void> {
  return ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve(listener())));
}

it('keeps the order of queue items despite lost responses, a refused item and an expired lease', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  const queue = shared.queue('q');
  const ids = Array.from({ length: 300 }, (_, at) => `${(at * 7) % 300}`);
  connection.answersLost = 2;
  const puts = ids.slice(0, 200).map((id) => queue.put('', { id }));
  puts.push(assert.rejects(queue.put('x'.repeat(2_000_000)), { code: 'FUNK_STORE_REFUSED' }));
  await puts[0];
  world.block(2 * TTL_MS);
  await Promise.all([...puts, ...ids.slice(200).map((id) => queue.put('', { id }))]);
  const taken: string[] = [];
  world
    .start()
    .shared.queue('q')
    .work(({ id }) => taken.push(id));
  await world.pass(1_000);
  assert.deepEqual(taken, ids);
});

it('fails the calls that wait for each other together during an outage', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  connection.isCut = true;
  let failures = 0;
  for (let at = 0; at < 300; at++)
    for (const call of [shared.lock('a'), shared.queue('q').put(''), shared.transaction((tx) => tx.put('a', ''))])
      call.catch(() => failures++);
  await world.pass(TTL_MS + 1_000);
  assert.equal(failures, 900);
});

it('warns once when a consumer downloads many large items that others take', async (t) => {
  await using world = new FakeWorld();
  const warnings = recordWarnings(t);
  const busy = world.start().shared.queue('q');
  const other = world.start().shared.queue('q');
  await busy.put('');
  await busy.take();
  for (let at = 0; at < 80; at++) {
    await other.put(new Uint8Array(900_000));
    await (await other.take()).done();
  }
  assert.match(warnings().join('\n'), /^this process has downloaded 64 MiB.*$/);
});

it('does not fail a waiter because a single attempt before it has given up', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  await (await shared.lock('a')).release();
  connection.isCut = true;
  const calls = [{}, { timeoutMs: 0 }, {}].map(async (options) => (await shared.lock('a', options)).release());
  const outcomes = Promise.allSettled(calls);
  await world.pass(3_000);
  connection.mend();
  await world.pass(1_000);
  assert.equal((await outcomes).map(({ status }) => status).join(), 'fulfilled,rejected,fulfilled');
});

it('aborts the work that earlier runs of a service or a schedule have left behind', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  let started = 0;
  let stopped = 0;
  const run = ({ signal }: { readonly signal: AbortSignal }): void => {
    started += 1;
    signal.addEventListener('abort', () => stopped++);
  };
  const running = [shared.singleton('a', run), shared.schedule('a', '* * * * * *', run)];
  await world.pass(3_500);
  await Promise.all(running.map((one) => one.stop()));
  assert.deepEqual([started > 4, stopped], [true, started]);
});

it('runs each worker of one queue in its own async context', async () => {
  await using world = new FakeWorld();
  const queue = world.start().shared.queue('q');
  const storage = new AsyncLocalStorage<string>();
  const seen = new Set<string>();
  for (const name of 'abc')
    storage.run(name, () => queue.work(() => sleep(50).then(() => seen.add(name + storage.getStore()))));
  await storage.run('producer', () => Promise.all(Array.from({ length: 12 }, () => queue.put(''))));
  await world.pass(2_000);
  assert.deepEqual(seen, new Set(['aa', 'bb', 'cc']));
});

it('lets unrelated calls overtake a burst of ordered ones', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  const writes = [
    (name: string) => shared.transaction((tx) => tx.put(name, '')),
    (name: string) => shared.queue(name).put(new Uint8Array(200_000)),
    async (name: string) => (await shared.lock(name)).release(),
  ];
  for (const write of writes) {
    const finished: string[] = [];
    await Promise.all([...'aaaaaaaaaaaab'].map((name) => write(name).then(() => finished.push(name))));
    assert.ok(finished.indexOf('b') < 4, finished.join());
  }
});
