/** Tests changes of the timing in simulated clusters of complete nodes. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { playScenario } from './stories/scenarios.ts';
import { TIMING_STORIES } from './stories/timing-stories.ts';

const SEEDS = budget({ full: 1, long: 50 });

describe('changes of the timing', () => {
  for (const story of TIMING_STORIES)
    it(story.name, () => {
      for (let seed = 1; seed <= SEEDS; seed++) playScenario(story, seed);
    });

  it('a stopping non-voter that misses the election, even one with a split vote, still hands over its shards', () => {
    const story = TIMING_STORIES.find(({ name }) => name.includes('stops just after the leader has died'));
    assert.ok(story);
    for (const seed of [26, 40, 165, 229]) playScenario(story, seed);
  });
});
