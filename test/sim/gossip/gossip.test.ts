/**
 * Tests gossip on its own in virtual time: its invariants in seeded random histories, and its measured behavior against
 * the formulas in the papers.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SwimEvent, SwimMember } from '../../../src/core/swim/messages.ts';
import { budget } from '../../budget.ts';
import { GossipCheckers, isConverged, type Watched } from './checkers.ts';
import { runCommandLine } from './main.ts';
import { DETECTORS, form, measureAlarms, measureDeath, measureSlowness, measureSpread } from './measures.ts';
import { runSwarm } from './swarm.ts';
import { percentile } from './figures.ts';
import { measureRefusals, measureRejection } from './refusals.ts';
import {
  contactRate,
  expectedDetectionPeriods,
  expectedSpreadMs,
  expectedVerdictMs,
  LAN,
  probeFailureChance,
} from './theory.ts';
import { GossipWorld, type Observation } from './world.ts';

const SWARM = {
  seeds: budget({ full: 10, long: 400 }),
  limits: { nodesLeast: 3, nodesMost: budget({ full: 32, long: 120 }), lossMost: 0.3 },
};

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function assertWithin(value: number, expected: number, share: number, what: string): void {
  assert.ok(Math.abs(value / expected - 1) <= share, `${what}: ${value.toFixed(3)}, expected ${expected.toFixed(3)}`);
}

describe('simulated gossip: histories', () => {
  it('are identical for the same seed, and differ between seeds', () => {
    const limits = { nodesLeast: 8, nodesMost: 20, lossMost: 0.3 };
    const hashes = [1, 2, 3].map((seed) => runSwarm(seed, limits).hash);
    assert.deepEqual(
      [1, 2, 3].map((seed) => runSwarm(seed, limits).hash),
      hashes,
    );
    assert.equal(new Set(hashes).size, 3);
  });

  it(`from ${SWARM.seeds} seeds never resurrect a member or lower an incarnation, stay within limits, and converge (G-1 to G-4, G-10)`, (t) => {
    const failures: string[] = [];
    const healed: number[] = [];
    const agreed: number[] = [];
    let returns = 0;
    let forgottenReturns = 0;
    let minutes = 0;
    for (let seed = 1; seed <= SWARM.seeds; seed++) {
      try {
        const report = runSwarm(seed, SWARM.limits);
        healed.push(report.healedMs);
        agreed.push(report.agreedMs);
        returns += report.returns;
        forgottenReturns += report.forgottenReturns;
        minutes += report.simulatedMs / 60_000;
      } catch (error) {
        failures.push(`seed ${seed}: ${(error as Error).message}`);
      }
    }
    healed.sort((a, b) => a - b);
    agreed.sort((a, b) => a - b);
    const middle = healed.length >> 1;
    t.diagnostic(
      `${minutes.toFixed(0)} simulated minutes; ${returns} returns by own incarnation, ${forgottenReturns} of members long forgotten`,
    );
    t.diagnostic(`same members for all after ${healed[middle]} ms (median), ${healed.at(-1)} ms (most)`);
    t.diagnostic(`same incarnations for all after ${agreed[middle]} ms (median), ${agreed.at(-1)} ms (most)`);
    assert.deepEqual(failures, []);
  });
});

describe('the gossip checkers', () => {
  const { swim } = new GossipWorld({ seed: 1 }).start(1);
  const member = (state: SwimMember['state'], incarnation: number): SwimMember => ({
    ...swim.self,
    name: 'n2',
    state,
    incarnation,
  });

  /** Feeds the checkers these events about n2, as observed by one node. n2 itself has had incarnations up to 5. */
  function show(...events: readonly SwimEvent[]): void {
    let tell: (seen: Observation) => void = () => undefined;
    const world = new GossipWorld({ seed: 1 });
    const observer = world.start(1);
    const subject = world.start(2);
    const watched: Watched = {
      nodes: world.nodes,
      watch: (watcher) => {
        tell = watcher;
        return () => true;
      },
    };
    assert.ok(new GossipCheckers(watched) instanceof GossipCheckers);
    tell({ at: 0, observer: subject, event: { kind: 'refuted', incarnation: 5 } });
    for (const event of events) tell({ at: 1, observer, event });
  }

  it('accept a death followed by a return with a higher incarnation', () => {
    show(
      { kind: 'memberJoined', member: member('alive', 3) },
      { kind: 'memberLeft', member: member('dead', 3) },
      { kind: 'memberJoined', member: member('alive', 4) },
    );
  });

  it('detect a resurrection without refutation, a decreasing incarnation, and an incarnation that the member never had', () => {
    const dead: SwimEvent = { kind: 'memberLeft', member: member('dead', 3) };
    const joined: SwimEvent = { kind: 'memberJoined', member: member('alive', 3) };
    assert.throws(() => show(joined, dead, joined), /without a refutation/);
    assert.throws(() => show({ kind: 'memberUpdated', member: member('alive', 4) }, dead), /from incarnation 4 to 3/);
    assert.throws(() => show({ kind: 'memberJoined', member: member('alive', 6) }), /never exceeded 5/);
  });
});

