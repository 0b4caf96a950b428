import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { deadlineIn, earlierDeadline, remainingMsUntil } from '../../src/io/deadlines.ts';

// Each test file runs in its own process, so this affects no other test.
process.env['TZ'] = 'Europe/Berlin';

describe('gRPC deadlines', () => {
  it('are correct during the hour that repeats when daylight saving time ends', (t) => {
    for (const time of ['2026-10-25T00:59:59Z', '2026-10-25T01:30:00Z']) {
      const now = t.mock.method(Date, 'now', () => Date.parse(time));
      assert.equal(deadlineIn(5_000).getTime(), Date.parse(time) + 5_000);
      assert.equal(remainingMsUntil(deadlineIn(5_000)), 5_000);
      now.mock.restore();
    }
  });

  it('leave no time once they have passed, and unlimited time if there is none', () => {
    assert.equal(remainingMsUntil(new Date(0)), 0);
    assert.equal(remainingMsUntil(Number.POSITIVE_INFINITY), Number.POSITIVE_INFINITY);
  });

  it('are compared by time', () => {
    assert.equal(earlierDeadline(1_000, new Date(2_000)).getTime(), 1_000);
    assert.equal(earlierDeadline(Number.POSITIVE_INFINITY, new Date(2_000)).getTime(), 2_000);
  });
});
