/** Tests scheduled runs that fail or are interrupted, and processes whose clocks are wrong. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { binaryText, utf8 } from '../../../src/base/bytes.ts';
import type { Run, Schedule, ScheduledJob, ScheduleOptions } from '../../../src/recipes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { budget } from '../../budget.ts';
import { type FakeProcess, FakeWorld, TTL_MS } from '../fake-world.ts';

const SECOND = 1_000;
const MINUTE = 60_000;
const HOUR = 3_600_000;
const DAY = 86_400_000;
const START = Date.UTC(2030, 0, 1);
const HOURLY = '0 * * * *';
const LAST = 'test/.schedule/s/last';

/** One schedule that is shared by any number of processes. All times are relative to the start of the fake world. */
class Trial implements AsyncDisposable {
  readonly world: FakeWorld = new FakeWorld();
  /** The runs so far. `at` is the scheduled time, and `started` is the actual time. */
  readonly runs: { by: string; at: number; started: number; attempt: number; missed: number[] }[] = [];
  readonly errors: string[] = [];
  readonly #times: string;
  readonly #options: ScheduleOptions;

  constructor(times: string, options: ScheduleOptions = {}) {
    this.#times = times;
    this.#options = options;
  }

  join(by: string, job?: ScheduledJob, aheadMs = 0): FakeProcess & { readonly schedule: Schedule } {
    const process = this.world.start(aheadMs);
    const record = (run: Run): Promise<void> | void => {
      const missed = run.missed.map((time) => time.getTime() - START);
      this.runs.push({ by, at: run.at.getTime() - START, started: Date.now() - START, attempt: run.attempt, missed });
      return job?.(run);
    };
    const onError = (error: unknown): void =>
      void this.errors.push(`${by} ${(error as { code?: string }).code ?? 'threw'}: ${(error as Error).message}`);
    return { ...process, schedule: process.shared.schedule('s', this.#times, record, { onError, ...this.#options }) };
  }

  pass(ms: number): Promise<void> {
    return this.world.pass(ms, SECOND);
  }

  /** Skips the idle time until shortly before `ms`, and then simulates the next few seconds. */
  async reach(ms: number): Promise<void> {
    await this.pass(0);
    this.world.block(START + ms - 2 * SECOND - Date.now());
    await this.pass(10 * SECOND);
  }

  get record(): string {
    return Buffer.from(this.world.store.keys.get(binaryText(utf8(LAST)))?.value ?? []).toString();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.world[Symbol.asyncDispose]();
  }
}

const returnsOnAbort: ScheduledJob = async ({ signal }) => void (await once(signal, 'abort'));
const throwsOnAbort: ScheduledJob = async ({ signal }) => {
  await once(signal, 'abort');
  throw signal.reason;
};
const throws: ScheduledJob = () => {
  throw new Error('no database');
};
const takes =
  (ms: number): ScheduledJob =>
  () =>
    new Promise((resolve) => setTimeout(resolve, ms));

describe('an interrupted run', () => {
  for (const [how, job] of [
    ['returns', returnsOnAbort],
    ['throws', throwsOnAbort],
  ] as const)
    it(`is retried elsewhere when the job ${how} on stop()`, async () => {
      await using trial = new Trial(HOURLY, { catchUp: true, maxAttempts: 1 });
      const a = trial.join('a', job);
      await trial.reach(HOUR);
      await a.schedule.stop();
      assert.match(trial.record, /^2030-01-01T01:00:00.000Z aborted /);
      const b = trial.join('b');
      await trial.pass(SECOND);
      assert.deepEqual(
        trial.runs.map(({ by, at, attempt, missed }) => [by, at, attempt, missed]),
        [
          ['a', HOUR, 1, []],
          ['b', HOUR, 2, []],
        ],
      );
      assert.deepEqual([trial.errors, await b.schedule.failed()], [[], []]);
    });

  for (const [how, job] of [
    ['returns', returnsOnAbort],
    ['throws', throwsOnAbort],
    ['keeps running', () => new Promise<void>(() => undefined)],
  ] as const)
    it(`is recorded as stopped, and reported only by its own process, when the job ${how} on close()`, async () => {
      await using trial = new Trial(HOURLY);
      const a = trial.join('a', job);
      await trial.reach(HOUR);
      const b = trial.join('b');
      await a.shared.close();
      await trial.pass(2 * SECOND);
      assert.equal(trial.runs.length, 1);
      assert.match(trial.errors.join('\n'), /^a FUNK_WORK_FAILED: the run of s at \S+ was aborted by close.*$/);
      assert.match((await b.schedule.failed())[0]?.error ?? '', /stopped the schedule$/);
    });

  it('counts as done when close() is called just as the job returns', async () => {
    await using trial = new Trial(HOURLY, { catchUp: true });
    const a: FakeProcess = trial.join('a', () => queueMicrotask(() => void a.shared.close()));
    await trial.reach(HOUR);
    trial.join('b');
    await trial.pass(2 * SECOND);
    assert.match(trial.record, /^2030-01-01T01:00:00.000Z done /);
    assert.deepEqual([trial.runs.length, trial.errors], [1, []]);
  });

  it('is retried by the only process after a store outage', async () => {
    await using trial = new Trial(HOURLY, { catchUp: true });
    const a = trial.join('a', (run) => (trial.runs.length === 1 ? returnsOnAbort(run) : undefined));
    await trial.reach(HOUR);
    a.connection.isCut = true;
    await trial.pass(3 * TTL_MS);
    a.connection.mend();
    await trial.pass(5 * SECOND);
    assert.deepEqual(
      trial.runs.map(({ at }) => at),
      [HOUR, HOUR],
    );
    assert.match(trial.errors.join(), /^a FUNK_WORK_FAILED: .* was aborted during attempt 1: the lease expired[^\n]*$/);
  });

  it('is listed and reported as missed, but not retried, without catchUp', async () => {
    await using trial = new Trial(HOURLY);
    const a = trial.join('a', returnsOnAbort);
    await trial.reach(HOUR);
    const b = trial.join('b');
    await a.schedule.stop();
    await trial.reach(2 * HOUR);
    assert.deepEqual(
      trial.runs.map(({ at, missed }) => [at, missed]),
      [
        [HOUR, []],
        [2 * HOUR, [HOUR]],
      ],
    );
    assert.deepEqual(
      (await b.schedule.failed()).map(({ at, state }) => [at.getTime() - START, state]),
      [[HOUR, 'aborted']],
    );
  });

  it('counts as done when the job ignores its signal and finishes, on stop() or during an outage', async () => {
    await using trial = new Trial(HOURLY, { catchUp: true });
    const a = trial.join('a', takes(20 * SECOND));
    await trial.reach(HOUR);
    a.connection.isCut = true;
    await trial.pass(4 * TTL_MS);
    a.connection.mend();
    await trial.pass(5 * SECOND);
    await trial.reach(2 * HOUR);
    trial.join('b');
    await Promise.all([a.schedule.stop(), trial.pass(20 * SECOND)]);
    assert.deepEqual(
      trial.runs.map(({ at, missed }) => [at, missed]),
      [
        [HOUR, []],
        [2 * HOUR, []],
      ],
    );
  });
});

describe('a failing run', () => {
  it('is retried with back-off up to a limit shared by all processes, is then listed, and can be retried manually', async () => {
    await using trial = new Trial(HOURLY, { catchUp: true, retryDelayMs: 2 * SECOND });
    let isBroken = true;
    const [a] = ['a', 'b', 'c'].map((by) => trial.join(by, (run) => (isBroken ? throws(run) : undefined)));
    await trial.reach(HOUR);
    await trial.pass(MINUTE);
    assert.deepEqual(
      trial.runs.map(({ attempt, started }) => [attempt, (started - HOUR) / SECOND]),
      [0, 0, 2, 6, 14].map((second, at) => [at + 1, second]),
    );
    assert.match(trial.errors.at(-1) ?? '', /FUNK_WORK_FAILED: .* abandoned after attempt 5: no database/);
    const [failed = assert.fail('it is not listed')] = (await a?.schedule.failed()) ?? [];
    assert.deepEqual([failed.state, failed.attempts, failed.error], ['failed', 5, 'no database']);
    await failed.retry();
    await trial.pass(5 * SECOND);
    assert.equal((await a?.schedule.failed())?.[0]?.attempts, 6);
    isBroken = false;
    await failed.retry();
    await trial.pass(5 * SECOND);
    assert.deepEqual([trial.runs.length, trial.runs.at(-1)?.at, await a?.schedule.failed()], [7, HOUR, []]);
  });

  it('is abandoned when it crashes every process that starts it', async () => {
    await using trial = new Trial(HOURLY, { catchUp: true, maxAttempts: 2 });
    const processes = ['a', 'b', 'c', 'd'].map((by) => {
      const process = trial.join(by, () => {
        process.connection.isCut = true;
        return new Promise(() => undefined);
      });
      return process;
    });
    await trial.reach(HOUR);
    await trial.pass(5 * TTL_MS);
    assert.equal(processes.filter(({ connection }) => connection.isCut).length, 2);
    assert.match(trial.errors.at(-1) ?? '', /abandoned after attempt 2: .* died or lost its lease/);
  });

  it('runs only once without catchUp and does not delay the next run, and only the latest 100 failures are kept', async () => {
    await using trial = new Trial('* * * * * *');
    const a = trial.join('a', throws);
    await trial.pass(105 * SECOND);
    assert.deepEqual([trial.runs.length, trial.errors.length], [105, 105]);
    const failed = await a.schedule.failed();
    assert.deepEqual([failed.length, failed[0]?.at.getTime()], [100, START + 6 * SECOND]);
    await failed[0]?.remove();
    assert.equal((await a.schedule.failed()).length, 99);
  });

  it('is reported as a warning if onError is missing or fails', async (t) => {
    await using world = new FakeWorld();
    const warn = t.mock.method(process, 'emitWarning', () => undefined);
    const { shared } = world.start();
    shared.schedule('a', '* * * * * *', throws);
    const onError = (): unknown => Promise.reject(new Error('no logger'));
    shared.schedule('b', '* * * * * *', throws, { onError });
    shared.singleton('c', () => Promise.reject(Object.create(null)));
    await world.pass(SECOND);
    assert.deepEqual([...new Set(warn.mock.calls.map((call) => call.arguments[0]))].sort(), [
      'onError of schedule b: no logger',
      'schedule a: no database',
      'singleton c: {}',
    ]);
  });
});

describe('a clock', () => {
  const startsOf = ({ runs }: Trial, name: string): number[] =>
    runs.filter(({ by }) => by === name).map(({ started }) => started);

  for (const aheadMs of [DAY, 3 * DAY, 400 * DAY])
    it(`that was ${aheadMs / DAY} d ahead for one run does not cause the next daily run to be missed, and is reported`, async () => {
      await using trial = new Trial('0 3 * * *');
      const wrong = trial.join('wrong', undefined, aheadMs);
      await trial.reach(3 * HOUR);
      await wrong.shared.close();
      trial.join('right');
      await trial.reach(DAY + 3 * HOUR);
      await trial.pass(10 * SECOND);
      const [started = 0, ...more] = startsOf(trial, 'right');
      assert.ok(Math.abs(started - DAY - 3 * HOUR) <= 15 * SECOND && more.length === 0, JSON.stringify(trial.runs));
      assert.match(trial.errors.join(), /right FUNK_CLOCK_SKEW: .* has started the run scheduled for 203/);
    });

  it('that stays ahead does not take the schedule away from the other processes', async () => {
    await using trial = new Trial('*/10 * * * * *');
    trial.join('right');
    await trial.pass(30 * SECOND);
    trial.join('wrong', undefined, DAY + 3 * SECOND);
    await trial.pass(30 * SECOND);
    assert.deepEqual(
      startsOf(trial, 'right'),
      [1, 2, 3, 4, 5, 6].map((count) => count * 10 * SECOND),
    );
    assert.equal(trial.errors.length, 1);
  });

  for (const behindMs of [23 * SECOND, DAY, START])
    it(`that is ${behindMs / SECOND} s behind starts no runs while other processes are active, and continues when they are gone`, async () => {
      await using trial = new Trial('*/10 * * * * *', { catchUp: true });
      const right = trial.join('right');
      await trial.pass(40 * SECOND);
      trial.join('wrong', undefined, -behindMs);
      await trial.pass(40 * SECOND);
      assert.deepEqual([startsOf(trial, 'right').length, startsOf(trial, 'wrong')], [8, []]);
      assert.match(trial.errors.join(), /^wrong FUNK_CLOCK_SKEW/);
      await right.shared.close();
      await trial.pass(40 * SECOND);
      assert.ok(startsOf(trial, 'wrong').length >= 3, JSON.stringify(trial.runs));
    });

  it('that is corrected backward brings the next run forward', async () => {
    await using trial = new Trial('0 3 * * *');
    const { clock } = trial.join('a', undefined, 30 * DAY);
    await trial.reach(3 * HOUR);
    await trial.reach(DAY + 3 * HOUR);
    clock.aheadMs = 0;
    await trial.reach(2 * DAY + 3 * HOUR);
    assert.deepEqual([trial.runs.length, trial.runs.at(-1)?.at], [3, 2 * DAY + 3 * HOUR]);
    assert.match(trial.errors.join(), /jumped 30d 0h back/);
  });

  it('that is set back past a daily run does not repeat it', async () => {
    await using trial = new Trial('0 3 * * *');
    const { clock } = trial.join('a');
    await trial.reach(3 * HOUR);
    clock.aheadMs = -HOUR;
    await trial.pass(2 * SECOND);
    await trial.reach(4 * HOUR);
    assert.equal(trial.runs.length, 1);
  });

  it('that jumps past a run starts it if it is less than an hour late or catchUp is set', async () => {
    for (const [catchUp, lateMs, runs] of [
      [false, 11 * HOUR, 0],
      [false, 10 * MINUTE, 1],
      [true, 11 * HOUR, 1],
    ] as const) {
      await using trial = new Trial('0 3 * * *', { catchUp });
      const { clock } = trial.join('a');
      await trial.pass(SECOND);
      clock.aheadMs = 3 * HOUR + lateMs;
      await trial.pass(2 * MINUTE);
      assert.equal(trial.runs.length, runs);
      assert.equal(
        /T03:00:00.000Z was skipped: it would have started 11h00m late/.test(trial.errors.join()),
        runs === 0,
      );
    }
  });

  it('that is wrong does not stop node-cron tasks', async (t) => {
    await using world = new FakeWorld();
    const warn = t.mock.method(process, 'emitWarning', () => undefined);
    const wrong = world.start(DAY).shared.nodeCron();
    const right = world.start().shared.nodeCron();
    assert.equal(await wrong.shouldRun('task:2030-01-02T00:00:00.000Z'), true);
    await wrong.onComplete('task:2030-01-02T00:00:00.000Z');
    assert.equal(await right.shouldRun('task:2030-01-01T00:00:00.000Z'), true);
    assert.match(String(warn.mock.calls[0]?.arguments[0]), /one of the two clocks/);
  });
});

describe('a schedule with a stored record', () => {
  for (const [text, expected] of [
    ['2030-01-01T00:00:00.000Z done', []],
    ['2030-01-01T00:00:00.000Z begun', [0]],
    ['2029-12-31T22:00:00.000Z done', [0]],
    ['2031-01-01T00:00:00.000Z done', []],
    ['2030-01-01T00:00:00.000Z done {"history":[1],"attempt":"x"', []],
    ['garbage', []],
  ] as const)
    it(`resumes from "${text}"`, async () => {
      await using trial = new Trial(HOURLY, { catchUp: true });
      trial.world.store.apply([putting(LAST, utf8(text))]);
      trial.join('a');
      await trial.pass(SECOND);
      await trial.reach(HOUR);
      assert.deepEqual(
        trial.runs.map(({ at }) => at),
        [...expected, HOUR],
      );
      assert.deepEqual(trial.record.split(' ', 2), ['2030-01-01T01:00:00.000Z', 'done']);
    });
});

describe('scheduled times', () => {
  it('are in the given time zone', async () => {
    await using trial = new Trial('0 9 * * *', { timezone: 'Asia/Kolkata' });
    trial.join('a');
    await trial.reach(3.5 * HOUR);
    assert.equal(trial.runs[0]?.at, 3.5 * HOUR);
  });

  it('can come from an object, whose times must advance', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const seen: unknown[] = [];
    const onError = (error: unknown): void => void seen.push((error as { code: string }).code);
    const single = new Date(START + SECOND);
    for (const { shared: one } of [world.start(), world.start()])
      one.schedule('once', { nextRun: (after) => (after < single ? single : null) }, () => void seen.push('ran'));
    const stuck = shared.schedule('stuck', { nextRun: (after) => after }, throws, { onError });
    await world.pass(0);
    await stuck.stop();
    await world.pass(20 * SECOND, SECOND);
    assert.deepEqual(seen, ['FUNK_INVALID_ARGUMENT', 'ran']);
    assert.throws(() => shared.schedule('s', { nextRun: () => null }, throws, { timezone: 'UTC' }), /cron expression/);
  });
});

describe('a schedule that is down at its first scheduled times', () => {
  for (const [options, expected] of [
    [{}, [[2, 1]]],
    [{ catchUp: true }, [[2, 1]]],
    [{ catchUp: false }, []],
  ] as const)
    it(`${expected.length > 0 ? 'runs the latest' : 'skips them'} with ${JSON.stringify(options)}`, async () => {
      await using world = new FakeWorld();
      const runs: number[][] = [];
      for (const downMs of [20_000, 130_000, 0, 0]) {
        const { shared } = world.start();
        const job: ScheduledJob = ({ at, missed }) => void runs.push([at.getUTCMinutes(), missed.length]);
        shared.schedule('s', '* * * * *', job, options);
        await world.pass(1_000, 1_000);
        await shared.close();
        world.block(downMs);
      }
      assert.deepEqual(runs, expected);
    });
});

describe('a time that passed while no process was running', () => {
  const DAILY = '0 3 * * *';
  const timesOf = ({ runs }: Trial): number[] => runs.map(({ at }) => at);

  /** Starts two processes at the given time. */
  async function restartAt(trial: Trial, ms: number): Promise<void> {
    trial.world.block(START + ms - Date.now());
    for (const by of ['b', 'c']) trial.join(by);
    await trial.pass(2 * TTL_MS);
  }

  for (const lateMs of [2 * SECOND, 59 * MINUTE, 61 * MINUTE])
    it(`is ${lateMs < HOUR ? 'run once' : 'reported and skipped'} after ${lateMs / SECOND} s`, async () => {
      await using trial = new Trial(DAILY);
      const a = trial.join('a');
      await trial.reach(3 * HOUR);
      await a.shared.close();
      await restartAt(trial, DAY + 3 * HOUR + lateMs);
      await trial.reach(2 * DAY + 3 * HOUR);
      const isRun = lateMs < HOUR;
      assert.deepEqual(timesOf(trial), [3 * HOUR, ...(isRun ? [DAY + 3 * HOUR] : []), 2 * DAY + 3 * HOUR]);
      assert.deepEqual(trial.runs.at(-1)?.missed, isRun ? [] : [DAY + 3 * HOUR]);
      assert.deepEqual(
        trial.errors.map((error) => /02T03:00:00.000Z was skipped/.test(error)),
        isRun ? [] : [true, true],
      );
    });

  it('is not run if it is older than the schedule, even after a restart', async () => {
    await using trial = new Trial(DAILY);
    await restartAt(trial, 3 * HOUR + SECOND);
    await restartAt(trial, 3 * HOUR + MINUTE);
    assert.deepEqual([trial.runs, trial.errors], [[], []]);
  });

  it('is run if it is the first one, and only the timetable has been recorded', async () => {
    await using trial = new Trial(DAILY);
    const { shared } = trial.world.start();
    shared.schedule('s', DAILY, throws, { catchUp: false });
    await trial.pass(SECOND);
    await shared.close();
    await restartAt(trial, 3 * HOUR + SECOND);
    assert.deepEqual(timesOf(trial), [3 * HOUR]);
  });

  for (const [when, ms] of [
    ['within the hour', 3 * HOUR + MINUTE],
    ['five hours after the next time', DAY + 8 * HOUR],
  ] as const)
    it(`starts no run if the last one crashed, and the store is restarted ${when}`, async () => {
      await using trial = new Trial(DAILY);
      const a = trial.join('a', () => new Promise(() => undefined));
      await trial.reach(3 * HOUR);
      a.connection.isCut = true;
      // A restarted store renews the leases, so the run still seems to be in progress.
      const restart = trial.world.store.backup();
      trial.world.block(START + ms - Date.now());
      restart();
      await restartAt(trial, ms);
      assert.deepEqual(timesOf(trial), [3 * HOUR]);
    });

  it('is run exactly if it is the latest and less than an hour old, through any restarts', async () => {
    const minutes = fc.integer({ min: 1, max: 300 });
    const property = fc.property(fc.array(fc.tuple(minutes, minutes), { maxLength: 6 }), async (periods) => {
      await using trial = new Trial('0 0/2 * * *');
      const expected = new Set<number>();
      let minute = 0.5;
      for (const [up, down] of periods) {
        trial.world.block(START + minute * MINUTE - Date.now());
        const processes = [trial.join('a'), trial.join('b')];
        await trial.pass(SECOND);
        for (let due = 120; due < minute + up; due += 120) {
          if (due > minute - 60) expected.add(due * MINUTE);
          if (due > minute) await trial.reach(due * MINUTE);
        }
        for (const { schedule } of processes) await schedule.close();
        minute += up + down;
      }
      assert.deepEqual(timesOf(trial), [...expected]);
    });
    await fc.assert(property, { numRuns: budget({ quick: 15, full: 300, long: 3_000 }) });
  });

  for (const count of [1_000, 1_001])
    it(`says whether its ${count} predecessors fit in the list of missed times`, async () => {
      await using trial = new Trial('* * * * *');
      const a = trial.join('a');
      await trial.reach(MINUTE);
      await a.shared.close();
      trial.world.block((count + 1) * MINUTE);
      const seen: unknown[] = [];
      trial.join('b', ({ missed, hasMoreMissed }) => void seen.push(missed.length, hasMoreMissed));
      await trial.pass(SECOND);
      assert.deepEqual(seen, [1_000, count > 1_000]);
    });
});
