/** Tests that calls end on time when the store is unreachable, and that background work reports why it is stuck. */
import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { describe, it } from 'node:test';
import type { Coordination, WaitOptions } from '../../../src/recipes.ts';
import { FakeWorld, settled } from '../fake-world.ts';

type Call = (shared: Coordination, options: WaitOptions) => Promise<unknown>;

const WAITS: Readonly<Record<string, Call>> = {
  lock: (shared, options) => shared.lock('a', options),
  semaphore: (shared, options) => shared.semaphore('a', 1, options),
  readLock: (shared, options) => shared.readLock('a', options),
  writeLock: (shared, options) => shared.writeLock('a', options),
  lead: (shared, options) => shared.lead('a', options),
  once: (shared, options) => shared.once('a', () => new Promise(() => undefined), options),
  ephemeral: (shared, options) => shared.ephemeral('a', 'value', options),
  announce: (shared, options) => shared.announce('a', 'value', options),
  barrier: (shared, options) => shared.barrier('a', 3, options),
};
const ABORTABLE: Readonly<Record<string, Call>> = {
  ...WAITS,
  sync: (shared, options) => shared.sync('a', options),
  observe: (shared, options) => shared.observe('a', options).next(),
  track: (shared, options) => shared.track('a', options).next(),
  leaders: (shared, options) => shared.leaders('a', options).next(),
  health: (shared, options) => shared.health(options).next(),
  transaction: (shared, options) => shared.transaction(async (tx) => tx.put('a', `${await tx.get('a')}`), options),
};

/** Returns a function that reports how the call has ended so far. */
function observe(call: Promise<unknown>): () => unknown {
  let outcome: unknown = 'pending';
  call.then(
    () => {
      outcome = 'resolved';
    },
    (error: { readonly code?: string }) => {
      outcome = error.code ?? error;
    },
  );
  return () => outcome;
}

function recipeKeys({ store }: FakeWorld): string[] {
  return [...store.keys.keys()].filter((key) => !key.startsWith('test/.writes/'));
}

