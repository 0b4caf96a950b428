/** Tests how `npm run compare` judges its measurements. */
// Command: npm test
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorKind } from '../../bench/compare/load.ts';
import { type MeasuredBatch, nextRepeat } from '../../bench/compare/repeats.ts';
import { judge, type Measurement, type Verdict } from '../../bench/compare/verdict.ts';

const taking = (medianMs: number): Measurement => ({ sent: 100, succeeded: 100, errors: {}, figures: { medianMs } });
const GOOD = taking(10);
const failing = (kind: string, count = 1): Measurement => ({ ...GOOD, errors: { [kind]: count } });
const BROKEN: Measurement = { sent: 0, succeeded: 0, errors: { 'open() failed': 1 }, figures: {} };

function judgeRatios(ratios: readonly number[]): Verdict {
  return judge(
    ratios.map(() => GOOD),
    ratios.map((ratio) => taking(10 * ratio)),
  );
}

describe('the verdict of a comparison', () => {
  for (const [what, baseline, candidate, outcome, fails] of [
    ['equal results', [GOOD], [GOOD], 'ok', false],
    ['a slower candidate', [GOOD], [taking(5_000)], 'ok', false],
    ['a hang', [GOOD], [failing('the request hangs')], 'NEW ERRORS', true],
    ['an error that does not recur', [GOOD, GOOD], [failing('A: a'), GOOD], 'NEW ERRORS', true],
    ['a different error', [failing('A: a')], [failing('B: a')], 'NEW ERRORS', true],
    ['a much more frequent error', [failing('A: a')], [failing('A: a', 30)], 'NEW ERRORS', true],
    ['a reworded error', [GOOD, failing('A: a')], [failing('A: b', 4), GOOD], 'errors in both', false],
    ['a broken candidate', [GOOD], [BROKEN], 'NEW ERRORS', true],
    ['a broken baseline', [BROKEN], [GOOD], 'errors in baseline', false],
    ['a case that works on neither side', [BROKEN], [BROKEN], 'BROKEN IN BOTH', true],
  ] as const)
    it(`${fails ? 'fails' : 'passes'} with ${what}`, () => {
      const verdict = judge(baseline, candidate);
      assert.deepEqual([verdict.outcome, verdict.fails], [outcome, fails]);
    });

  it('marks ratios above 1.5, unless the values are too small to measure', () => {
    assert.deepEqual(judge([GOOD], [taking(15)]).marked, []);
    assert.deepEqual(judge([GOOD], [taking(16)]).marked, ['medianMs']);
    assert.deepEqual(judge([taking(0.3)], [taking(0.9)]).marked, []);
  });

  for (const [ratios, isSlower, needsRepeat] of [
    [[1], false, false],
    [[2], false, true],
    [[2, 1], false, false],
    [[4, 1], false, true],
    [[9, 1, 1], false, false],
    [[2, 2], false, true],
    [[2, 2, 2], true, false],
    [[3, 0.9, 3, 3], true, false],
    [[3, 3, 1, 1], false, true],
    [[3, 3, 1, 1, 1], false, false],
  ] as const)
    it(`is ${isSlower ? '' : 'not '}"slower" after the ratios ${ratios.join(', ')}`, () => {
      const verdict = judgeRatios(ratios);
      assert.deepEqual([verdict.isSlower, verdict.needsRepeat], [isSlower, needsRepeat]);
    });

  it('keeps the mark of a case that runs only once', () => {
    const { isSlower, needsRepeat } = judge([GOOD], [taking(20)], true);
    assert.deepEqual([isSlower, needsRepeat], [true, false]);
  });

  it('repeats the least examined and highest marks first, and only failures once the time is up', () => {
    const batchOf = (...ratios: number[]): MeasuredBatch => ({
      rounds: ratios.length,
      verdicts: [judgeRatios(ratios)],
    });
    const batches = [batchOf(1), batchOf(9, 9), batchOf(2), batchOf(3)];
    const failed = { rounds: 1, verdicts: [judge([GOOD], [BROKEN])] };
    assert.equal(nextRepeat(batches, true), batches[3]);
    assert.equal(nextRepeat(batches, false), undefined);
    assert.equal(nextRepeat([...batches, failed], false), failed);
  });

  it('ignores addresses and times in errors', () => {
    const error = Object.assign(new Error('127.0.0.1:7948 was silent for 2.5 s'), { code: 14 });
    assert.equal(errorKind(error), '14: N was silent for N s');
  });
});
