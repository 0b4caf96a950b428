/** Checks with fixed and new seeds that simulated clusters make progress while faults remain (I-37). */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget, TEST_SEED } from '../budget.ts';
import { replayCommand } from './main.ts';
import { seedRangeStart } from './runs/seed-ranges.ts';
import { runSeed } from './runs/swarm.ts';

const FIXED_SEEDS: Readonly<Record<string, number>> = {
  'a flapping link': 1,
  'a stuck spare': 19,
  'slow disks': 28,
};
/** Seeds that have failed, which the soak repeats. */
const PAST_SEEDS: readonly number[] = [5_053, 5_059, 6_117, 6_353, 7_172, 20_893];
const NEW_SEEDS = budget({ quick: 0, full: 60, long: 1_000 });

function check(seed: number): void {
  const { failure } = runSeed(seed, { overrides: { checksProgress: true } });
  assert.equal(failure, undefined, replayCommand(seed, { longer: '1', with: '{}', progress: true }));
}

describe('simulated clusters with permanent faults', () => {
  for (const [name, seed] of Object.entries(FIXED_SEEDS)) it(`make progress despite ${name}`, () => check(seed));

  it('make progress with new seeds', { skip: NEW_SEEDS === 0 && 'runs in the soak' }, () => {
    for (const seed of PAST_SEEDS) check(seed);
    for (let i = 0; i < NEW_SEEDS; i++) check(seedRangeStart(TEST_SEED) + i);
  });
});
