/** Tests that etcd clients observe their own writes on a node that forwarded them. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OWN_WRITE_WAIT_MS } from '../../../../src/core/cluster/kv/own-writes.ts';
import type { StoreAnswer, StoreRequest } from '../../../../src/model/store-request.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
import type { Machine, Simulation } from '../../../sim/simulation.ts';
import {
  askStore,
  cluster,
  describeOutcome,
  getOperation,
  leaderOf,
  putOperation,
  store,
  valueIn,
} from './kv-calls.ts';

/** Sends the second request as soon as the first has succeeded, and returns its response. */
function askRightAfter(
  simulation: Simulation,
  machine: Machine,
  first: StoreRequest,
  second: (revision: number) => StoreRequest,
): StoreAnswer {
  const answers: StoreAnswer[] = [];
  machine.process?.askStore(first, (answer) => {
    assert(answer.kind === 'done');
    machine.process?.askStore(second(answer.revision), (heard) => answers.push(heard));
  });
  simulation.run(OWN_WRITE_WAIT_MS / 2);
  return answers[0] ?? assert.fail('the second request got no response');
}

describe('a node that has acknowledged the write of an etcd client', () => {
  it('includes it in serializable reads and hashes', () => {
    const simulation = cluster(21, { nonVoters: 1 });
    for (const [at, machine] of simulation.machines.entries()) {
      const put = store(putOperation('a', `${at}`));
      assert.equal(valueIn(askRightAfter(simulation, machine, put, () => store(getOperation('a'), 'stale'))), `${at}`);
      const hash = askRightAfter(simulation, machine, put, (revision) => ({ kind: 'hash', revision }));
      assert.equal(describeOutcome(hash), 'done');
    }
  });

  it('no longer serves the revisions that it compacted', () => {
    const simulation = cluster(22, { nonVoters: 1 });
    for (const machine of simulation.machines) {
      const put = askStore(simulation, leaderOf(simulation), store(putOperation('a', '1')));
      assert(put.kind === 'done');
      simulation.run(500);
      const read = askRightAfter(simulation, machine, { kind: 'compact', revision: put.revision }, () =>
        store(getOperation('a', put.revision - 1), 'stale'),
      );
      assert.equal(describeOutcome(read), STORE_ERRORS.compacted);
    }
  });

  it('serves its older state if it is cut off before it has applied the write', () => {
    const simulation = cluster(23);
    const leader = leaderOf(simulation);
    const follower = simulation.machines.find((machine) => machine !== leader) ?? assert.fail();
    askStore(simulation, leader, store(putOperation('a', 'old')));
    simulation.run(100);
    const answers: StoreAnswer[] = [];
    follower.process?.askStore(store(putOperation('a', 'new')), () => {
      for (const other of simulation.machines) if (other !== follower) simulation.crash(other, 'killed');
      follower.process?.askStore(store(getOperation('a'), 'stale'), (heard) => answers.push(heard));
    });
    simulation.run(OWN_WRITE_WAIT_MS / 2);
    assert.equal(answers.length, 0);
    simulation.run(OWN_WRITE_WAIT_MS);
    assert.deepEqual(answers.map(valueIn), ['old']);
  });
});
