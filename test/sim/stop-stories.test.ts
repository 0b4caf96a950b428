/** Tests graceful stops of voters in simulated clusters of complete nodes. */
// Command: npm run test:proofs
import { describe, it } from 'node:test';
import { budget, IS_SOAK } from '../budget.ts';
import { playScenario } from './stories/scenarios.ts';
import { STOP_STORIES } from './stories/stop-stories.ts';

const SEEDS = budget({ quick: 1, full: 4, long: 100 });
const IN_GATE =
  /causes one election|restarts from any two|after 3 stop at once|shrinks to 3 and no further|vote of a stopping voter/;
const STORIES = STOP_STORIES.filter(({ name }) => IS_SOAK || IN_GATE.test(name));

describe('I-35: graceful stops', () => {
  for (const story of STORIES)
    it(story.name, () => {
      for (let seed = 1; seed <= SEEDS; seed++) playScenario(story, seed);
    });
});
