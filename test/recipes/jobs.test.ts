/** Tests jobs that run in one of many processes, either once, on a schedule, or for as long as the process is alive. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Term } from '../../src/recipes/hold.ts';
import type { Run } from '../../src/recipes/schedule/schedule-definition.ts';
import { type FakeProcess, FakeWorld, settled, TTL_MS } from './fake-world.ts';

const MINUTE_MS = 60_000;

describe('once', () => {
  it('runs a job in one process, and returns its result to all of them', async () => {
    await using world = new FakeWorld();
    const results = [1, 2, 3].map((number) => world.start().shared.once('job', () => `by ${number}`));
    await world.pass(100);
    const all = await Promise.all(results);
    assert.equal(all.filter(({ ranHere }) => ranHere).length, 1);
    assert.equal(new Set(all.map(({ result }) => result)).size, 1);
    assert.deepEqual(await world.start().shared.once('job', () => 'again'), { ...all[0], ranHere: false });
  });

  it('reruns the job elsewhere if it fails or its process is disconnected', async () => {
    await using world = new FakeWorld();
    await assert.rejects(
      world.start().shared.once('job', () => Promise.reject(new Error('no'))),
      /no/,
    );
    const cut = world.start();
    const late = cut.shared.once('job', async () => {
      await sleep(2 * TTL_MS);
      return 'too late';
    });
    const refused = assert.rejects(late, { code: 'FUNK_LOST' });
    await settled();
    cut.connection.isCut = true;
    const next = world.start().shared.once('job', () => 'in time');
    await world.pass(TTL_MS + 1_000);
    assert.deepEqual(await next, { ranHere: true, result: 'in time' });
    cut.connection.mend();
    await world.pass(2 * TTL_MS);
    await refused;
  });
});

describe('singleton', () => {
  it('runs in one process, and moves to another when that one is stopped or disconnected', async () => {
    await using world = new FakeWorld();
    const running = new Map<number, Term>();
    const begin = (number: number): { readonly process: FakeProcess; readonly stop: () => Promise<void> } => {
      const process = world.start();
      const service = process.shared.singleton('s', async (term) => {
        assert.ok([...running.values()].every((other) => !other.held() && other.token < term.token));
        running.set(number, term);
        await fired(term.signal);
        running.delete(number);
        throw new Error('told to end, which nobody need hear');
      });
      return { process, stop: () => service.stop() };
    };
    const services = [1, 2, 3].map(begin);
    await world.pass(1_000);
    assert.deepEqual([...running.keys()], [1]);
    await services[0]?.stop();
    await world.pass(1_000);
    assert.deepEqual([...running.keys()], [2]);
    if (services[1] !== undefined) services[1].process.connection.isCut = true;
    await world.pass(TTL_MS + 2_000);
    assert.deepEqual([...running.keys()], [3]);
  });

  it('lets other processes take over when the service fails, and reports the error', async () => {
    await using world = new FakeWorld();
    const told: unknown[] = [];
    const runs: string[] = [];
    const fail = (name: string) => (): never => {
      runs.push(name);
      throw new Error(name);
    };
    for (const name of ['a', 'b'])
      world.start().shared.singleton('s', fail(name), { onError: (error) => told.push(error) });
    await world.pass(2_500);
    assert.deepEqual(runs.slice(0, 4).sort(), ['a', 'a', 'b', 'b']);
    assert.equal(told.length, runs.length);
  });
});

describe('schedule', () => {
  const plan = (process: FakeProcess, runs: Run[], work?: (run: Run) => Promise<void>, catchUp = false): void => {
    process.shared.schedule(
      's',
      '* * * * *',
      async (run) => {
        runs.push(run);
        await work?.(run);
      },
      { catchUp },
    );
  };

  it('runs a job once per scheduled time, in any one of the processes', async () => {
    await using world = new FakeWorld();
    const runs: Run[] = [];
    for (let count = 0; count < 3; count++) plan(world.start(), runs);
    await world.pass(3 * MINUTE_MS + 1_000);
    assert.deepEqual(
      runs.map(({ at }) => at.toISOString().slice(11, 16)),
      ['00:01', '00:02', '00:03'],
    );
    assert.ok(runs.every(({ missed }) => missed.length === 0));
    assert.ok(runs.every(({ token }, at) => token > (runs[at - 1]?.token ?? 0)));
  });

  it('reports missed times, including those of runs that did not finish', async () => {
    await using world = new FakeWorld();
    const runs: Run[] = [];
    const first = world.start();
    plan(first, runs, async ({ signal }) => {
      await fired(signal);
      signal.throwIfAborted();
    });
    await world.pass(MINUTE_MS + 1_000);
    first.connection.isCut = true;
    await world.pass(3 * MINUTE_MS);
    const second = world.start();
    plan(second, runs);
    await world.pass(MINUTE_MS);
    assert.deepEqual(
      runs.at(-1)?.missed.map((at) => at.getUTCMinutes()),
      [1, 2, 3, 4],
    );
    assert.equal(runs.at(-1)?.at.getUTCMinutes(), 5);
  });

  it('catches up at startup if requested', async () => {
    await using world = new FakeWorld();
    const runs: Run[] = [];
    const first = world.start();
    plan(first, runs);
    await world.pass(MINUTE_MS + 1_000);
    await first.shared.close();
    await world.pass(2.5 * MINUTE_MS);
    plan(world.start(), runs, undefined, true);
    await world.pass(1_000);
    assert.deepEqual(
      runs.map(({ at }) => at.getUTCMinutes()),
      [1, 3],
    );
    assert.deepEqual(
      runs[1]?.missed.map((at) => at.getUTCMinutes()),
      [2],
    );
  });

  it('does not start a run until the previous one has finished', async () => {
    await using world = new FakeWorld();
    const runs: Run[] = [];
    for (let count = 0; count < 2; count++) plan(world.start(), runs, () => sleep(1.5 * MINUTE_MS));
    await world.pass(5 * MINUTE_MS);
    const begun = runs.map(({ at, missed }) => [at.getUTCMinutes(), missed.length]);
    assert.deepEqual(begun, [
      [1, 0],
      [2, 0],
      [4, 1],
    ]);
  });

  it('decides for node-cron whether each run should proceed', async () => {
    await using world = new FakeWorld();
    const a = world.start().shared.nodeCron();
    const b = world.start().shared.nodeCron();
    const key = 'nightly:backup:2030-01-01T03:00:00.000Z';
    assert.deepEqual([await a.shouldRun(key), await b.shouldRun(key)], [true, false]);
    await a.onComplete(key);
    assert.equal(await b.shouldRun(key), false);
    assert.equal(await b.shouldRun(key.replace('T03', 'T04')), true);
    await assert.rejects(a.shouldRun('no time'), { code: 'FUNK_INVALID_ARGUMENT' });
  });
});

function fired(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve());
  });
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}
