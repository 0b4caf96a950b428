/** Tests a node with too little memory, on a simulated network. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { callStore, cluster, describeOutcome, leaderOf, putOperation, store } from '../kv/kv-calls.ts';

it('a node that is too small for the data is named, is not promoted, and does not stop writes', () => {
  const simulation = cluster(1, { voters: 1 });
  const put = (key: string): string =>
    describeOutcome(callStore(simulation, leaderOf(simulation), store(putOperation(key, 'x'.repeat(500_000)))));
  const warnings: string[] = [];
  simulation.watchers.push((_, event) => void (event.kind === 'warning' && warnings.push(event.text)));
  const small = simulation.addMachine('voter', 'small');
  small.settings = { capacityBytes: 10_000_000 };
  simulation.start(small);
  simulation.run(2_000);
  for (let at = 0; at < 22; at++) assert.equal(put(`a${at}`), 'done');
  for (let i = 0; i < 2; i++) simulation.start(simulation.addMachine('voter'));
  simulation.run(5_000);
  assert.equal(put('b'), 'done');
  const voters = simulation.view(leaderOf(simulation))?.configuration.voters ?? [];
  assert.deepEqual(
    voters.map((voter) => voter.startsWith('small')),
    [false, false, false],
  );
  assert.equal(warnings.filter((text) => /^node small at \S+:7946 cannot become a voter/.test(text)).length, 1);
});
