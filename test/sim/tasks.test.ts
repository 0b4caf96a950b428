/** Runs mixed task sets, counts and versions under the faults of random seeds. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { budget, TEST_SEED } from '../budget.ts';
import { seedRangeStart } from './runs/seed-ranges.ts';
import { runSeed } from './runs/swarm.ts';

const SEEDS = budget({ quick: 1, full: 20, long: 500 });

for (const raisesTokens of [false, true])
  it(`keeps tasks exclusive, covered and balanced ${raisesTokens ? 'in a new cluster' : 'through an upgrade'}`, () => {
    for (let offset = 0; offset < SEEDS; offset++) {
      const seed = seedRangeStart(TEST_SEED) + 2 * offset + Number(raisesTokens);
      const overrides = { hasTasks: true, shards: 256, raisesTokens, releaseMsMax: offset % 3 === 0 ? 2_500 : 0 };
      const { failure, story } = runSeed(seed, { overrides });
      assert.equal(failure, undefined, `seed ${seed}: ${failure}\n${story.slice(-40).join('\n')}`);
    }
  });