describe('simulated gossip: measurements', () => {
  const NODES = 48;

  it('an update spreads at least five times as fast as an epidemic that waits for the gossip timer', (t) => {
    for (const loss of [0, 0.3]) {
      const times: number[] = [];
      for (const seed of [1]) {
        const formed = form(NODES, { seed, loss });
        for (let i = 0; i < 16; i++) {
          times.push(measureSpread(formed, i).times[Math.floor(NODES * 0.9) - 1] as number);
          formed.world.run(3_000);
        }
      }
      const expected = expectedSpreadMs(contactRate(LAN, loss), NODES, Math.floor(NODES * 0.9) + 1);
      t.diagnostic(
        `90 % of ${NODES} at ${loss * 100} % loss: ${mean(times).toFixed(0)} ms, theory ${expected.toFixed(0)} ms`,
      );
      assert.ok(5 * mean(times) < expected, 'time until nine of ten know');
    }
  });

  it('a dead member is probed, suspected and declared dead at the times that SWIM and Lifeguard predict', (t) => {
    const formed = form(NODES, { seed: 5 });
    const deaths = Array.from({ length: 24 }, (_, i) => measureDeath(formed, i));
    const periods = mean(deaths.map(({ probedMs }) => Math.ceil(probedMs / LAN.probeIntervalMs)));
    const verdict = mean(deaths.map(({ firstMs }) => firstMs));
    const expected = expectedVerdictMs(LAN, NODES);
    t.diagnostic(`first probed in period ${periods.toFixed(2)} (SWIM: ${expectedDetectionPeriods(NODES).toFixed(2)})`);
    t.diagnostic(`first verdict after ${verdict.toFixed(0)} ms (theory ${expected.toFixed(0)} ms)`);
    // The mean of 24 samples from this geometric distribution has a standard error of a fifth of a period.
    assertWithin(periods, expectedDetectionPeriods(NODES), 0.3, 'periods until a probe hits the dead');
    assertWithin(verdict, expected, 0.1, 'time until the first verdict');
    for (const { suspectedMs, probedMs, firstMs, allMs } of deaths) {
      assert.ok(suspectedMs >= probedMs && firstMs > suspectedMs && allMs >= firstMs);
      assert.ok(allMs - firstMs < 2_000, 'the verdict is all over the cluster soon');
    }
  });

  it('all members learn of a death in about a second if the host refuses connections, and a quick restart is not reported as a death', () => {
    // Lost probes are retried, so the limit is higher with packet loss.
    for (const [loss, withinMs] of [
      [0, 1_100],
      [0.1, 1_500],
    ] as const) {
      const deaths = measureRefusals({ nodes: 10, loss, seeds: 3, each: 5, forMs: Number.POSITIVE_INFINITY });
      const medianMs = percentile(deaths.allMs, 0.5);
      assert.ok(medianMs <= withinMs, `${medianMs} ms at ${loss * 100} % loss`);
      const restarts = measureRefusals({ nodes: 10, loss, seeds: 3, each: 5, forMs: 900 });
      assert.equal(restarts.reported, 0);
    }
  });

  it('a firewall that rejects one member, or briefly rejects all, causes no false deaths', () => {
    for (const whom of ['one', 'all'] as const)
      assert.equal(measureRejection({ nodes: 10, seeds: 3, forMs: whom === 'one' ? 20_000 : 800, whom }), 0);
  });

  it('probes of live members fail at the rate that the paper predicts, without causing false deaths', (t) => {
    const formed = form(NODES, { seed: 9, loss: 0.3, settings: { tcpPing: false, awarenessMaxMultiplier: 1 } });
    const alarms = measureAlarms(formed, 60);
    const share = alarms.probesFailed / alarms.probes;
    const expected = probeFailureChance(0.3, LAN.indirectChecks);
    t.diagnostic(
      `${(share * 100).toFixed(1)} % of probes failed at 30 % loss, SWIM §3.1: ${(expected * 100).toFixed(1)} %`,
    );
    assertWithin(share, expected, 0.1, 'share of failed probes');
    const lossy = measureAlarms(form(NODES, { seed: 9, loss: 0.25 }), 60);
    t.diagnostic(
      `at 25 % loss ${lossy.suspicions} suspicions and ${lossy.deaths} deaths in ${lossy.nodeHours.toFixed(1)} node-hours`,
    );
    assert.equal(lossy.deaths, 0);
  });

  it('slow members cause false deaths of healthy members with plain SWIM, but not with Lifeguard', (t) => {
    const slowness = { count: 32, slow: 6, slowMs: 16_000, wellMs: 1_000, seconds: 80, how: 'clogged' } as const;
    const swim = measureSlowness({ seed: 3, settings: DETECTORS.swim }, slowness);
    const lifeguard = measureSlowness({ seed: 3, settings: DETECTORS.lifeguard }, slowness);
    t.diagnostic(
      `false deaths in ${swim.nodeHours.toFixed(1)} node-hours: SWIM ${swim.deaths}, with Lifeguard ${lifeguard.deaths}`,
    );
    assert.ok(swim.deaths > 10);
    assert.ok(lifeguard.deaths * 20 <= swim.deaths);
  });

  it('paused members do not suspect others when they resume', () => {
    const slowness = { count: 32, slow: 6, slowMs: 3_000, wellMs: 1_000, seconds: 60, how: 'paused' } as const;
    assert.equal(measureSlowness({ seed: 4 }, slowness).suspicions, 0);
  });

  it('the command line prints the tables, and rejects a loss rate above one half', () => {
    const lines: string[] = [];
    const words = '--nodes 6,8 --loss 0,0.1 --seeds 1 --spreads 2 --deaths 1 --seconds 5';
    runCommandLine(words.split(' '), (text) => lines.push(text));
    assert.match(lines.join('\n'), /\| 8 \| 10 % \| 2 \|/);
    assert.doesNotMatch(lines.join('\n'), /NaN|undefined|Infinity/);
    assert.throws(
      () => runCommandLine(['--loss', '2'], () => undefined),
      /--loss requires comma-separated numbers from 0 to 0.5/,
    );
  });

  it('100 members join through one address and converge', (t) => {
    const { world, formedMs } = form(100, { seed: 1 });
    t.diagnostic(`all saw all ${formedMs} ms after the last start`);
    assert.ok(isConverged(world));
  });
});
