/** Tests that a node understands the keys that queues and schedules write. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type ReadRange, summarizeJobs, surveyStore } from '../../src/api/recipe-survey.ts';
import { compareBytes, utf8 } from '../../src/base/bytes.ts';
import { FakeWorld } from './fake-world.ts';
import { readerOf } from './listed-keys.ts';

it('summarizes queues and schedules with their last errors', async () => {
  await using world = new FakeWorld();
  const { shared, connection } = world.start();
  const options = { maxAttempts: 1, onError: () => undefined };
  const queue = shared.queue('a/b%', options);
  for (const delayMs of [0, 0, 0, 0, 0, 60_000]) await queue.put('x', { delayMs });
  for (const error of ['older', 'newer']) await (await queue.take()).fail(error);
  const { token } = await queue.take();
  shared.schedule('s', '* * * * * *', () => Promise.reject(new Error('no')), options);
  await world.pass(2_000);
  const read: ReadRange = (query) => connection.read(query);
  assert.deepEqual(await summarizeJobs(read, await surveyStore(read), Date.now(), true), {
    queues: [
      {
        namespace: 'test',
        name: 'a/b%',
        counts: { waiting: 2, active: 1, delayed: 1, failed: 2 },
        claimRevision: token,
        lastError: 'newer',
      },
    ],
    schedules: [
      {
        namespace: 'test',
        name: 's',
        isRunning: false,
        lastRunAt: Date.now(),
        succeededAt: undefined,
        dueAt: Date.now() + 1_000,
        isFailing: true,
        failedRuns: 2,
        lastError: 'no',
      },
    ],
  });
});

it('finds queues and schedules behind large directories', async () => {
  const kvs = ['a/.queue/q/items/', 'a/users/', 'b/c/.once/', 'b/c/.schedule/s/last'].flatMap((prefix) =>
    Array.from({ length: prefix.endsWith('/') ? 8_000 : 1 }, (_, at) => {
      const key = utf8(`${prefix}${1_000 + at}`);
      return { key, value: key, createRevision: 2, modRevision: 2, version: 1 };
    }),
  );
  const { jobs } = await surveyStore(({ key, limit }) => {
    const from = kvs.findIndex((kv) => compareBytes(kv.key, key) >= 0);
    return Promise.resolve({ kvs: from === -1 ? [] : kvs.slice(from, from + limit), count: 0 });
  });
  assert.deepEqual(
    jobs.map(({ prefix }) => prefix),
    ['a/.queue/q/', 'b/c/.schedule/s/'],
  );
});

for (const other of ['entities/state/Cart/', 'shop/-', 'shop/.once/', 'cart:', 'key'])
  it(`finds a schedule among 120 queues and 30,000 keys that start with ${other}`, async () => {
    const keys = [
      ...Array.from({ length: 30_000 }, (_, at) => `${other}${at}`),
      ...Array.from({ length: 120 }, (_, at) => `shop/.queue/q${at}/items/1`),
      'shop/.schedule/s/last',
    ];
    const survey = await surveyStore(readerOf(keys));
    assert.equal(survey.jobs.at(-1)?.prefix, 'shop/.schedule/s/');
  });
