/** Tests a counter that several processes add to in the same round trips. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type FakeProcess, FakeWorld, sleep } from './fake-world.ts';

const ROUND_TRIP_MS = 10;
const PROCESSES = 4;
const CALLERS = 4;
const ADDS = 50;

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);

interface Added {
  readonly step: number;
  readonly sum: number;
}

interface Load {
  readonly step: (count: number) => number;
  readonly beforeAdd?: (process: FakeProcess, count: number) => void;
}

/** Resolves with the calls in the order of their sums, and the number of round trips that they took. */
async function addConcurrently(t: TestContext, world: FakeWorld, load: Load): Promise<[Added[], number]> {
  const added: Added[] = [];
  let calls = 0;
  const loops = upTo(PROCESSES).flatMap(() => {
    const process = world.start(0, 600_000);
    const txn = process.connection.txn.bind(process.connection);
    const delayed = (...args: Parameters<typeof txn>) => sleep(ROUND_TRIP_MS).then(() => txn(...args));
    t.mock.method(process.connection, 'txn', delayed);
    return upTo(CALLERS).map(async () => {
      for (const count of upTo(ADDS)) {
        load.beforeAdd?.(process, count);
        const step = load.step(calls++);
        added.push({ step, sum: await process.shared.counter('n').add(step) });
      }
    });
  });
  let roundTrips = 0;
  for (; added.length < PROCESSES * CALLERS * ADDS && roundTrips < 5_000; roundTrips++) await world.pass(ROUND_TRIP_MS);
  assert.equal(added.length, PROCESSES * CALLERS * ADDS);
  await Promise.all(loops);
  return [added.sort((a, b) => a.sum - b.sum), roundTrips];
}

async function assertExact(world: FakeWorld, added: readonly Added[]): Promise<void> {
  for (const [at, { step, sum }] of added.entries()) assert.equal(sum - step, added[at - 1]?.sum ?? 0);
  assert.equal(await world.start().shared.counter('n').get(), added.at(-1)?.sum);
}

describe('processes that share a counter', () => {
  it('do not take turns under a steady load', async (t) => {
    await using world = new FakeWorld();
    const [added, roundTrips] = await addConcurrently(t, world, { step: () => 1 });
    await assertExact(world, added);
    assert.ok(roundTrips <= 1.5 * ADDS, `${roundTrips} round trips`);
    assert.ok(world.store.requests <= 1.3 * PROCESSES * ADDS, `${world.store.requests} requests`);
  });

  it('apply each increment once, although responses are lost and the history is compacted', async (t) => {
    await using world = new FakeWorld();
    const beforeAdd = ({ connection }: FakeProcess, count: number): void => {
      connection.answersLost = count % 3 === 0 ? 1 : 0;
      world.store.compact();
    };
    const [added] = await addConcurrently(t, world, { step: (count) => (count % 29 === 0 ? 2 : 1), beforeAdd });
    await assertExact(world, added);
  });

  it('take turns if the store allows too few operations for the guesses', async (t) => {
    await using world = new FakeWorld();
    const beforeAdd = ({ connection }: FakeProcess): void => void Object.assign(connection, { partsMax: 4 });
    const [added] = await addConcurrently(t, world, { step: () => 1, beforeAdd });
    await assertExact(world, added);
  });

  it('take turns if their steps cannot be guessed', async (t) => {
    await using world = new FakeWorld();
    const [added] = await addConcurrently(t, world, { step: (count) => 1 + (count ** 3 % 10_007) });
    await assertExact(world, added);
    assert.ok(world.store.requests <= 2 * PROCESSES * ADDS, `${world.store.requests} requests`);
  });
});
