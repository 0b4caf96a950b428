/** Tests that a node never returns an older revision than it has returned before. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreResponse, StoreRequest } from '../../../../src/model/kv/store-request.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import {
  callStore,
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
): StoreResponse {
  const answers: StoreResponse[] = [];
  machine.process?.callStore(first, (answer) => {
    assert(answer.kind === 'done');
    machine.process?.callStore(second(answer.revision), (heard) => answers.push(heard));
  });
  simulation.run(500);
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
      const put = callStore(simulation, leaderOf(simulation), store(putOperation('a', '1')));
      assert(put.kind === 'done');
      simulation.run(500);
      const read = askRightAfter(simulation, machine, { kind: 'compact', revision: put.revision }, () =>
        store(getOperation('a', put.revision - 1), 'stale'),
      );
      assert.equal(describeOutcome(read), STORE_ERRORS.compacted);
    }
  });

  it('refuses stale reads if it is cut off before it has applied the write', () => {
    const simulation = cluster(23);
    const leader = leaderOf(simulation);
    const follower = simulation.machines.find((machine) => machine !== leader) ?? assert.fail();
    callStore(simulation, leader, store(putOperation('a', 'old')));
    simulation.run(100);
    const answers: StoreResponse[] = [];
    const cutOff = (): void => {
      for (const other of simulation.machines) if (other !== follower) simulation.crash(other, 'killed');
      follower.process?.callStore(store(getOperation('a'), 'stale'), (heard) => answers.push(heard));
    };
    // The response to an isolated write would arrive together with its commit notice.
    follower.process?.callStore(store(putOperation('a', 'newer')), () =>
      follower.process?.callStore(store(putOperation('a', 'newest')), cutOff),
    );
    simulation.run(500);
    assert.equal(answers.length, 0);
    simulation.run(5_000);
    assert.deepEqual(answers.map(describeOutcome), ['NO_LEADER']);
  });
});

describe('a restarted node', () => {
  const STALE = store(getOperation('a'), 'stale');
  const WRITES = 15;

  /** Even seeds take frequent snapshots, so the last snapshot holds an old value. */
  function written(): { readonly simulation: Simulation; readonly follower: Machine } {
    const simulation = cluster(24);
    const leader = leaderOf(simulation);
    for (let at = 1; at <= WRITES; at++) callStore(simulation, leader, store(putOperation('a', `${at}`)));
    return { simulation, follower: simulation.machines.find((machine) => machine !== leader) ?? assert.fail() };
  }

  it('refuses stale reads until it has caught up, and then serves them without a leader', () => {
    const { simulation, follower } = written();
    const others = simulation.machines.filter((machine) => machine !== follower);
    assert.equal(valueIn(callStore(simulation, follower, STALE)), `${WRITES}`);
    for (const machine of simulation.machines) simulation.crash(machine, 'killed');
    simulation.start(follower);
    for (const request of [STALE, { kind: 'hash', revision: 0 } as const])
      assert.equal(describeOutcome(callStore(simulation, follower, request)), 'NO_LEADER');
    const diagnostic = { kind: 'store', operation: getOperation('a'), consistency: 'stale', mayRegress: true } as const;
    assert.ok(Number(valueIn(callStore(simulation, follower, diagnostic))) < WRITES);

    for (const machine of others) simulation.start(machine);
    simulation.run(5_000);
    for (const machine of others) simulation.crash(machine, 'killed');
    simulation.run(2_000);
    assert.equal(valueIn(callStore(simulation, follower, STALE)), `${WRITES}`);
  });

  it('returns only the latest value from its first moment, in every role', () => {
    const { simulation, follower } = written();
    simulation.crash(follower, 'killed');
    for (const machine of [follower, simulation.addMachine('non-voter'), simulation.addMachine('non-member')]) {
      const answers: StoreResponse[] = [];
      simulation.start(machine);
      for (let ms = 0; ms < 2_500; ms += 5) {
        simulation.run(5);
        machine.process?.callStore(STALE, (answer) => answers.push(answer));
      }
      assert.deepEqual([...new Set(answers.map(valueIn))], [`${WRITES}`], machine.kind);
    }
  });
});

describe('a voter that restarts without a leader', () => {
  it('shows no shard map and refuses backups until it has applied its log', () => {
    const simulation = cluster(24);
    const voter = leaderOf(simulation);
    do callStore(simulation, voter, store(putOperation('a', '1')));
    while (voter.directory.durable.snapshot === undefined);
    // A node whose snapshot covers its whole log would have nothing to apply.
    callStore(simulation, voter, store(putOperation('a', '1')));
    const shown = simulation.view(voter)?.shardMap?.version ?? assert.fail();
    for (const machine of simulation.machines) simulation.crash(machine, 'killed');
    const versions: number[] = [];
    simulation.watchers.push(({ name }, event) => {
      if (name === voter.nodeId && event.kind === 'shardMapChanged') versions.push(event.map.version);
    });
    simulation.start(voter);
    simulation.run(3_000);
    const outcomes: string[] = [];
    simulation.request(voter, { kind: 'copy' }, ({ kind }) => outcomes.push(kind));
    simulation.run(100);
    assert.deepEqual([simulation.view(voter)?.shardMap, versions, outcomes], [undefined, [], ['refused']]);
    for (const machine of simulation.machines) if (machine !== voter) simulation.start(machine);
    simulation.run(5_000);
    assert.ok(versions.length > 0 && versions.every((version) => version >= shown), versions.join());
  });
});
