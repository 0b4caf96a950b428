import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ReadRange } from '../../../src/api/recipe-survey.ts';
import { formatHealthReport, JOB_LISTS, parseHealthReport } from '../../../src/model/health/health-report.ts';
import type { StoreResponse, StoreRequest } from '../../../src/model/kv/store-request.ts';
import { JobMonitor } from '../../../src/node/health/job-monitor.ts';
import { RevisionTimes } from '../../../src/node/health/revision-times.ts';
import { reading } from '../../../src/recipes/store/store.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { FakeWorld } from '../../recipes/fake-world.ts';
import { readerOf } from '../../recipes/listed-keys.ts';

const QUIET = { maxAttempts: 1, onError: () => undefined };

function monitorOf(read: ReadRange) {
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const store = {
    revision: 2,
    submit: (request: StoreRequest, respond: (answer: StoreResponse) => void): void => {
      assert.ok(request.kind === 'store' && request.operation.kind === 'range');
      void read(request.operation).then((found) =>
        respond({ kind: 'done', result: { ...found, kind: 'range' } } as StoreResponse),
      );
    },
  };
  const monitor = new JobMonitor(handle, store, () => Date.now());
  const poll = async (): Promise<string[]> => {
    handle.monotonicMs += 10_000;
    await monitor.poll();
    return JOB_LISTS.flatMap((list) => (monitor.problems[list] ?? []).map(({ name }) => `${list} ${name}`));
  };
  return { handle, store, monitor, poll };
}

function watch(world: FakeWorld) {
  const { shared, connection } = world.start();
  const { store, poll, ...rest } = monitorOf((query) => connection.read(query));
  const after = async (seconds: number): Promise<string[]> => {
    let problems: string[] = [];
    for (let left = seconds; left > 0; left -= 10) {
      await world.pass(10_000, 1_000);
      store.revision = (await connection.read(reading('any'))).revision;
      problems = await poll();
    }
    return problems;
  };
  return { shared, after, ...rest };
}

