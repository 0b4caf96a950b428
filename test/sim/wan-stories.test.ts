/** Tests simulated clusters of complete nodes on slow and long links. */
// Command: npm run test:proofs
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { playScenario } from './stories/scenarios.ts';
import { WAN_STORIES } from './stories/wan-stories.ts';

const SEEDS = budget({ full: 1, long: 20 });

describe('slow and long links', () => {
  for (const story of WAN_STORIES)
    it(story.name, () => {
      // Even seeds may use tiny snapshot parts, whose headers would dominate the traffic.
      for (let i = 0; i < SEEDS; i++) playScenario(story, 2 * i + 1);
    });
});
