/** Tests how voters spread over zones in simulated clusters of complete nodes. See raft.md 9.4. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ClusterRequest } from '../../src/core/cluster/messages.ts';
import { type NodeId, nodeIdOf } from '../../src/model/ids.ts';
import { budget } from '../budget.ts';
import { callStore, getOperation, putOperation, store } from '../core/cluster/kv/kv-calls.ts';
import { quietOptions, type SimulationOptions } from './runs/options.ts';
import { followerOf, leaderOf, leaveTogether, whole } from './stories/scenarios.ts';
import { type Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';
import { Trace } from './world/trace.ts';

const SEEDS = budget({ quick: 1, full: 2, long: 10 });

function story(name: string, options: Partial<SimulationOptions>, play: (simulation: Simulation) => void): void {
  it(name, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const votersMin = seed % 2 === 0 ? 3 : 0;
      play(new Simulation(quietOptions(seed, { voters: 9, votersMin, ...options }), new Trace()));
    }
  });
}

/** Starts three nodes in each zone, one zone after the other. */
function startZones(simulation: Simulation, zones: string): void {
  for (const zone of zones) {
    for (const number of [1, 2, 3])
      simulation.start(Object.assign(simulation.addMachine('voter', `${zone}${number}`), { zone }));
    whole(simulation, `zone ${zone}`, 20_000);
    simulation.run(3_000);
  }
}

function votersOf(simulation: Simulation): string[] {
  const leader = simulation.leader();
  return (leader && simulation.view(leader)?.configuration.voters.map(nodeIdOf)) ?? [];
}

function spreadOf(simulation: Simulation): string {
  const sizes = [...'abc'].map((zone) => votersOf(simulation).filter((name) => name[0] === zone).length);
  return sizes.sort().reverse().join('/');
}

function reach(simulation: Simulation, spread: string, withinMs: number): void {
  mustBecome(simulation, spread, () => (spreadOf(simulation) === spread ? undefined : spreadOf(simulation)), withinMs);
  simulation.run(1_000);
}

function request(simulation: Simulation, what: ClusterRequest): void {
  let result = 'no response';
  simulation.request(leaderOf(simulation), what, (outcome) => {
    result = outcome.kind;
  });
  mustBecome(simulation, what.kind, () => (result === 'done' ? undefined : result), 5_000);
}

story(
  'nodes that start zone by zone survive the loss of a zone, and of another after it has returned',
  {},
  (simulation) => {
    startZones(simulation, 'abc');
    const lose = (zone: string): void => {
      for (const machine of simulation.machines) if (machine.zone === zone) simulation.crash(machine, 'killed');
      simulation.run(3_000);
      whole(simulation, `the loss of zone ${zone}`, 60_000);
    };
    lose('a');
    reach(simulation, '3/2/0', 200_000);
    for (const machine of simulation.machines.slice(0, 3)) simulation.start(machine);
    reach(simulation, '2/2/1', 45_000);
    const voters = votersOf(simulation).join();
    assert.equal(
      simulation.runUntil(() => votersOf(simulation).join() !== voters, 70_000, 500),
      undefined,
    );
    lose('b');
  },
);

story('the spread is kept throughout a rolling restart and the replacement of a failed voter', {}, (simulation) => {
  startZones(simulation, 'abc');
  simulation.run(60_000);
  for (const machine of simulation.machines) {
    leaveTogether(simulation, [machine]);
    simulation.run(500);
    assert.equal(spreadOf(simulation), '2/2/1', `after ${machine.nodeId} has stopped`);
    simulation.start(machine);
    whole(simulation, 'the restart', 20_000);
    simulation.run(5_000);
  }
  const failed = followerOf(simulation);
  simulation.crash(failed, 'killed');
  assert.ok(simulation.runUntil(() => !votersOf(simulation).includes(failed.nodeId), 180_000, 500));
  assert.equal(spreadOf(simulation), '2/2/1');
});

