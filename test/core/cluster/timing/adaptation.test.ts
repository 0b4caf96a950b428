/** Tests when an adaptive cluster changes its timing (docs/reference/timing.md). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Adaptation, type Observation } from '../../../../src/core/cluster/timing/adaptation.ts';
import { RAFT_PROFILES } from '../../../../src/core/raft/config.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import {
  type Durations,
  electionWarning,
  TIMING_PROFILES,
  timingProblem,
} from '../../../../src/model/cluster/timing.ts';
import { DEFAULT_TIMING, TIMING_STEPS } from '../../../../src/model/cluster/timing-steps.ts';

const A = 'a' as NodeId;
const B = 'b' as NodeId;

/** An adaptive cluster that applies every decision immediately. */
class AdaptiveCluster {
  readonly #adaptation = new Adaptation(0);
  #now = 0;
  #state: Pick<Observation, 'timing' | 'cause'>;

  constructor(timing: Durations = DEFAULT_TIMING) {
    this.#state = { timing: { ...timing, clockDrift: 0.02 }, cause: undefined };
  }

  /** Makes the same observation once a second, and returns the changes as `second: lease cause`. */
  observe(seconds: number, observed: Partial<Observation> = {}): string[] {
    const changes: string[] = [];
    for (let second = 1; second <= seconds; second++) {
      this.#now += 1_000;
      const quiet = {
        incidents: 0,
        renewalMs: 100,
        roundMs: this.#state.timing.heartbeatMs,
      };
      const decision = this.#adaptation.decide({ ...quiet, ...this.#state, ...observed }, this.#now);
      if (decision === undefined) continue;
      this.#state = { timing: { ...decision.step, clockDrift: 0.02 }, cause: decision.cause };
      this.#adaptation.onChanged(decision.cause, this.#now);
      changes.push(`${second}: ${decision.step.leaseMs} ${decision.cause}`);
    }
    return changes;
  }
}

