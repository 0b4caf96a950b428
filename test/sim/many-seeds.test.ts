/**
 * Whole nodes with seeds that no run has tried: at least so many seeds and so many simulated hours, on all cores.
 * `FUNKNODE_SIM_FROM=4711` asks for those of another run.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { replayOf } from './main.ts';
import { runParallel } from './parallel.ts';
import { firstSeedOfTests } from './seeds-for.ts';
import type { RunReport } from './swarm.ts';
import { distribution, Tally } from './tally.ts';

const SEEDS_LEAST = budget({ full: 120, long: 10_000 });
const SIMULATED_MS_LEAST: number = SEEDS_LEAST * 72_000;
/** Seeds draw 10 to 25 s with faults. With this factor a run lasts 72 s on average. */
const LONGER = 3.7;
const WORKERS_MAX = 4;
/** The seeds give way to all other tests. On a slow machine a quarter of them must do after this time, so that the whole run keeps its limit. */
const PATIENCE_MS: number = budget({ full: 10 * 60_000, long: Number.POSITIVE_INFINITY });

describe('simulated clusters: many seeds', () => {
  it('every promise is kept, and everything heals, in new seeds', async (t) => {
    const tally = new Tally();
    const from = firstSeedOfTests();
    const startedAt = performance.now();
    const onReport = (report: RunReport): void => {
      tally.add(report);
      if (report.failure !== undefined)
        t.diagnostic(`to see it again: ${replayOf(report.seed, { longer: String(LONGER), with: '{}' })}`);
    };
    await runParallel({
      from,
      workers: Math.min(WORKERS_MAX, availableParallelism()),
      settings: { longer: LONGER, overrides: {} },
      onReport,
      isEnough: (begun) =>
        (begun >= SEEDS_LEAST && tally.simulatedMs >= SIMULATED_MS_LEAST) ||
        (begun >= SEEDS_LEAST / 4 && performance.now() - startedAt > PATIENCE_MS),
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
