/** Tests how `npm run compare` judges its measurements. */
// Command: npm test
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorKind } from '../../bench/compare/load.ts';
import { judge, type Measurement } from '../../bench/compare/verdict.ts';

const taking = (medianMs: number): Measurement => ({ sent: 100, succeeded: 100, errors: {}, figures: { medianMs } });
const GOOD = taking(10);
const failing = (kind: string, count = 1): Measurement => ({ ...GOOD, errors: { [kind]: count } });
const BROKEN: Measurement = { sent: 0, succeeded: 0, errors: { 'open() failed': 1 }, figures: {} };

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

  it('measures a marked case up to three times, and keeps only a mark that recurs', () => {
    const slow = taking(20);
    assert.equal(judge([GOOD], [GOOD]).needsRepeat, false);
    assert.equal(judge([GOOD], [slow]).needsRepeat, true);
    assert.deepEqual(judge([GOOD, GOOD], [slow, GOOD]).marked, []);
    assert.deepEqual(judge([GOOD, taking(5)], [GOOD, GOOD]).marked, []);
    const { marked, needsRepeat } = judge([GOOD, GOOD, GOOD], [slow, slow, slow]);
    assert.deepEqual({ marked, needsRepeat }, { marked: ['medianMs'], needsRepeat: false });
  });

  it('ignores addresses and times in errors', () => {
    const error = Object.assign(new Error('127.0.0.1:7948 was silent for 2.5 s'), { code: 14 });
    assert.equal(errorKind(error), '14: N was silent for N s');
  });
});
