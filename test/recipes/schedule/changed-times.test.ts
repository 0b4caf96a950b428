/** Tests schedules whose timetable is changed, rolled back or deleted. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { CronTimes, ScheduledJob, ScheduleOptions } from '../../../src/recipes.ts';
import { decodeText, deleting, reading } from '../../../src/recipes/store/store.ts';
import { budget } from '../../budget.ts';
import { type FakeProcess, FakeWorld } from '../fake-world.ts';

const HOUR = 3_600_000;
const START = Date.UTC(2030, 0, 1);
const CATCH_UP = { catchUp: true };
const CATCH_UP_CHOICES: readonly ScheduleOptions[] = [CATCH_UP, { catchUp: false }, {}];

const hourOf = (date: Date): number => (date.getTime() - START) / HOUR;
const daily = (...hours: number[]): string => `0 ${hours.join()} * * *`;

function dailyObject(hour: number): CronTimes {
  return { nextRun: (after) => new Date(START + (24 * Math.floor((hourOf(after) - hour) / 24 + 1) + hour) * HOUR) };
}

/** Times are hours since the start. A run is written as its time, followed by the times in `missed`. */
class Trial implements AsyncDisposable {
  readonly world: FakeWorld = new FakeWorld();
  readonly runs: number[][] = [];
  readonly admin: FakeProcess = this.world.start();

  async start(times: string | CronTimes, options: ScheduleOptions = CATCH_UP, job?: ScheduledJob) {
    const { shared } = this.world.start();
    const record: ScheduledJob = (run) => {
      this.runs.push([run.at, ...run.missed].map(hourOf));
      return job?.(run);
    };
    const schedule = shared.schedule('s', times, record, { onError: () => undefined, ...options });
    await this.world.pass(1_000, 1_000);
    return schedule;
  }

  /** Visits every half hour up to `hour`. */
  async reach(hour: number): Promise<void> {
    for (let half = Math.floor(2 * hourOf(new Date())) + 1; half <= 2 * hour; half++) {
      this.world.block(START + (half * HOUR) / 2 - 1_000 - Date.now());
      await this.world.pass(2_000, 1_000);
    }
  }

  async keys(): Promise<string[]> {
    const { kvs } = await this.admin.connection.read(reading({ prefix: 'test/.schedule' }));
    return kvs.map(({ key }) => decodeText(key));
  }

  /** Leaves the keys as version 0.6.0 would have. */
  async forgetTimes(): Promise<void> {
    const success = ['times', 'next'].map((key) => deleting(`test/.schedule/s/${key}`));
    await this.admin.connection.txn({ kind: 'txn', compares: [], success, failure: [] });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.world[Symbol.asyncDispose]();
  }
}

