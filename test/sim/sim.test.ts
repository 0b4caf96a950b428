/**
 * Tests complete nodes on a simulated network, with scripted scenarios and with seeds that once failed.
 * many-seeds.test.ts runs many more seeds.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { runCommandLine } from './main.ts';
import { ETCD_STORIES } from './stories/etcd-stories.ts';
import { LEASE_STORIES } from './stories/lease-stories.ts';
import { OWNERSHIP_STORIES } from './stories/ownership-stories.ts';
import { extendFaultPeriod, type SimulationOptions } from './runs/options.ts';
import { playScenario, SCENARIOS } from './stories/scenarios.ts';
import { violatedInvariant, shrink } from './runs/shrink.ts';
import { type RunReport, runSeed } from './runs/swarm.ts';
import { distribution, Tally } from './runs/tally.ts';

const SCENARIO_SEEDS = budget({ quick: 1, full: 3, long: 100 });
/** Seeds that once violated an invariant. */
const CORPUS: readonly number[] = [7038, 7218, 100198, 100578, 101597, 101955, 102024, 1502686150];

describe('simulated clusters: scenarios', () => {
  for (const scenario of [...SCENARIOS, ...LEASE_STORIES, ...OWNERSHIP_STORIES, ...ETCD_STORIES]) {
    it(scenario.name, (t) => {
      const times = Array.from({ length: SCENARIO_SEEDS }, (_, i) => playScenario(scenario, i + 1).tookMs);
      t.diagnostic(distribution(times));
    });
  }
});

describe('the swarm simulator', () => {
  it('I-32: produces the same history for the same seed', () => {
    for (const seed of [3, 11, 28]) assert.equal(runSeed(seed).hash, runSeed(seed).hash);
  });

  it('runs from the command line, and prints a summary', async () => {
    const lines: string[] = [];
    assert.equal(await runCommandLine(['--seeds', '2', '--from', '4'], (text) => lines.push(text)), 0);
    assert.match(lines.at(-1) ?? '', /^2 seeds, .* operations checked, .* no violation$/);
  });

  it('shrinks a failing seed while it still violates the same invariant', () => {
    const whole = runSeed(14);
    const culprit = whole.planned[1];
    assert.ok(culprit !== undefined && whole.planned.length > 3);
    // Pretend that every run that includes this fault fails.
    const run = (_seed: number, overrides: Partial<SimulationOptions>): RunReport => {
      const options = { ...whole.options, ...overrides };
      const planned = options.schedule ?? whole.planned;
      const isHarmed = planned.some(({ number }) => number === culprit.number);
      const failure = isHarmed ? `v12-3 did harm at ${options.faultsForMs}: again` : undefined;
      return { ...whole, options, planned, failure };
    };
    const shrunk = shrink(14, {}, run);
    assert.ok(shrunk !== undefined);
    assert.deepEqual(shrunk.report.planned, [{ ...culprit, at: 0 }]);
    const { voters, clients, shards } = shrunk.report.options;
    assert.deepEqual([voters, clients, shards], [1, 0, 3]);
    assert.equal(
      violatedInvariant('v12-3 could not leave gracefully'),
      violatedInvariant('vff-0 could not leave gracefully'),
    );
    for (const other of ['healing: a', 'I-33: a', 'InvariantError: I-15: a', 'InvariantError: a'])
      assert.notEqual(violatedInvariant('I-5: a'), violatedInvariant(other));
    assert.equal(violatedInvariant('I-5: index 7'), violatedInvariant('InvariantError: I-5: index 8\n    at it'));
  });

  it('finds no violation with the seeds that once failed', () => {
    const tally = new Tally();
    for (const seed of CORPUS) tally.add(runSeed(seed));
    assert.deepEqual(tally.violations, []);
  });

  it('O-27: allows for the delayed failover of an adaptive cluster when it waits for recovery', () => {
    const seed = 1502689049;
    assert.equal(runSeed(seed, { overrides: extendFaultPeriod(seed, 3.7) }).failure, undefined);
  });
});
