/** Tests that every planted bug is detected by the checker for the invariant that it violates. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { hunt, loadTrial } from './planted/hunt.ts';
import { PLANTED_BUGS, type PlantedBug } from './planted/planted-bugs.ts';
import { removePlanted } from './planted/planting.ts';

/** The number of starting seeds from which each bug is searched for. */
const HUNTS = budget({ full: 1, long: 9 });
const SEEDS_APART = 100_000;
function isHunted({ isRare }: PlantedBug): boolean {
  return budget({ full: isRare !== true, long: true });
}

describe('planted bugs', () => {
  after(removePlanted);

  for (const bug of PLANTED_BUGS.filter(isHunted)) {
    it(`are detected by ${bug.by}: ${bug.name}`, async (t) => {
      const trial = await loadTrial(bug);
      const found: number[] = [];
      for (let i = 0; i < HUNTS; i++) {
        const caught = hunt(trial, 1 + i * SEEDS_APART, bug.seeds);
        if (caught === undefined) continue;
        assert.match(caught.message, bug.foundBy);
        found.push(caught.seeds);
        if (i === 0) t.diagnostic(caught.message.split('\n')[0]?.slice(0, 160) ?? '');
      }
      found.sort((a, b) => a - b);
      t.diagnostic(
        `found ${found.length} times of ${HUNTS}; seeds ${found.join(' ')}; median ${found[found.length >> 1]}`,
      );
      assert.ok(
        found.length >= Math.ceil(0.9 * HUNTS),
        `found ${found.length} times of ${HUNTS} in ${bug.seeds} seeds`,
      );
    });
  }
});
