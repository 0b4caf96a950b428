/** Tests that writes to one key keep up and stay in order on a distant store, in simulated time. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type Coordination, StoreRefusedError } from '../../src/recipes.ts';
import { reading } from '../../src/recipes/store/store.ts';
import { budget, TEST_SEED } from '../budget.ts';
import { type FakeProcess, FakeWorld, sleep } from './fake-world.ts';

/** What happens to a write. A number is an additional delay, which lets later writes overtake it. */
type Fate = number | 'response lost';
type Writer = (value: string) => Promise<unknown>;

const values = (length: number): string[] => Array.from({ length }, (_, at) => `order-${at}`);

function distant(world: FakeWorld, roundTripMs: number, fates: Fate[] = []): FakeProcess {
  const started = world.start();
  const { connection } = started;
  const txn = connection.txn.bind(connection);
  let previous: Promise<unknown> = Promise.resolve();
  connection.txn = async (transaction, limitMs) => {
    const fate = fates.shift() ?? 0;
    // Mock timers that are due at the same time do not fire in a defined order.
    previous = Promise.all([previous, sleep(roundTripMs / 2)]);
    await previous;
    if (fate === 'response lost') connection.answersLost += 1;
    else if (fate > 0) await sleep(fate);
    try {
      return await txn(transaction, limitMs);
    } finally {
      await sleep(roundTripMs / 2);
    }
  };
  return started;
}

/** Returns a list that receives every value that is written under the prefix. */
function watch({ store }: FakeWorld, prefix: string): string[] {
  const seen: string[] = [];
  store.connect().watch({ ...reading({ prefix }), startRevision: store.revision + 1, prevKv: false }, (outcome) => {
    if (outcome.kind === 'events') seen.push(...outcome.events.map(({ kv }) => Buffer.from(kv.value).toString()));
  });
  return seen;
}

async function finish<T>(world: FakeWorld, work: Promise<T>, stepMs = 5): Promise<T> {
  const limit = Date.now() + 10_000 * stepMs;
  const ended = Promise.allSettled([work]);
  while ((await Promise.race([ended, Promise.resolve()])) === undefined) {
    assert.ok(Date.now() < limit, 'the calls hang');
    await world.pass(stepMs);
  }
  return await work;
}

const putLatest = (shared: Coordination, value: string): Promise<void> =>
  shared.transaction((tx) => {
    tx.put(`orders/${value}`, '{}');
    tx.put('latest', value);
  });

const WRITERS: Readonly<Record<string, [prefix: string, open: (shared: Coordination) => Promise<Writer>]>> = {
  transactions: ['test/latest', async (shared) => (value) => putLatest(shared, value)],
  'values of an ephemeral key': [
    'test/progress',
    async (shared) => {
      const key = await shared.ephemeral('progress', '');
      return (value) => key.set(value);
    },
  ],
  'items of a queue': ['test/.queue/mail/items/', async (shared) => (value) => shared.queue('mail').put(value)],
};

for (const [name, [prefix, open]] of Object.entries(WRITERS))
  describe(name, () => {
    it('take about one round trip each at a steady rate, also after one was overtaken', async () => {
      await using world = new FakeWorld();
      const write = await finish(world, open(distant(world, 200, [0, 0, 150]).shared));
      const seen = watch(world, prefix);
      const calls = values(300).map(async (value, at) => {
        await sleep(10 * at);
        const startedAt = Date.now();
        await write(value);
        return Date.now() - startedAt;
      });
      const latencies = (await finish(world, Promise.all(calls))).slice(-100);
      assert.ok(Math.max(...latencies) <= 320, latencies.join());
      assert.deepEqual(seen, values(300));
    });

    it('reach a watcher once each and in order, when requests overtake each other or responses are lost', async () => {
      const fates = fc.array(fc.constantFrom<Fate>(0, 0, 0, 5, 40, 'response lost'), { minLength: 50 });
      const property = fc.property(fates, async (faults) => {
        await using world = new FakeWorld();
        const write = await finish(world, open(distant(world, 10, [...faults]).shared));
        const seen = watch(world, prefix);
        await finish(world, Promise.all(values(300).map(write)));
        assert.deepEqual(seen, values(300));
      });
      await fc.assert(property, { seed: TEST_SEED, numRuns: budget({ quick: 2, full: 40, long: 400 }) });
    });

    it('need far fewer round trips than calls if the store shuffles the requests that arrive together', async () => {
      await using world = new FakeWorld();
      const fates = await fc.sample(fc.constantFrom(0, 5, 10), { seed: TEST_SEED, numRuns: 2_000 });
      const write = await finish(world, open(distant(world, 200, fates).shared));
      const seen = watch(world, prefix);
      const startedAt = Date.now();
      await finish(world, Promise.all(values(200).map(write)));
      assert.deepEqual(seen, values(200));
      assert.ok(Date.now() - startedAt < 25 * 200, `${Date.now() - startedAt} ms`);
    });

    it('continue in order behind one that the store refuses', async () => {
      await using world = new FakeWorld();
      const { shared, connection } = distant(world, 10);
      const write = await finish(world, open(shared));
      const seen = watch(world, prefix);
      connection.valueBytesMax = 100;
      const calls = values(150).map((value, at) =>
        at === 7 ? assert.rejects(write(value.repeat(100)), /too large/) : write(value),
      );
      await finish(world, Promise.all(calls));
      assert.deepEqual(seen, values(150).toSpliced(7, 1));
    });
  });

