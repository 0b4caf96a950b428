/**
 * Tests cron expressions against recorded times, and against an independent calendar search that follows the rules of
 * release 0.2.0.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { CronExpression } from '../../../src/recipes/schedule/cron.ts';
import { budget } from '../../budget.ts';

const DAY_MS = 86_400_000;

function times(text: string, after: string, count: number, timezone?: string): string[] {
  const cron = new CronExpression(text, timezone);
  const found: string[] = [];
  for (let at = cron.nextRun(new Date(after)); at !== null && found.length < count; at = cron.nextRun(at))
    found.push(at.toISOString().slice(0, 19));
  return found;
}

const next = (text: string, after = '2030-01-01T00:00:00Z'): string | undefined => times(text, after, 1)[0];

/** The text of a field, and the values that it was generated from. */
interface Field {
  readonly text: string;
  readonly values: readonly number[];
}

function fieldBetween(min: number, max: number, names: readonly string[] = []): fc.Arbitrary<Field> {
  const value = fc.integer({ min, max });
  const step = fc.integer({ min: 1, max: max === 7 ? 7 : max - min + 1 });
  const part = fc.tuple(value, value, step, fc.nat(5), fc.boolean()).map(([a, b, by, shape, isNamed]): Field => {
    const low = Math.min(a, b);
    const high = Math.max(a, b);
    const show = (one: number): string => (isNamed ? names[one - min] : undefined) ?? `${one}`;
    const shapes = [
      ['*', min, max, 1],
      [`*/${by}`, min, max, by],
      [show(low), low, low, 1],
      [`${show(low)}-${show(high)}`, low, high, 1],
      [`${show(low)}-${show(high)}/${by}`, low, high, by],
      [`${show(low)}/${by}`, low, max, by],
    ] as const;
    const [text, from, to, stride] = shapes[shape] as (typeof shapes)[number];
    return {
      text,
      values: Array.from({ length: Math.floor((to - from) / stride) + 1 }, (_, at) => from + at * stride),
    };
  });
  return fc.array(part, { minLength: 1, maxLength: 3 }).map((parts) => ({
    text: parts.map(({ text }) => text).join(),
    values: [...new Set(parts.flatMap(({ values }) => values))].sort((a, b) => a - b),
  }));
}

type Fields = readonly [Field, Field, Field, Field, Field, Field];

/** Finds the next matching time by trying every day for 50 years. */
function walkCalendar([seconds, minutes, hours, days, months, weekdays]: Fields, after: number): number | undefined {
  const needsBoth = days.text.startsWith('*') || weekdays.text.startsWith('*');
  for (let day = after - (after % DAY_MS); day < after + 50 * 366 * DAY_MS; day += DAY_MS) {
    const date = new Date(day);
    const isDay = days.values.includes(date.getUTCDate());
    const isWeekday = weekdays.values.some((one) => one % 7 === date.getUTCDay());
    if (!months.values.includes(date.getUTCMonth() + 1) || !(needsBoth ? isDay && isWeekday : isDay || isWeekday))
      continue;
    for (const hour of hours.values)
      for (const minute of minutes.values) {
        const start = day + (hour * 60 + minute) * 60_000;
        const second = seconds.values.find((one) => start + one * 1_000 > after);
        if (second !== undefined) return start + second * 1_000;
      }
  }
  return undefined;
}

