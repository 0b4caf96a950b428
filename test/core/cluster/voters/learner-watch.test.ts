import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Consensus } from '../../../../src/core/cluster/replica/consensus.ts';
import { LearnerWatch } from '../../../../src/core/cluster/voters/learner-watch.ts';
import type { MemberId } from '../../../../src/model/ids.ts';

/** Adds one silent learner after another, and returns the seconds after which each is considered unreachable. */
function measureTimeouts(leaseMs: number | undefined, count: number): number[] {
  const watch = new LearnerWatch();
  let now = 0;
  return Array.from({ length: count }, (_, at) => {
    const learner = `n${at}@data` as MemberId;
    const raft = { configuration: { learners: [learner] } } as unknown as Consensus;
    const addedAt = now;
    watch.observe(raft, leaseMs, now);
    while (!watch.isUnreachable(learner, now)) now += 500;
    return (now - addedAt) / 1_000;
  });
}

describe('a silent learner', () => {
  it('gets more time under a longer lease, up to a limit', () => {
    const timeouts = [900, 2_700, 6_000, 12_000, 60_000].flatMap((leaseMs) => measureTimeouts(leaseMs, 1));
    assert.deepEqual(timeouts, [3, 3, 7, 13.5, 13.5]);
  });

  it('gets more time if it has replaced other silent learners', () => {
    assert.deepEqual(measureTimeouts(2_700, 6), [3, 6, 9, 12, 13.5, 13.5]);
  });

  it('gets no more time while a voter is waiting to stop', () => {
    assert.deepEqual(measureTimeouts(undefined, 3), [3, 3, 3]);
  });
});
