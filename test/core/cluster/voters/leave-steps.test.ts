/** Tests the order and timing of the steps of a graceful stop. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type LeaveInput, LeaveSteps } from '../../../../src/core/cluster/voters/leave-steps.ts';
import type { RequestId } from '../../../../src/model/ids.ts';

const BUSY: LeaveInput = {
  hasOthers: true,
  mustDrain: true,
  mustReleaseFirst: false,
  isDrained: false,
  mustRetire: true,
};
const FREE: LeaveInput = {
  hasOthers: false,
  mustDrain: true,
  mustReleaseFirst: false,
  isDrained: false,
  mustRetire: false,
};

function newLeave(): LeaveSteps {
  return new LeaveSteps(1 as RequestId, 0, 500);
}

describe('a graceful stop', () => {
  it('can pause without a deadline after the drain, and then gets the full time to give up its vote', () => {
    const leaving = newLeave();
    const drained = { ...BUSY, isDrained: true };
    assert.deepEqual(leaving.evaluate({ ...BUSY, mustPause: true }, 0), ['drain']);
    assert.deepEqual(leaving.evaluate({ ...drained, mustPause: true }, 100), ['stopServing', 'pause']);
    assert.equal(leaving.nextDeadline(), Number.POSITIVE_INFINITY);
    assert.deepEqual(leaving.evaluate({ ...drained, mustPause: true }, 9_000), []);
    assert.deepEqual(leaving.evaluate(drained, 10_000), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate(drained, 13_999), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate(drained, 14_000), ['release', 'leaveGossip']);
  });

  it('extends the drain while the leader is overdue, up to the release timeout, unless the stop is hurried', () => {
    const givesUpAt = (overdueUntil: number, isHurried = false): number => {
      const leaving = new LeaveSteps(1 as RequestId, 0, 500, 5_000);
      for (let now = 0; now < 60_000; now += 50) {
        leaving.evaluate({ ...BUSY, isHurried, isLeaderOverdue: now <= overdueUntil }, now);
        if (leaving.phase !== 'draining') return now;
      }
      return Number.POSITIVE_INFINITY;
    };
    assert.deepEqual([givesUpAt(0), givesUpAt(1_200), givesUpAt(60_000)], [1_500, 2_700, 6_500]);
    assert.equal(givesUpAt(60_000, true), 650);
  });

  it('that keeps its shards for a restart stops serving before giving up its vote, once another node is leader', () => {
    const facts = { ...BUSY, mustDrain: false };
    const leaving = new LeaveSteps(1 as RequestId, 0, 500);
    assert.deepEqual(leaving.evaluate(facts, 0), ['requestRetirement'], 'it leads');
    assert.deepEqual(leaving.evaluate({ ...facts, mustReleaseFirst: true }, 100), ['stopServing']);
    assert.deepEqual(leaving.evaluate({ ...facts, mustReleaseFirst: true }, 250), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate({ ...facts, mustRetire: false }, 300), ['release', 'leaveGossip']);
  });

  it('stops waiting to hand over shards and the vote after 1,050 ms if stand-ins can restore the quorum', () => {
    const leaving = newLeave();
    const hurried = { ...BUSY, isHurried: true };
    assert.deepEqual(leaving.evaluate(hurried, 0), ['drain']);
    assert.equal(leaving.nextDeadline(), 650);
    assert.deepEqual(leaving.evaluate(hurried, 650), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate(hurried, 900), ['requestRetirement']);
    assert.equal(leaving.nextDeadline(), 1_050);
    assert.deepEqual(leaving.evaluate(hurried, 1_050), ['release', 'leaveGossip']);
    assert.ok(leaving.nextDeadline() > 1_050);
  });

  it('waits only briefly without a leader, and extends the wait once there is one', () => {
    const leaderless = { ...BUSY, leaderlessUntil: 750 };
    const orphan = newLeave();
    const rescued = newLeave();
    for (const leaving of [orphan, rescued]) assert.deepEqual(leaving.evaluate(leaderless, 0), ['drain']);
    assert.equal(orphan.nextDeadline(), 750);
    assert.deepEqual(orphan.evaluate(leaderless, 750), ['release', 'leaveGossip']);
    assert.deepEqual(rescued.evaluate(BUSY, 750), []);
    assert.equal(rescued.nextDeadline(), 1_500);
  });

  it('retries early if that is likely to help, but only once', () => {
    const leaving = newLeave();
    const drained = { ...BUSY, mustDrain: false, earlyRetryAt: 100 };
    assert.deepEqual(leaving.evaluate(drained, 0), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate(drained, 1), []);
    assert.equal(leaving.nextDeadline(), 100);
    assert.deepEqual(leaving.evaluate(drained, 100), ['requestRetirement']);
    assert.deepEqual(leaving.evaluate(drained, 101), []);
    assert.equal(leaving.nextDeadline(), 350);
  });

  it('hands over the shards, gives up the vote, releases the lease, and then leaves gossip', () => {
    const leaving = newLeave();
    assert.deepEqual(leaving.evaluate(BUSY, 0), ['drain']);
    assert.deepEqual(leaving.evaluate(BUSY, 100), []);
    assert.deepEqual(leaving.evaluate({ ...BUSY, isDrained: true }, 200), ['requestRetirement']);
    assert.equal(leaving.phase, 'retiring');
    assert.deepEqual(leaving.evaluate({ ...BUSY, isDrained: true, mustRetire: false }, 300), [
      'release',
      'leaveGossip',
    ]);
    assert.equal(leaving.phase, 'leaving');
    leaving.onLeftGossip();
    assert.equal(leaving.phase, 'gone');
  });

  it('retries the request to the leader every 250 ms', () => {
    const leaving = newLeave();
    leaving.evaluate(BUSY, 0);
    const facts = { ...BUSY, isDrained: true };
    const asked: number[] = [];
    for (let now = 10; now < 1_000; now += 10)
      if (leaving.evaluate(facts, now).includes('requestRetirement')) asked.push(now);
    assert.deepEqual(asked, [10, 260, 510, 760]);
    assert.equal(leaving.nextDeadline(), 1_010);
  });

  it('neither drains nor contacts a leader if the node is alone', () => {
    assert.deepEqual(newLeave().evaluate(FREE, 0), ['release', 'leaveGossip']);
  });

  it('continues draining after releasing its last shard, until other nodes serve it', () => {
    const leaving = newLeave();
    leaving.evaluate(BUSY, 0);
    assert.deepEqual(leaving.evaluate({ ...BUSY, mustDrain: false }, 100), []);
    assert.equal(leaving.phase, 'draining');
    assert.deepEqual(leaving.evaluate({ ...BUSY, mustDrain: false, isDrained: true }, 400), ['requestRetirement']);
  });

  it('does not drain if the node initially serves no shards, even if it gets some later', () => {
    const leaving = newLeave();
    assert.deepEqual(leaving.evaluate({ ...BUSY, mustDrain: false }, 0), ['requestRetirement']);
  });

  it('skips each step that times out, and always completes', () => {
    const leaving = newLeave();
    const steps: string[] = [];
    for (let now = 0; now < 13_000; now += 10)
      steps.push(...leaving.evaluate(BUSY, now).map((step) => `${step}@${now}`));
    assert.deepEqual(
      steps.filter((step) => !step.startsWith('requestRetirement')),
      ['drain@0', 'release@5500', 'leaveGossip@5500', 'done@12500'].concat(
        steps.filter((step) => step.startsWith('done@') && step !== 'done@12500'),
      ),
    );
    assert.ok(steps.includes('requestRetirement@1500'));
  });

  it('O-23: waits for shards for twice the time that an application may take to release them', () => {
    const leaving = new LeaveSteps(1 as RequestId, 0, 30_000);
    leaving.evaluate(BUSY, 0);
    assert.deepEqual(leaving.evaluate(BUSY, 60_499), []);
    assert.deepEqual(leaving.evaluate(BUSY, 60_500), ['requestRetirement']);
  });
});
