/**
 * Runs complete nodes with previously untried seeds on all cores, for a minimum number of seeds and simulated hours.
 * Set `FUNKNODE_SIM_FROM=4711` to repeat the seeds of another run.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { replayCommand } from './main.ts';
import { runParallel, type SeedReport } from './parallel.ts';
import { firstSeedOfTests } from './seeds-for.ts';
import { distribution, Tally, unrepeatedText } from './tally.ts';

const SEEDS_MIN = budget({ full: 60, long: 10_000 });
const SIMULATED_MS_MIN: number = SEEDS_MIN * 72_000;
/** Each seed injects faults for 10 to 25 s. With this factor, a run lasts 72 s on average. */
const LONGER = 3.7;
const WORKERS_MAX = 4;
/**
 * The seeds run at a lower priority than all other tests. After this time, half of them is enough, and after twice
 * this time, a sixth. This keeps the file within its timeout on a slow machine.
 */
const TIME_BUDGET_MS: number = budget({ full: 5 * 60_000, long: Number.POSITIVE_INFINITY });

describe('simulated clusters: many seeds', () => {
  it('satisfy all invariants and recover with new seeds', async (t) => {
    const tally = new Tally();
    const from = firstSeedOfTests();
    const startedAt = performance.now();
    const onReport = (report: SeedReport): void => {
      tally.add(report);
      const unrepeated = unrepeatedText(report);
      if (unrepeated !== undefined) t.diagnostic(unrepeated);
      if (report.failure !== undefined)
        t.diagnostic(`to see it again: ${replayCommand(report.seed, { longer: String(LONGER), with: '{}' })}`);
    };
    await runParallel({
      from,
      workers: Math.min(WORKERS_MAX, availableParallelism()),
      settings: { longer: LONGER, overrides: {} },
      onReport,
      isEnough: (begun) =>
        (begun >= SEEDS_MIN && tally.simulatedMs >= SIMULATED_MS_MIN) ||
        (begun >= SEEDS_MIN / 2 && performance.now() - startedAt > TIME_BUDGET_MS) ||
        (begun >= SEEDS_MIN / 6 && performance.now() - startedAt > 2 * TIME_BUDGET_MS),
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
