/** Tests the per-method counts for metrics. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CallTally } from '../../../src/io/grpc/call-tally.ts';

test('every finished call is counted by its status and timed once, however many finish together', async (t) => {
  t.mock.method(performance, 'now', () => 1_000);
  const tally = new CallTally();
  for (let i = 0; i < 150; i++) tally.finish(i < 100 ? 0 : 14, i < 100 ? 999 : 800);
  await Promise.resolve();
  assert.deepEqual([tally.finished[0], tally.finished[14], tally.seconds.count], [100, 50, 150]);
  assert.deepEqual(tally.seconds.buckets.slice(4, 6), [
    { le: 0.1, count: 100 },
    { le: 0.25, count: 150 },
  ]);
});
