import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FAST_PACE, followPace } from '../../../src/model/cluster/follow-pace.ts';
import { TIMING_STEPS } from '../../../src/model/cluster/timing-steps.ts';

describe('the pace of non-voters', () => {
  it('slows down with the steps of an adaptive cluster', () => {
    const intervals = TIMING_STEPS.map((step) => followPace({ ...step, clockDrift: 0.02 }).intervalMs);
    assert.deepEqual(intervals, [503, 750, 750]);
  });

  it('stays fast if the election needs the whole lease', () => {
    assert.equal(followPace({ leaseMs: 3_300, heartbeatMs: 100, electionMs: 1_000, clockDrift: 0.02 }), FAST_PACE);
    assert.equal(followPace({ leaseMs: 300, heartbeatMs: 50, electionMs: 250, clockDrift: 0.02 }), FAST_PACE);
  });

  it('O-19: leaves time for a retry before the leader considers the node silent', () => {
    for (let leaseMs = 900; leaseMs < 20_000; leaseMs += 37) {
      const { intervalMs, retryMs, relayDelayMs } = followPace({
        leaseMs,
        heartbeatMs: 50,
        electionMs: 250,
        clockDrift: 0.02,
      });
      assert.ok(intervalMs + retryMs < leaseMs / 3 && relayDelayMs < retryMs, `with a lease of ${leaseMs} ms`);
    }
  });
});