describe('during an outage', () => {
  it('the shortest lease outlasts an election, whenever that begins', async () => {
    for (let phaseMs = 0; phaseMs < 700; phaseMs += 50) {
      await using world = new FakeWorld();
      const { shared, connection } = world.start(0, 2_000);
      const { signal } = await shared.lock('a');
      await world.pass(phaseMs);
      connection.isCut = true;
      await world.pass(1_400);
      connection.isCut = false;
      await world.pass(2_000);
      assert.equal(signal.aborted, false, `after ${phaseMs} ms`);
    }
  });

  for (const hasLease of [false, true]) {
    const start = async (world: FakeWorld) => {
      const started = world.start();
      if (hasLease) await (await started.shared.lock('earlier')).release();
      started.connection.isCut = true;
      return started;
    };
    const state = hasLease ? 'with a lease' : 'without a lease';

    for (const [timeoutMs, endsByMs, code] of [
      [500, 900, 'FUNK_TIMED_OUT'],
      [0, 2_000, 'FUNK_UNREACHABLE'],
    ] as const)
      it(`calls ${state} and timeoutMs: ${timeoutMs} end within ${endsByMs} ms, and leave no key`, async () => {
        for (const [name, call] of Object.entries(WAITS)) {
          await using world = new FakeWorld();
          const { shared, connection } = await start(world);
          const outcome = observe(call(shared, { timeoutMs }));
          await world.pass(endsByMs);
          assert.equal(outcome(), code, name);
          connection.mend();
          await world.pass(500);
          assert.deepEqual(recipeKeys(world), [], name);
        }
      });

    it(`calls ${state} end as soon as they are aborted, and leave no key`, async () => {
      for (const [name, call] of Object.entries(ABORTABLE)) {
        await using world = new FakeWorld();
        const { shared, connection } = await start(world);
        const controller = new AbortController();
        const outcome = observe(call(shared, { signal: controller.signal }));
        await world.pass(200);
        controller.abort('stop');
        await settled();
        assert.equal(outcome(), 'stop', name);
        connection.mend();
        await world.pass(500);
        assert.deepEqual(recipeKeys(world), [], name);
      }
    });
  }

  it('calls that were already waiting end on time, and their keys are removed afterward', async () => {
    for (const [name, call] of Object.entries(WAITS).filter(([one]) => one !== 'announce')) {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      observe((name === 'readLock' ? (WAITS['writeLock'] as Call) : call)(world.start().shared, {}));
      await settled();
      const before = recipeKeys(world);
      const controller = new AbortController();
      const timed = observe(call(shared, { timeoutMs: 500 }));
      // A third participant would open the barrier.
      const aborted = name === 'barrier' ? () => 'stop' : observe(call(shared, { signal: controller.signal }));
      await settled();
      connection.isCut = true;
      controller.abort('stop');
      await world.pass(400);
      assert.equal(aborted(), 'stop', name);
      await world.pass(500);
      assert.equal(timed(), 'FUNK_TIMED_OUT', name);
      connection.mend();
      await world.pass(500);
      assert.deepEqual(recipeKeys(world), before, name);
    }
  });

  it('a transaction that is aborted during its commit does not claim that it has changed nothing', async () => {
    for (const [isCut, expected] of [
      [true, 'FUNK_OUTCOME_UNKNOWN'],
      [false, 'resolved'],
    ] as const) {
      await using world = new FakeWorld();
      const { shared, connection } = world.start();
      await shared.counter('earlier').add(1);
      connection.isCut = isCut;
      const controller = new AbortController();
      const txn = connection.txn.bind(connection);
      connection.txn = (...args) => {
        controller.abort('stop');
        return txn(...args);
      };
      const outcome = observe(shared.transaction((tx) => tx.put('paid', 'yes'), { signal: controller.signal }));
      await world.pass(500);
      assert.equal(outcome(), expected);
      connection.mend();
    }
  });

  it('closing does not wait for the lease that a timed-out call has requested', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.isCut = true;
    const outcome = observe(shared.lock('a', { timeoutMs: 100 }).catch(() => shared.close()));
    await world.pass(1_000);
    assert.equal(outcome(), 'resolved');
  });

  it('a schedule and a singleton report the cause once a minute, and then recover', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    connection.isCut = true;
    const reports: string[] = [];
    const ran = new Set<string>();
    const optionsFor = (name: string) => ({ onError: (error: unknown) => reports.push(`${name}: ${error}`) });
    shared.schedule('a', '* * * * *', () => void ran.add('schedule'), optionsFor('schedule'));
    shared.singleton('a', () => void ran.add('singleton'), optionsFor('singleton'));
    await world.pass(60_000, 1_000);
    assert.equal(reports.length, 2);
    assert.match(reports.toSorted().join('\n'), /^schedule: .*cut off by the test\nsingleton: .*cut off by the test$/);
    await world.pass(40_000, 1_000);
    assert.equal(reports.length, 4);
    connection.mend();
    await world.pass(25_000, 1_000);
    assert.deepEqual([...ran].sort(), ['schedule', 'singleton']);
  });

  it('iterators share one warning', async (t) => {
    await using world = new FakeWorld();
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    const { shared, connection } = world.start();
    connection.isCut = true;
    for (let at = 0; at < 20; at++) observe(shared.track(`${at}`).next());
    await world.pass(60_000, 1_000);
    assert.deepEqual(
      warned.mock.calls.map((call) => call.arguments[0]),
      ['watching test/.service/0/: no response: cut off by the test'],
    );
  });
});

describe('a store that refuses writes', () => {
  it('is reported by a release, which keeps retrying', async (t) => {
    await using world = new FakeWorld();
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    const { shared, connection } = world.start();
    const lock = await shared.lock('a');
    connection.refusal = 'permission denied';
    const outcome = observe(lock.release());
    await world.pass(2_000);
    connection.refusal = undefined;
    await world.pass(500);
    const warnings = warned.mock.calls.map((call) => call.arguments[0]);
    assert.deepEqual([outcome(), ...warnings], ['resolved', 'releasing a key: permission denied']);
  });

  it('is reported by an ephemeral key that cannot be restored', async (t) => {
    await using world = new FakeWorld();
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    const { shared, connection } = world.start();
    await shared.ephemeral('a', 'value');
    connection.refusal = 'database space exceeded';
    world.store.keys.delete('test/a');
    await world.pass(10_000, 500);
    const warnings = warned.mock.calls.map((call) => call.arguments[0]);
    assert.deepEqual(warnings, ['restoring the key test/a: database space exceeded']);
  });
});

it('an aborted call removes its key before it rejects, because the process may exit next', async () => {
  await using world = new FakeWorld();
  await world.start().shared.lock('a');
  const before = recipeKeys(world);
  const controller = new AbortController();
  const keysAtRejection = world
    .start()
    .shared.lock('a', { signal: controller.signal })
    .catch(() => recipeKeys(world));
  await settled();
  controller.abort();
  assert.deepEqual(await keysAtRejection, before);
});

it('many calls that wait on one signal add one listener to it, and remove it', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  const { signal } = new AbortController();
  const calls = Array.from({ length: 50 }, async () => (await shared.lock('a', { signal })).release());
  assert.equal(getEventListeners(signal, 'abort').length, 1);
  await Promise.all(calls);
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});
