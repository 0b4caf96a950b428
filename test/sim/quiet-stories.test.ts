/** Tests that simulated clusters stay stable in runs without faults, and in runs with only gossip faults. */
// Command: npm run test:proofs
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { QUIET_STORIES } from './stories/quiet-stories.ts';
import { playScenario } from './stories/scenarios.ts';

const SEEDS = budget({ full: 1, long: 30 });

describe('simulated clusters: stability', () => {
  for (const story of QUIET_STORIES)
    it(story.name, () => {
      for (let seed = 1; seed <= SEEDS; seed++) playScenario(story, seed);
    });
});