describe('the job monitor', () => {
  it('forgets the problems and figures of a deleted schedule', async () => {
    await using world = new FakeWorld();
    const { shared, after, monitor } = watch(world);
    const schedule = shared.schedule('old', '*/10 * * * * *', () => assert.fail('no database'), QUIET);
    await after(20);
    await schedule.stop();
    assert.deepEqual(await after(80), ['overdueSchedules old', 'failingSchedules old']);
    await shared.deleteSchedule('old');
    assert.deepEqual([(await monitor.read())?.schedules, await after(10)], [[], []]);
  });

  it('reports a queue without workers, and allows a claimed job more time', async () => {
    await using world = new FakeWorld();
    const { shared, after, monitor, handle } = watch(world);
    const queue = shared.queue('mail');
    for (const text of 'abc') await queue.put(text);
    await shared.queue('reminders').put('x', { delayMs: 3_600_000 });
    assert.deepEqual(await after(60), []);
    assert.deepEqual(await after(10), ['stalledQueues mail']);
    assert.deepEqual(
      (await monitor.read())?.queues.map(({ oldestDueMs }) => oldestDueMs),
      [60_000, 0],
    );
    await queue.take();
    assert.deepEqual(await after(600), []);
    assert.deepEqual(await after(310), ['stalledQueues mail']);
    handle.change({ leader: undefined });
    assert.equal(await monitor.read(), undefined, 'a node that is cut off has outdated counts');
  });

  it('accepts a growing backlog that makes progress, and reports a due item that nobody takes', async () => {
    await using world = new FakeWorld();
    const { shared, after } = watch(world);
    const queue = shared.queue('mail');
    await shared.queue('reminders').put('x', { delayMs: 70_000 });
    for (let round = 0; round < 4; round++) {
      for (const text of 'ab') await queue.put(text);
      await (await queue.take()).done();
      assert.deepEqual(await after(30), []);
    }
    assert.deepEqual(await after(20), ['stalledQueues reminders']);
  });

  it('reports dead letters while they are new', async () => {
    await using world = new FakeWorld();
    const { shared, after } = watch(world);
    const queue = shared.queue('mail', QUIET);
    for (const expected of [[], ['deadLetters mail']]) {
      await queue.put('x');
      await (await queue.take()).fail('no');
      assert.deepEqual(await after(10), expected);
    }
    assert.deepEqual(await after(900), []);
    // This gives an old dead letter a new key.
    await queue.put('x', { id: (await queue.failed())[1]?.id ?? assert.fail() });
    assert.deepEqual(await after(10), []);
    await (await queue.take()).fail('no');
    assert.deepEqual(await after(10), ['deadLetters mail']);
  });

  it('reports a failing schedule until it succeeds, also while its next run is in progress', async () => {
    await using world = new FakeWorld();
    const { shared, after, monitor } = watch(world);
    let finish = (): void => undefined;
    let job = (): Promise<void> => Promise.reject(new Error('no'));
    shared.schedule('report', '* * * * *', () => job(), QUIET);
    assert.deepEqual(await after(70), ['failingSchedules report']);
    job = () =>
      new Promise((resolve) => {
        finish = resolve;
      });
    assert.deepEqual(await after(60), ['failingSchedules report']);
    finish();
    assert.deepEqual(await after(10), []);
    assert.equal((await monitor.read())?.schedules[0]?.succeededAt, Date.now() - 10_000);
    assert.deepEqual(await after(160), ['overdueSchedules report']);
  });

  it('reports a schedule that stopped before its first run, but not one whose times have changed', async () => {
    await using world = new FakeWorld();
    const { shared, after } = watch(world);
    const schedules = ['stopped', 'changed'].map((name) => shared.schedule(name, '* * * * *', () => undefined));
    await after(10);
    for (const schedule of schedules) await schedule.stop();
    shared.schedule('changed', '0 3 * * *', () => undefined);
    assert.deepEqual(await after(120), ['overdueSchedules stopped']);
  });

  it('keeps reporting a skipped run after a restart, and accepts new times after a rolling deployment', async () => {
    await using world = new FakeWorld();
    const { shared, after } = watch(world);
    const missed = shared.schedule('missed', '1 0 * * *', () => undefined);
    const old = shared.schedule('changed', '* * * * *', () => undefined);
    await after(10);
    await missed.stop();
    world.start().shared.schedule('changed', '0 3 * * *', () => undefined);
    await after(60);
    await old.stop();
    shared.schedule('missed', '1 0 * * *', () => undefined, { catchUp: false });
    assert.deepEqual(await after(180), ['overdueSchedules missed']);
  });

  it('finds a namespace in a part of the store that a survey skips', async () => {
    const keys = [...Array.from({ length: 25_000 }, (_, at) => `tenants/${at}`), 'tenants/9/.queue/mail/items/1'];
    const { poll, monitor } = monitorOf(readerOf(keys));
    for (let round = 0; round < 9; round++) await poll();
    assert.deepEqual(await poll(), ['stalledQueues mail']);
    assert.equal((await monitor.read())?.queues[0]?.namespace, 'tenants/9');
  });

  it('fits long names into the health tag', () => {
    const names = Array.from({ length: 50 }, (_, at) => ({ namespace: 'é'.repeat(500), name: `${at} ,=/`.repeat(99) }));
    const text =
      formatHealthReport({
        ...parseHealthReport(''),
        jobs: Object.fromEntries(JOB_LISTS.map((list) => [list, names])),
      }) ?? '';
    assert.ok(Buffer.byteLength(text) <= 1_024);
    for (const list of JOB_LISTS) assert.equal(parseHealthReport(text).jobs[list]?.length, 1);
  });

  it('knows the age of a revision to within a tenth, after a day of writes', () => {
    const times = new RevisionTimes();
    for (let revision = 1; revision <= 30_000; revision++) times.note(revision, revision * 3_000);
    for (let revision = 1; revision < 30_000; revision += 97) {
      const share = times.ageMs(revision, 90_000_000) / (90_000_000 - revision * 3_000);
      assert.ok(share > 0.9 && share <= 1, `${revision}: ${share}`);
    }
  });
});
