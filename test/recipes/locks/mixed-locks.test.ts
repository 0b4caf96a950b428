/** Tests that `lock`, `readLock` and `writeLock` with one name act as one read-write lock. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { randomBelow, SeededRandom } from '../../../src/base/random.ts';
import type { Hold } from '../../../src/recipes/hold.ts';
import { budget, TEST_SEED } from '../../budget.ts';
import { FakeWorld, settled } from '../fake-world.ts';

const KINDS = ['lock', 'readLock', 'writeLock'] as const;

interface Request {
  readonly kind: (typeof KINDS)[number];
  hold?: Hold;
}

/** The oracle: the first request holds the lock, and so do the readers that directly follow a reader. */
function countHolders(queue: readonly Request[]): number {
  const firstWriter = queue.findIndex(({ kind }) => kind !== 'readLock');
  return firstWriter === -1 ? queue.length : Math.max(1, firstWriter);
}

it('grants them in order of arrival, to one writer or to several readers', async () => {
  for (let round = 0; round < budget({ quick: 10, full: 200, long: 2_000 }); round++) {
    const random = new SeededRandom(TEST_SEED + round);
    await using world = new FakeWorld();
    const processes = [world.start(), world.start(), world.start()];
    const queue: Request[] = [];
    for (let step = 0; step < 30 || queue.length > 0; step++) {
      if (step < 30 && (queue.length === 0 || random.next() < 0.6)) {
        const request: Request = { kind: KINDS[randomBelow(random, 3)] ?? 'lock' };
        queue.push(request);
        void processes[randomBelow(random, 3)]?.shared[request.kind]('catalog').then((hold) => (request.hold = hold));
      } else await queue.splice(randomBelow(random, countHolders(queue)), 1)[0]?.hold?.release();
      await settled();
      const holders = countHolders(queue);
      assert.deepEqual(
        queue.map(({ hold }) => hold !== undefined),
        queue.map((_, at) => at < holders),
        `round ${round}: ${queue.map(({ kind }) => kind).join()}`,
      );
    }
  }
});

it('excludes calls that one process makes at once, and names the holder on a timeout', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  await (await shared.lock('warm')).release();
  const held: Hold[] = [];
  for (const kind of KINDS) void shared[kind]('catalog').then((hold) => held.push(hold));
  for (const count of [1, 2, 3]) {
    await settled();
    assert.equal(held.length, count);
    await held.at(-1)?.release();
  }
  await using _reader = await shared.readLock('catalog');
  await assert.rejects(world.start().shared.lock('catalog', { timeoutMs: 0 }), /lock catalog is held by /);
});
