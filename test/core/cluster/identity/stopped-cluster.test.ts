/** Tests what the nodes of a stopped cluster, and those of its successor, serve and report. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { NodeEvent } from '../../../../src/model/node/node-event.ts';
import type { NodeKind } from '../../../../src/model/node/node-state.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { ask, FORCED, forceNewCluster, partitionMachines, put, read, serves, SHARDS } from './meeting-clusters.ts';

/** Starts a replacement beside three running voters, and returns just before the two clusters meet. */
function replace(withOldId: boolean, otherKinds: readonly NodeKind[] = []): [Simulation, Machine[], Machine] {
  const simulation = new Simulation(quietOptions(1, { shards: SHARDS, votersMin: 3 }), new Trace());
  const old = [1, 2, 3].map(() => simulation.addMachine('voter'));
  const [first] = old as [Machine];
  form(simulation);
  put(simulation, first, 'k');
  const others = otherKinds.map((kind) => simulation.addMachine(kind));
  for (const machine of others) simulation.start(machine);
  simulation.run(5_000);
  const restored = simulation.addMachine('voter', withOldId ? first.nodeId : undefined);
  forceNewCluster(restored, false, first.directory);
  partitionMachines(simulation, [...old, ...others], [restored]);
  simulation.start(restored);
  mustBecome(simulation, 'serving', () => (serves(restored) ? undefined : 'not yet'), 30_000);
  return [simulation, old, restored];
}

function assertStopped(simulation: Simulation, machine: Machine): void {
  const { leader, role, supersededBy, shardMap } = simulation.view(machine) ?? {};
  assert.deepEqual([leader, role === 'Leader', supersededBy, shardMap], [undefined, false, FORCED, undefined]);
  const query = { key: utf8('k'), rangeEnd: new Uint8Array(0), limit: 0, keysOnly: false, countOnly: false };
  const linearizable = ask(simulation, machine, { kind: 'read', query, consistency: 'linearizable' });
  for (const response of [linearizable, put(simulation, machine, 'other')]) {
    assert.equal(response.kind === 'refused' && response.code, 'NO_LEADER');
    assert.match(response.kind === 'refused' ? response.reason : '', new RegExp(`superseded by cluster ${FORCED}`));
  }
  assert.equal(read(simulation, machine, 'k', 'stale'), 1);
}

describe('a stopped cluster', () => {
  it('has no leader and serves only stale reads, also after a restart without its successor', () => {
    const [simulation, old, restored] = replace(false);
    const events = new Map<number, NodeEvent['kind']>();
    simulation.watchers.push(({ machine }, { kind }) => {
      if (kind === 'leaderLost' || kind === 'leaderChanged') events.set(machine, kind);
    });
    simulation.network.heal();
    simulation.run(20_000);
    for (const machine of old) assertStopped(simulation, machine);

    for (const machine of [...old, restored]) simulation.crash(machine, 'killed');
    for (const machine of old) simulation.start(machine);
    // A client that connects while the node starts must not choose the cluster either.
    for (const machine of old) assert.equal(simulation.view(machine)?.supersededBy, FORCED);
    simulation.run(10_000);
    for (const machine of old) assertStopped(simulation, machine);
    for (const { number } of old) assert.equal(events.get(number), 'leaderLost');
  });

  it('is stopped on the nodes outside its Raft group too, if they cannot join its successor', () => {
    // Gossip does not list a successor whose only node has a member's ID.
    const [simulation, voters, restored] = replace(true, ['non-voter', 'non-member']);
    const others = simulation.machines.filter(({ kind }) => kind !== 'voter');
    simulation.network.heal();
    simulation.run(20_000);
    for (const machine of others) assertStopped(simulation, machine);
    for (const machine of [restored, ...voters]) simulation.crash(machine, 'killed');
    simulation.run(20_000);
    for (const machine of others) assert.equal(simulation.view(machine)?.supersededBy, FORCED);
  });

  for (const withOldId of [false, true])
    it(`is reported as stopped by a restored node with ${withOldId ? "an old machine's" : 'a new'} ID`, () => {
      const [simulation, old, restored] = replace(withOldId);
      const advice: (string | undefined)[] = [];
      simulation.watchers.push(({ machine }, event) => {
        if (machine === restored.number && event.kind === 'clusterConflict') advice.push(event.advice);
      });
      simulation.network.heal();
      simulation.run(150_000);
      assert.ok(serves(restored) && !old.some(serves));
      assert.match(advice.at(-1) ?? '', /has yielded to this one and stopped serving/);
      assert.doesNotMatch([...advice, simulation.view(restored)?.waiting?.advice].join('\n'), /both (may|keep)/);
    });
});
