/** Tests graceful stops of voters in simulated clusters of complete nodes. */
// Command: npm run test:proofs
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { playScenario } from './scenarios.ts';
import { STOP_STORIES } from './stop-stories.ts';

const SEEDS = budget({ full: 4, long: 100 });

describe('I-35: graceful stops', () => {
  for (const story of STOP_STORIES)
    it(story.name, () => {
      for (let seed = 1; seed <= SEEDS; seed++) playScenario(story, seed);
    });
});
