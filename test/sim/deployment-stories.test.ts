/** Tests simulated clusters under an orchestrator. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget, IS_SOAK, TEST_SEED } from '../budget.ts';
import { itInSoak } from '../support/soak-only.ts';
import { DEPLOYMENT_STORIES, sharedAddresses } from './stories/deployment-stories.ts';
import { playScenario } from './stories/scenarios.ts';
import { seedRangeStart } from './runs/seed-ranges.ts';

const SEEDS = budget({ quick: 1, full: 4, long: 200 });
const IN_GATE = ['rolling restart', 'rolling replacement', 'surge', 'blue/green', 'host replacement', 'rescheduling'];
const STORIES = IS_SOAK ? DEPLOYMENT_STORIES : IN_GATE.map(storyNamed);

function storyNamed(prefix: string): (typeof DEPLOYMENT_STORIES)[number] {
  return DEPLOYMENT_STORIES.find(({ name }) => name.startsWith(prefix)) ?? assert.fail(prefix);
}

describe('deployments', () => {
  for (const story of STORIES)
    it(story.name, () => {
      for (let offset = 0; offset < SEEDS; offset++) playScenario(story, seedRangeStart(TEST_SEED) + offset);
    });

  itInSoak('pass with the seeds that once failed', () => {
    for (const [story, seed] of [
      // A voter left before the leader joined.
      [storyNamed('surge'), 1_229_160_001],
      // A stopping voter knew of a spare node before the leader did.
      [storyNamed('rolling replacement'), 5_035],
      // The other cluster's node with the same ID responded at a dead member's address.
      [sharedAddresses(), 101],
      // Two new nodes with the same ID were joining different clusters.
      [sharedAddresses(), 147],
      // Like 101, but the dead member was already suspect when its replacement joined.
      [storyNamed('addresses shared'), 3_997_840_001],
      // A node with an empty disk accepted a restarting voter of the other cluster.
      [sharedAddresses(), 11],
      [sharedAddresses(), 55],
    ] as const)
      playScenario(story, seed);
  });
});
