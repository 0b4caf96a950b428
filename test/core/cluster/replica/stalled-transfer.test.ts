/** Tests a snapshot transfer to a joining node on a simulated network. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { callStore, cluster, leaderOf, putOperation, store } from '../kv/kv-calls.ts';

it('O-16: a joining node finishes a snapshot transfer that keeps stalling', () => {
  // With this seed, snapshots are frequent and are sent in parts of 64 bytes.
  const simulation = cluster(2);
  for (let at = 0; at < 12; at++)
    callStore(simulation, leaderOf(simulation), store(putOperation(`${at}`, 'x'.repeat(8_000))));
  // A restarted voter no longer has the first entries in memory.
  for (const voter of simulation.machines) {
    simulation.crash(voter, 'killed');
    simulation.start(voter);
    simulation.run(2_000);
  }
  const joining = simulation.addMachine('non-voter');
  simulation.start(joining);
  const hasState = (): boolean => simulation.view(joining)?.shardMap !== undefined;
  let stalls = 0;
  for (; stalls < 30 && !hasState(); stalls++) {
    simulation.run(400);
    joining.process?.pause(300, 'stopped');
    simulation.run(300);
  }
  assert.ok(hasState() && stalls > 1, `${stalls} stalls`);
});
