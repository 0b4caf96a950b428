import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { backoffMs } from '../../src/base/backoff.ts';

describe('backoffMs', () => {
  it('doubles the delay up to the maximum, for any number of retries', () => {
    const delays = [0, 1, 2, 3, 5_000].map((retries) => backoffMs(retries, 100, 500));
    assert.deepEqual(delays, [100, 200, 400, 500, 500]);
    assert.equal(backoffMs(5_000, 0, 0), 0);
  });
});