describe('adaptive timing', () => {
  it('uses only valid timings, under which shards are served throughout an election', () => {
    for (const timing of [...TIMING_STEPS, ...Object.values(TIMING_PROFILES)]) {
      assert.equal(timingProblem(timing, true), undefined);
      assert.equal(electionWarning({ ...timing, clockDrift: 0.02 }), undefined);
    }
    for (const name of ['fast', 'steady'] as const) {
      const { heartbeatMs, electionMs } = RAFT_PROFILES[name];
      assert.deepEqual({ ...TIMING_PROFILES[name], heartbeatMs, electionMs }, TIMING_PROFILES[name]);
    }
  });

  it('uses the step that fits the round trip, and ignores a brief delay', () => {
    const cluster = new AdaptiveCluster();
    assert.deepEqual([...cluster.observe(2, { roundTripMs: 350 }), ...cluster.observe(60, { roundTripMs: 190 })], []);
    assert.deepEqual(cluster.observe(600, { roundTripMs: 350 }), ['3: 6000 instability', '6: 12000 instability']);
    assert.deepEqual(cluster.observe(600, { roundTripMs: 200 }), ['120: 6000 recovery']);
  });

  it('names the one cause of slowing down that applies', () => {
    const reasonFor = (observed: Partial<Observation>): string => {
      const adaptation = new Adaptation(0);
      const timing = { ...DEFAULT_TIMING, clockDrift: 0.02 };
      const quiet = { timing, cause: undefined, incidents: 0, renewalMs: 100, roundMs: 50 };
      const decisions = [1, 2, 3, 4, 5].map((second) => adaptation.decide({ ...quiet, ...observed }, second * 3_000));
      return decisions.at(-1)?.reason ?? '';
    };
    assert.match(reasonFor({ incidents: 3 }), /lost their leases/);
    assert.match(reasonFor({ renewalMs: 1_500 }), /arrived late/);
    assert.match(reasonFor({ roundTripMs: 250 }), /takes 250 ms/);
  });

  it('slows down after three incidents and then after two, up to the slowest step', () => {
    const cluster = new AdaptiveCluster();
    assert.deepEqual(cluster.observe(5, { incidents: 2 }), []);
    assert.deepEqual(cluster.observe(1, { incidents: 3 }), ['1: 6000 instability']);
    assert.deepEqual(cluster.observe(5, { incidents: 1 }), []);
    assert.deepEqual(cluster.observe(5, { incidents: 2 }), ['1: 12000 instability']);
  });

  it('slows down only if more than one node suffers', () => {
    for (const observed of [
      { incidents: 5, onlyAffectedNode: A },
      { renewalMs: 20_000, renewalNode: A },
    ]) {
      assert.deepEqual(new AdaptiveCluster().observe(600, observed), []);
    }
  });

  it('slows down if the renewals of several nodes are late', () => {
    const cluster = new AdaptiveCluster();
    const changes = [A, A, B, A, B].flatMap((renewalNode) => [
      ...cluster.observe(1, { renewalMs: 2_000, renewalNode }),
      ...cluster.observe(4),
    ]);
    assert.deepEqual(changes, ['1: 6000 instability']);
  });

  it('speeds up although one node keeps suffering, but not if two take turns', () => {
    const suffering = (node: NodeId) => ({ incidents: 1, onlyAffectedNode: node, renewalMs: 5_000, renewalNode: node });
    const one = new AdaptiveCluster(TIMING_STEPS[2]);
    assert.deepEqual(one.observe(600, suffering(A)), ['120: 6000 recovery', '240: 2700 recovery']);
    const two = new AdaptiveCluster(TIMING_STEPS[2]);
    assert.deepEqual(
      [A, B, A, B].flatMap((node) => two.observe(100, suffering(node))),
      [],
    );
  });

  it('slows down before a lease is lost if renewals are often late, but not if they rarely are', () => {
    const cluster = new AdaptiveCluster();
    for (let count = 0; count < 20; count++)
      assert.deepEqual([...cluster.observe(1, { renewalMs: 1_500 }), ...cluster.observe(19)], []);
    assert.deepEqual(new AdaptiveCluster().observe(60, { renewalMs: 1_500 }), ['13: 6000 instability']);
  });

  it('speeds up by one step every two minutes, and waits twice as long after a relapse', () => {
    const cluster = new AdaptiveCluster();
    cluster.observe(2, { incidents: 3 });
    assert.deepEqual(cluster.observe(300), ['120: 6000 recovery', '240: 2700 recovery']);
    cluster.observe(1, { incidents: 3 });
    assert.deepEqual(cluster.observe(300), ['240: 2700 recovery']);
  });

  it('speeds up every 15 seconds if the start of many nodes has slowed it down, unless that has failed before', () => {
    const cluster = new AdaptiveCluster();
    cluster.observe(2, { incidents: 3 });
    const afterStart = { followsStart: true };
    assert.deepEqual(cluster.observe(30, { ...afterStart, roundMs: 2_000 }), []);
    assert.deepEqual(cluster.observe(20, { ...afterStart, incidents: 1 }), ['16: 6000 recovery']);
    assert.deepEqual(cluster.observe(20, afterStart), ['11: 2700 recovery']);
    cluster.observe(1, { incidents: 3 });
    assert.deepEqual(cluster.observe(300, afterStart), ['240: 2700 recovery']);
  });

  it('does not speed up while the faster step would not tolerate the delays', () => {
    for (const delays of [{ roundMs: 900 }, { renewalMs: 2_000 }, { incidents: 1 }])
      assert.deepEqual(new AdaptiveCluster(TIMING_STEPS[1]).observe(600, delays), []);
  });

  it('leaves a timing that is faster than the default', () => {
    assert.deepEqual(new AdaptiveCluster(TIMING_PROFILES.fast).observe(600), ['1: 2700 size']);
  });

  it('continues from a timing that an operator chose', () => {
    assert.deepEqual(new AdaptiveCluster(TIMING_PROFILES.steady).observe(1, { incidents: 3 }), ['1: 6000 instability']);
    assert.deepEqual(new AdaptiveCluster(TIMING_PROFILES.steady).observe(130), ['120: 2700 recovery']);
    assert.deepEqual(new AdaptiveCluster({ ...TIMING_PROFILES.fast, leaseMs: 5_000 }).observe(600), [
      '1: 5000 size',
      '121: 2700 recovery',
    ]);
  });
});