describe('a changed timetable', () => {
  for (const [what, before, after, options, next] of [
    ['another hour', daily(3), daily(4), {}, 28],
    ['a further hour', daily(3), daily(3, 4), {}, 27],
    ['a time zone', daily(3), daily(3), { timezone: 'Atlantic/Azores' }, 28],
    ['another object', dailyObject(3), dailyObject(4), {}, 28],
  ] as const)
    for (const catchUp of CATCH_UP_CHOICES)
      it(`applies from its deployment: ${what}, ${JSON.stringify(catchUp)}`, async () => {
        await using trial = new Trial();
        const old = await trial.start(before, catchUp);
        await trial.reach(10);
        await old.stop();
        await trial.start(after, { ...catchUp, ...options });
        await trial.reach(next);
        assert.deepEqual(trial.runs, [[3], [next]]);
      });

  it("keeps the previous timetable's failed and missed runs", async () => {
    await using trial = new Trial();
    const old = await trial.start(daily(1, 2, 3, 4), {}, () => assert.fail('no database'));
    await trial.reach(2);
    await old.stop();
    await trial.reach(6.5);
    await trial.start(daily(5, 7));
    await trial.reach(7);
    assert.deepEqual(trial.runs, [[1], [2, 1], [4, 1, 2, 3], [7]]);
  });

  it('retries the run that its deployment has aborted', async () => {
    await using trial = new Trial();
    const untilAborted: ScheduledJob = ({ signal }) =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
    const old = await trial.start(daily(3), CATCH_UP, untilAborted);
    await trial.reach(3);
    await old.stop();
    await trial.reach(5);
    await trial.start(daily(4));
    assert.deepEqual(trial.runs, [[3], [3]]);
  });

  it('is caught up after an outage, although an old process has had the last run', async () => {
    await using trial = new Trial();
    const old = await trial.start(daily(3));
    await trial.reach(2);
    const changed = await trial.start(daily(5));
    await trial.reach(3.5);
    await Promise.all([old.stop(), changed.stop()]);
    await trial.reach(6);
    await trial.start(daily(5));
    assert.deepEqual(trial.runs, [[3], [5]]);
  });

  it('is forgotten once its only process is gone', async () => {
    await using trial = new Trial();
    await trial.start(daily(1));
    await trial.reach(2);
    await (await trial.start(daily(3))).stop();
    await trial.reach(4);
    await trial.start(daily(1));
    await trial.start(daily(3));
    assert.deepEqual(trial.runs, [[1]]);
  });

  for (const [after, runs] of [
    [daily(1, 3, 5), [[1], [3], [5]]],
    [daily(4), [[1], [3]]],
  ] as const)
    it(`is inferred from the records of version 0.6.0: ${after}`, async () => {
      await using trial = new Trial();
      const old = await trial.start(daily(1, 3, 5));
      await trial.reach(3);
      await old.stop();
      await trial.forgetTimes();
      await trial.reach(6);
      await trial.start(after);
      assert.deepEqual(trial.runs, runs);
    });

  it('is not inferred from a failed run in the records of version 0.6.0', async () => {
    await using trial = new Trial();
    const times = daily(1, 2, 3, 5);
    const old = await trial.start(times, { catchUp: true, maxAttempts: 1 }, ({ at }) => assert.notEqual(hourOf(at), 2));
    await trial.reach(3);
    await old.stop();
    await trial.forgetTimes();
    await trial.reach(6);
    await trial.start(times);
    assert.deepEqual(trial.runs, [[1], [2], [3, 2], [5]]);
  });

  it('runs exactly the times of the live processes, through any deployments and rollbacks', async () => {
    const tables = [[1, 5, 9], [2, 5, 10], [3, 4, 7, 11], [6]];
    const step = fc.record({ table: fc.nat(tables.length - 1), overlap: fc.nat(2), hours: fc.nat(3) });
    const property = fc.property(
      fc.array(step, { maxLength: 6 }),
      fc.constantFrom(...CATCH_UP_CHOICES),
      async (steps, catchUp) => {
        await using trial = new Trial();
        const expected: number[][] = [];
        let now = 0.5;
        const pass = async (hours: number, live: readonly number[]): Promise<void> => {
          for (let hour = Math.ceil(now); hour < now + hours; hour++)
            if (live.includes(hour % 24)) expected.push([hour]);
          now += hours;
          await trial.reach(now);
        };
        await trial.reach(now);
        let previous: { readonly hours: number[]; stop(): Promise<void> } | undefined;
        for (const { table, overlap, hours } of steps) {
          const own = tables[table] as number[];
          const schedule = await trial.start(daily(...own), catchUp);
          await pass(overlap, [...own, ...(previous?.hours ?? [])]);
          await previous?.stop();
          await pass(hours, own);
          previous = { hours: own, stop: () => schedule.stop() };
        }
        assert.deepEqual(trial.runs, expected);
      },
    );
    await fc.assert(property, { numRuns: budget({ quick: 15, full: 300, long: 3_000 }) });
  });
});

describe('a deleted schedule', () => {
  it('leaves no keys, and its processes repeat nothing, and write nothing before their next run', async () => {
    await using trial = new Trial();
    const options = { catchUp: true, maxAttempts: 1 };
    for (let count = 0; count < 2; count++) await trial.start(daily(1, 3), options, () => assert.fail('no database'));
    await trial.reach(1);
    assert.ok((await trial.keys()).some((key) => key.includes('.schedule-failed/')));
    await trial.admin.shared.deleteSchedule('s');
    await trial.reach(2.5);
    assert.deepEqual([await trial.keys(), trial.runs], [[], [[1]]]);
    await trial.reach(3);
    assert.deepEqual(trial.runs, [[1], [3]]);
  });

  it('lets its run finish, and leaves no keys afterward', async () => {
    await using trial = new Trial();
    let wasHeld = false;
    await trial.start(daily(1), CATCH_UP, async ({ held }) => {
      await trial.admin.shared.deleteSchedule('s');
      wasHeld = held();
    });
    await trial.reach(2);
    assert.deepEqual([await trial.keys(), trial.runs, wasHeld], [[], [[1]], true]);
  });
});