describe('pipelined transactions', () => {
  it('are not sent again because an earlier one has a conflict', async () => {
    await using world = new FakeWorld();
    const { shared } = distant(world, 100);
    const calls = values(40).map((value, at) =>
      shared.transaction(async (tx) => {
        const account = `accounts/${at >> 1}`;
        tx.put(account, `${Number((await tx.get(account))?.text ?? 0) + 1}`);
        tx.put('latest', value);
      }),
    );
    const balances = watch(world, 'test/accounts/');
    const startedAt = Date.now();
    await finish(world, Promise.all(calls));
    assert.equal(balances.join(''), '1'.repeat(20) + '2'.repeat(20));
    assert.ok(Date.now() - startedAt <= 300);
  });

  it('can have as many keys as a single one', async () => {
    await using world = new FakeWorld();
    const { shared } = distant(world, 10);
    const seen = watch(world, 'test/latest');
    const calls = values(3).map((value) =>
      shared.transaction(async (tx) => {
        await Promise.all(values(127).map((key) => tx.get(key)));
        tx.put('latest', value);
      }),
    );
    await finish(world, Promise.all(calls));
    assert.deepEqual(seen, values(3));
  });

  it('succeed once each if the store applies some but reports that it is full, as etcd can', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = distant(world, 10);
    const txn = connection.txn.bind(connection);
    connection.txn = async (transaction) => {
      const answer = await txn(transaction);
      if (answer.revision % 3 === 0) throw new StoreRefusedError('etcdserver: mvcc: database space exceeded');
      return answer;
    };
    const seen = watch(world, 'test/latest');
    await finish(world, Promise.all(values(100).map((value) => putLatest(shared, value))));
    assert.deepEqual(seen, values(100));
  });

  it('keep their order when the lease is revoked', async () => {
    await using world = new FakeWorld();
    const { shared } = distant(world, 10);
    const seen = watch(world, 'test/latest');
    const calls = Promise.all(values(200).map((value) => putLatest(shared, value)));
    await world.pass(10, 5);
    for (const lease of world.store.leases.keys()) world.store.endLease(lease);
    await finish(world, calls);
    assert.deepEqual(seen, values(200));
  });

  it('are sent once each while writes to other keys compete for the connection', async () => {
    await using world = new FakeWorld();
    const { shared } = distant(world, 10);
    const calls = values(600).map((value, at) => shared.transaction((tx) => tx.put(`carts/${at % 200}`, value)));
    await finish(world, Promise.all(calls));
    assert.equal(world.store.requests, 601);
  });

  it('are accepted in a burst, but rejected while the backlog of their key is long and old', async (t) => {
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    await using world = new FakeWorld();
    const { shared } = distant(world, 6_000);
    const errors: unknown[] = [];
    const put = (value: string): void => void putLatest(shared, value).catch((error: unknown) => errors.push(error));
    for (const value of values(10_200)) put(value);
    await world.pass(13_000, 1_000);
    await assert.rejects(putLatest(shared, 'late'), { code: 'FUNK_BUSY', message: /"test\/latest"/ });
    await finish(
      world,
      shared.transaction((tx) => tx.put('other', '')),
      1_000,
    );
    await world.pass(13_000, 1_000);
    put('later');
    await world.pass(1_000, 1_000);
    assert.deepEqual(errors, []);
    assert.match(String(warned.mock.calls.at(-1)?.arguments[0]), /writes to the key "test\/latest" are waiting/);
  });
});

it('ends a burst of values for an ephemeral key with the last one, after a bounded number of writes', async (t) => {
  const warned = t.mock.method(process, 'emitWarning', () => undefined);
  await using world = new FakeWorld();
  const { shared } = world.start();
  const key = await shared.ephemeral('progress', '');
  await Promise.all(Array.from({ length: 20_000 }, (_, at) => key.set(`${at}`)));
  const entry = await shared.transaction((tx) => tx.get('progress'));
  assert.deepEqual([entry?.text, entry?.version], ['19999', 10_002]);
  assert.match(String(warned.mock.calls.at(-1)?.arguments[0]), /progress is set faster than the store/);
});
