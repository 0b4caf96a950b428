import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { parseRequestTimeout, parseTimeout } from '../../../cmd/funkctl/options.ts';
import { readOption } from '../../../src/config/option-table.ts';
import { formatDuration, formatExactDuration, parseDuration } from '../../../src/model/text/durations.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

describe('parseDuration', () => {
  it('accepts every unit, fractions and combinations', () => {
    const expected = {
      '150ms': 150,
      '1.5s': 1_500,
      '16.1s': 16_100,
      '5m': 300_000,
      '30d': 30 * DAY_MS,
      '2h00m': 2 * HOUR_MS,
      '1m500ms': 60_500,
      '89d 23h': 90 * DAY_MS - HOUR_MS,
      '1d 2h 3m 4s': DAY_MS + 2 * HOUR_MS + 184_000,
    };
    for (const [text, ms] of Object.entries(expected)) assert.equal(parseDuration(text), ms, text);
  });

  it('rejects other text, repeated or ascending units, and overflow', () => {
    const invalid = ['', ' ', '5', 's', '5 s', '-1s', '1w', '1h30', '5m5m', '30m1h', '1e3s', `${'9'.repeat(400)}s`];
    for (const text of invalid) assert.equal(parseDuration(text), undefined, text);
  });

  it('parses the output of each formatter to within its smallest unit', async () => {
    const lastUnitMs = (text: string): number => parseDuration(`1${/[a-z]+$/.exec(text)?.[0]}`) ?? 0;
    const times = fc.oneof(fc.nat(70_000), fc.nat(2 * DAY_MS), fc.integer({ min: 0, max: 4_000 * DAY_MS }));
    await fc.assert(
      fc.property(times, (ms) => {
        assert.equal(parseDuration(formatExactDuration(ms)), ms);
        for (const text of [formatDuration(ms), formatDuration(ms, 'short')])
          assert.ok(Math.abs((parseDuration(text) ?? Number.NaN) - ms) < lastUnitMs(text), text);
      }),
      { numRuns: 1_000 },
    );
  });
});

describe('the duration formatters', () => {
  it('choose units that suit the duration, and never print a negative time', () => {
    const times = [-5, 400, 12_000, 185_000, 2 * HOUR_MS, DAY_MS + 184_000];
    assert.deepEqual(
      times.map((ms) => formatDuration(ms)),
      ['0.0s', '0.4s', '12s', '3m05s', '2h00m', '1d 0h'],
    );
    assert.deepEqual(
      times.map((ms) => formatDuration(ms, 'short')),
      ['0s', '0s', '12s', '3m', '2h', '1d'],
    );
  });
});

describe('durations in the programs', () => {
  it('have the same syntax in funkctl and funknode', () => {
    for (const text of ['30d', '2h00m', '4d 3h'])
      assert.deepEqual(readOption('reconnectTimeout', text), { value: parseTimeout(text) }, text);
  });

  it('are limited to the maximum timer delay in funkctl’s request timeout', () => {
    assert.equal(parseRequestTimeout('24d'), 24 * 86_400_000);
    assert.throws(() => parseRequestTimeout('25d'), /24d or less/);
  });

  it('treat a bare number as seconds in funkctl and as milliseconds in the library, and reject it in funknode', () => {
    assert.equal(parseTimeout('900'), 900_000);
    assert.deepEqual(readOption('lease', 900), { value: 900 });
    assert.match(JSON.stringify(readOption('lease', '900')), /add a unit: 900ms or 900s/);
  });
});
