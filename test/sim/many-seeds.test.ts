/** Runs complete nodes on all cores, with a range of seeds that the seed of the test run selects. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { describe, it } from 'node:test';
import { budget, TEST_SEED } from '../budget.ts';
import { replayCommand } from './main.ts';
import { runParallel, type SeedReport } from './runs/parallel.ts';
import { seedRangeStart } from './runs/seed-ranges.ts';
import { distribution, Tally } from './runs/tally.ts';

const SEEDS = budget({ full: 60, long: 10_000 });
/** Each seed injects faults for 10 to 25 s. With this factor, a run lasts 72 s on average. */
const LONGER = 3.7;
const WORKERS_MAX = 4;

describe('simulated clusters: many seeds', () => {
  it('satisfy all invariants and recover with new seeds', async (t) => {
    const tally = new Tally();
    const from = seedRangeStart(TEST_SEED);
    const startedAt = performance.now();
    const onReport = (report: SeedReport): void => {
      tally.add(report);
      if (report.failure !== undefined)
        t.diagnostic(`to see it again: ${replayCommand(report.seed, { longer: String(LONGER), with: '{}' })}`);
    };
    await runParallel({
      from,
      workers: Math.min(WORKERS_MAX, availableParallelism()),
      settings: { longer: LONGER, overrides: {} },
      onReport,
      isEnough: (started) => started >= SEEDS,
    });
    const { reports } = tally;
    t.diagnostic(`seeds ${from} to ${from + reports.length - 1}: ${tally.text()}`);
    t.diagnostic(`${(tally.simulatedMs / 3_600_000).toFixed(1)} hours, in ${seconds(performance.now() - startedAt)} s`);
    t.diagnostic(`formed in ${distribution(reports.flatMap(({ formedMs }) => formedMs ?? []))}`);
    t.diagnostic(`healed in ${distribution(reports.flatMap(({ healedMs }) => healedMs ?? []))}`);
    assert.deepEqual(tally.violations, []);
    // Without operations the runs would prove nothing.
    assert.ok(tally.operations > 50 * reports.length, tally.text());
  });
});

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(0);
}
