/** Tests the requests that drain a queue when the consumers' watches lag behind their writes, as on a follower. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Queue, QueueItem } from '../../../src/recipes.ts';
import type { StoreWatchOutcome } from '../../../src/recipes/store/store.ts';
import type { FakeClient } from '../fake-store.ts';
import { FakeWorld, sleep } from '../fake-world.ts';

const WRITE_MS = 2;
const LAG_MS = 10;

interface Link {
  readonly queue: Queue;
  readonly connection: FakeClient;
  writes: number;
  conflicts: number;
  /** Whether the watches that have been started so far get no more events. */
  isFrozen: boolean;
}

type Job = (item: QueueItem) => unknown;

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b);
const sum = (links: readonly Link[], field: 'writes' | 'conflicts'): number =>
  links.reduce((total, link) => total + link[field], 0);

async function fill(world: FakeWorld, length: number): Promise<Queue> {
  const queue = world.start().shared.queue('q');
  await Promise.all(upTo(length).map((at) => queue.put(`${at}`)));
  return queue;
}

function connect(world: FakeWorld): Link {
  const { shared, connection } = world.start();
  const link = { queue: shared.queue('q'), connection, writes: 0, conflicts: 0, isFrozen: false };
  const txn = connection.txn.bind(connection);
  const watch = connection.watch.bind(connection);
  connection.txn = async (...request) => {
    const [response] = await Promise.all([txn(...request), sleep(WRITE_MS)]);
    link.writes += 1;
    link.conflicts += Number(!response.succeeded);
    return response;
  };
  connection.watch = (request, listener) => {
    const held: StoreWatchOutcome[] = [];
    const flush = (): void => {
      for (const outcome of link.isFrozen ? [] : held.splice(0)) listener(outcome);
    };
    link.isFrozen = false;
    return watch(request, (outcome) => {
      if (held.push(outcome) === 1) setTimeout(flush, LAG_MS);
    });
  };
  return link;
}

function work(queue: Queue, concurrency: number, job: Job): void {
  queue.work(job, { concurrency });
}

function take(queue: Queue, concurrency: number, job: Job): void {
  const loop = async (): Promise<void> => {
    for (;;) {
      const item = await queue.take();
      await job(item);
      await item.done();
    }
  };
  void Promise.allSettled(upTo(concurrency).map(loop));
}

describe('with a lagging watch', () => {
  for (const [consume, writesPerRound] of [
    [work, 1],
    [take, 2],
  ] as const) {
    for (const processes of [1, 4])
      it(`${consume.name}() waits only for its writes (processes: ${processes})`, async () => {
        await using world = new FakeWorld();
        await fill(world, 3_000);
        const seen: number[] = [];
        const links = upTo(processes).map(() => connect(world));
        for (const { queue } of links) consume(queue, 8, ({ text }) => seen.push(Number(text)));
        await world.pass(100, 1);
        const before = { items: seen.length, writes: sum(links, 'writes'), conflicts: sum(links, 'conflicts') };
        await world.pass(20 * WRITE_MS, 1);
        assert.deepEqual(
          [
            seen.length - before.items,
            sum(links, 'writes') - before.writes,
            sum(links, 'conflicts') - before.conflicts,
          ],
          [(20 * 8 * processes) / writesPerRound, 20 * processes, 0],
        );
        const disorder = Math.max(...seen.map((number, at) => Math.abs(number - at)).slice(before.items));
        assert.ok(disorder <= 8 * (processes - 1), `an item was ${disorder} places out of order`);
      });

    it(`${consume.name}() runs each item once, although the requests vary and responses are lost`, async () => {
      await using world = new FakeWorld();
      const producer = await fill(world, 1_000);
      const seen: number[] = [];
      for (const concurrency of [3, 8, 40]) {
        const { queue, connection } = connect(world);
        consume(queue, concurrency, ({ text, attempt }) => {
          const number = Number(text);
          seen.push(attempt === 1 ? number : -1);
          if (number % 97 === 0) connection.answersLost = 1;
          return number % 61 === 0 && sleep(number % 7);
        });
      }
      await world.pass(600, 1);
      assert.deepEqual([sorted(seen), (await producer.counts()).active], [upTo(1_000), 0]);
    });
  }

  it('a released item keeps its place', async () => {
    await using world = new FakeWorld();
    await fill(world, 100);
    const seen: number[] = [];
    work(connect(world).queue, 1, (item) => seen.push(Number(item.text)) === 6 && item.release());
    await world.pass(60, 1);
    assert.deepEqual(seen.slice(0, 8), [0, 1, 2, 3, 4, 5, 5, 6]);
  });

  it('a worker stops when its watch has frozen, and continues with a new one', async () => {
    await using world = new FakeWorld();
    await fill(world, 100);
    const seen: number[] = [];
    const link = connect(world);
    work(link.queue, 1, ({ text }) => {
      if (seen.push(Number(text)) === 1) link.isFrozen = true;
    });
    await world.pass(100, 1);
    assert.deepEqual(seen, upTo(16));
    await world.pass(2_000);
    await world.pass(400, 1);
    assert.deepEqual(seen, upTo(100));
  });

  it('consumers that stop after done() neither claim nor hold up further items', async () => {
    await using world = new FakeWorld();
    const producer = await fill(world, 200);
    const seen: number[] = [];
    const { queue } = connect(world);
    void (async () => {
      for (const _ of upTo(5)) {
        const item = await queue.take();
        seen.push(Number(item.text));
        await item.done();
      }
    })();
    work(connect(world).queue, 4, ({ text, attempt }) => seen.push(attempt === 1 ? Number(text) : -1));
    await world.pass(400, 1);
    assert.deepEqual([sorted(seen), (await producer.counts()).active], [upTo(200), 0]);
  });
});