describe('cron expressions', () => {
  it('produce the same times as 0.2.0', () => {
    assert.equal(next('* * * * *'), '2030-01-01T00:01:00');
    assert.equal(next('0 3 * * *'), '2030-01-01T03:00:00');
    assert.equal(next('*/20 9-17/4 * * mon-fri', '2030-01-04T17:40:00Z'), '2030-01-07T09:00:00');
    assert.equal(next('30 5 10 * * *'), '2030-01-01T10:05:30');
    assert.equal(next('0 0 29 2 *'), '2032-02-29T00:00:00');
    assert.equal(next('0 0 13 * fri', '2030-01-05T00:00:00Z'), '2030-01-11T00:00:00');
    assert.equal(next('0 0 * * 7'), '2030-01-06T00:00:00');
    assert.equal(next('0 0 * * 5/2', '2030-01-05T00:00:00Z'), '2030-01-06T00:00:00');
    assert.equal(next('0 0 */2 * mon'), '2030-01-07T00:00:00');
    assert.equal(next('*/60 * * * *'), '2030-01-01T01:00:00');
    assert.equal(next('5/20 1,2 * JAN *', '2030-01-01T01:45:00Z'), '2030-01-01T02:05:00');
  });

  it('agree with a day-by-day calendar search for the whole 0.2.0 grammar', async () => {
    const fields = fc.tuple(
      ...([fieldBetween(0, 59), fieldBetween(0, 59), fieldBetween(0, 23), fieldBetween(1, 31)] as const),
      fieldBetween(1, 12, 'jan FEB mar apr May jun jul aug sep oct nov dec'.split(' ')),
      fieldBetween(0, 7, 'sun MON tue wed Thu fri sat'.split(' ')),
    );
    const instant = fc.integer({ min: Date.UTC(2020, 0), max: Date.UTC(2045, 0) });
    const agrees = fc.property(fields, instant, (generated, start) => {
      const text = generated.map((field) => field.text).join(' ');
      if (walkCalendar(generated, start) === undefined) return assert.throws(() => new CronExpression(text), /no date/);
      const cron = new CronExpression(text);
      for (let round = 0, after = start; round < 4; round++) {
        const expected = walkCalendar(generated, after) as number;
        assert.equal(cron.nextRun(new Date(after))?.getTime(), expected, text);
        // Continue either from this time or from the following day.
        after = expected + (round % 2) * DAY_MS;
      }
    });
    await fc.assert(agrees, { numRuns: budget({ quick: 300, full: 1_500, long: 100_000 }), seed: 1 });
  });

  it('accept nicknames, ?, ranges that end on Sunday, and the last or nth day', () => {
    const start = '2030-01-01T00:00:00Z';
    assert.deepEqual(
      times('0 0 * * SAT-SUN', start, 3),
      ['05', '06', '12'].map((day) => `2030-01-${day}T00:00:00`),
    );
    assert.equal(next('@daily'), '2030-01-02T00:00:00');
    assert.equal(next('@hourly'), '2030-01-01T01:00:00');
    assert.equal(next('@weekly'), '2030-01-06T00:00:00');
    assert.equal(next('0 0 ? * MON'), '2030-01-07T00:00:00');
    assert.equal(next('0 0 15 * ?'), '2030-01-15T00:00:00');
    assert.equal(next('0 0 L 2 *'), '2030-02-28T00:00:00');
    assert.equal(next('0 0 * * FRI#2'), '2030-01-11T00:00:00');
  });

  it('follow a time zone through both daylight saving time transitions', () => {
    // In 2030, Berlin changes its clocks at 01:00 UTC on March 31 and October 27.
    const berlin = (text: string, after: string): string[] =>
      times(text, `2030-${after}:00Z`, 3, 'Europe/Berlin').map((time) => time.slice(5, 16));
    assert.deepEqual(berlin('30 2 * * *', '03-30T00:00'), ['03-30T01:30', '03-31T01:00', '04-01T00:30']);
    assert.deepEqual(berlin('30 2 * * *', '10-26T00:00'), ['10-26T00:30', '10-27T00:30', '10-28T01:30']);
    assert.deepEqual(berlin('30 2,14 * * *', '10-27T00:00'), ['10-27T00:30', '10-27T13:30', '10-28T01:30']);
    assert.deepEqual(berlin('30 2 * * *', '10-27T01:10'), ['10-28T01:30', '10-29T01:30', '10-30T01:30']);
    assert.deepEqual(berlin('*/30 * * * *', '10-27T00:10'), ['10-27T00:30', '10-27T01:00', '10-27T01:30']);
    assert.deepEqual(berlin('*/30 * * * *', '03-31T00:10'), ['03-31T00:30', '03-31T01:00', '03-31T01:30']);
  });

  it('reject invalid, impossible or misleading input, and name the cause', () => {
    for (const [text, message] of [
      ['60 * * * *', /"60" is not a valid minute/],
      ['* * * * mon-blue', /"mon-blue" is not a valid weekday/],
      ['*/0 * * * *', /"\*\/0" is not a valid minute/],
      ['* * 0 * *', /day of the month/],
      ['* * * *', /4 fields/],
      ['5-1 * * * *', /"5-1"/],
      ['1-2-3 * * * *', /"1-2-3"/],
      ['1, * * * *', /minute/],
      ['3:00 * * * *', /"3:00" is not a valid minute/],
      ['0 0 31 4 *', /matches no date/],
      ['0 0 30 feb *', /matches no date/],
      ['*/90 * * * *', /step 90 exceeds the 60 values of the minute field/],
      ['0 */36 * * *', /step 36 exceeds the 24 values of the hour field/],
      ['@reboot', /nicknames are @yearly/],
    ] as const)
      assert.throws(() => new CronExpression(text), { code: 'FUNK_INVALID_ARGUMENT', message }, text);
    assert.throws(() => new CronExpression('@daily', 'Mars/Olympus'), /unknown time zone "Mars\/Olympus"/);
  });
});
