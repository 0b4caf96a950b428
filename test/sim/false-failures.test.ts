/** Tests that whole nodes report no reachable member as failed. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { budget } from '../budget.ts';
import { countFalseFailures, HARMLESS_FAULTS } from './stories/false-failures.ts';

const SEEDS = budget({ full: 1, long: 20 });
/** Among three members, a loss of 30% occasionally closes the only path to one, for SWIM's own probes too. */
const CLUSTERS = [
  { members: 3, loss: 0 },
  { members: 3, loss: 0.1 },
  { members: 8, loss: 0.1 },
] as const;

for (const fault of Object.keys(HARMLESS_FAULTS))
  it(`nobody fails with packet loss, if ${fault}`, () => {
    for (const cluster of CLUSTERS)
      for (let seed = 1; seed <= SEEDS; seed++)
        assert.equal(countFalseFailures({ fault, ...cluster, seed }), 0, JSON.stringify({ ...cluster, seed }));
  });