story('a move waits for pauses and the restart permit, and interrupts no lease', {}, (simulation) => {
  startZones(simulation, 'ab');
  request(simulation, { kind: 'takePermit', holder: 'test', node: 'b3' as NodeId, leaseMs: 600_000 });
  startZones(simulation, 'c');
  simulation.run(10_000);
  request(simulation, { kind: 'pause', holder: 'test', reason: 'maintenance', forMs: 600_000 });
  request(simulation, { kind: 'releasePermit', holder: 'test' });
  simulation.run(60_000);
  assert.equal(spreadOf(simulation), '3/2/0');
  simulation.watchers.push((process, { kind }) => assert.notEqual(kind, 'leaseLost', process.name));
  request(simulation, { kind: 'resume', holder: 'test' });
  reach(simulation, '2/2/1', 5_000);
  simulation.run(10_000);
});

for (const leaseMs of [900, 6_000])
  story(
    `nodes keep a ${leaseMs} ms lease and serve the store while votes move back and forth`,
    { leaseMs },
    (simulation) => {
      startZones(simulation, 'abc');
      const lost: string[] = [];
      simulation.watchers.push((process, { kind }) => kind === 'leaseLost' && lost.push(process.name));
      for (let round = 0; round < 6; round++) {
        // A leader that steps down briefly loses its lease.
        lost.length = 0;
        const spare = simulation.chance.pick(
          simulation.machines.filter(({ nodeId }) => !votersOf(simulation).includes(nodeId)),
        ) as Machine;
        const setZone = (zone: string | undefined): void => {
          simulation.request(spare, { kind: 'setTags', tags: new Map([['zone', zone]]) });
          const knows = (machine: Machine): boolean =>
            simulation
              .view(machine)
              ?.members.find(({ name }) => name === spare.nodeId)
              ?.tags.get('zone') === zone;
          const waitsFor = zone === spare.zone ? simulation.machines : [leaderOf(simulation)];
          mustBecome(simulation, 'the tag', () => (waitsFor.every(knows) ? undefined : 'it has not arrived'), 120_000);
        };
        setZone('d');
        for (const end = simulation.now + 2_000; simulation.now < end;)
          for (const machine of simulation.machines)
            for (const operation of [putOperation('k', 'v'), getOperation('k')])
              assert.equal(callStore(simulation, machine, store(operation), 1_000).kind, 'done');
        assert.notEqual(
          simulation.runUntil(() => votersOf(simulation).includes(spare.nodeId), 45_000),
          undefined,
        );
        setZone(spare.zone);
        simulation.run(1_500);
        assert.deepEqual(lost, []);
        request(simulation, { kind: 'stepDown' });
        simulation.run(1_500);
        whole(simulation, 'the new leader', 1_000);
      }
    },
  );

story('the preferred leader keeps its vote', { votersWanted: 3, priorities: [0, 0, 5] }, (simulation) => {
  startZones(simulation, 'abc');
  reach(simulation, '1/1/1', 60_000);
  assert.equal(leaderOf(simulation).nodeId, 'a3');
});

story('the cluster recovers if the leader or every node crashes during a move', {}, (simulation) => {
  startZones(simulation, 'ab');
  const leader = leaderOf(simulation);
  simulation.start(Object.assign(simulation.addMachine('voter', 'c1'), { zone: 'c' }));
  assert.ok(simulation.runUntil(() => votersOf(simulation).includes('c1'), 20_000, 1));
  simulation.run(simulation.chance.pick([0, 2, 5, 10]) ?? 0);
  const victims = simulation.chance.pick([[leader], simulation.machines]) ?? [];
  for (const machine of victims) simulation.crash(machine, 'killed');
  simulation.run(3_000);
  for (const machine of victims) simulation.start(machine);
  whole(simulation, 'the restart', 30_000);
  reach(simulation, '2/2/1', 60_000);
});
