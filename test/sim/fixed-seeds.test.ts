/**
 * Runs complete nodes with the same ten seeds every time. The clusters range from one voter to six nodes, and two use
 * etcd instead of Raft. many-seeds.test.ts tries new seeds.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { replayCommand } from './main.ts';
import { runSeed } from './runs/swarm.ts';

const SEEDS = [7, 9, 11, 20, 26, 28, 35, 42, 51, 65];

describe('simulated clusters: fixed seeds', () => {
  for (const seed of SEEDS)
    it(`satisfy all invariants and recover with seed ${seed}`, () => {
      assert.equal(runSeed(seed).failure, undefined, replayCommand(seed, { longer: '1', with: '{}' }));
    });
});
