/** Tests the minimum number of voters of a cluster whose options declare none (raft.md 9.6). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions, type SimulationOptions } from '../../../sim/runs/options.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { followerOf, form, leaderOf, leaveTogether, whole } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

type Three = [Machine, Machine, Machine];

function formed(options: Partial<SimulationOptions> = {}, prepare?: (machine: Machine) => void): Simulation {
  const simulation = new Simulation(quietOptions(1, options), new Trace());
  for (let i = 0; i < 3; i++) simulation.addMachine('voter');
  if (prepare !== undefined) simulation.machines.forEach(prepare);
  form(simulation);
  simulation.run(1_000);
  return simulation;
}

function stopInTurn(simulation: Simulation, machines: readonly Machine[]): void {
  for (const machine of machines) {
    leaveTogether(simulation, [machine]);
    simulation.run(5_000);
  }
}

/** Stops the first two of three nodes, and returns the number of voters that the third is left with. */
function votersAfterTwoStops(simulation: Simulation): number | undefined {
  const [first, second, third] = simulation.running() as Three;
  stopInTurn(simulation, [first, second]);
  return simulation.view(third)?.configuration.voters.length;
}

describe('three voters on several machines', () => {
  it('start again with the two that stopped first', () => {
    const simulation = formed();
    const [first, second] = simulation.machines as Three;
    assert.equal(simulation.view(first)?.minVoters, 3);
    stopInTurn(simulation, simulation.machines);
    for (const machine of [first, second]) simulation.start(machine);
    mustBecome(simulation, 'serving', () => missing(simulation), 10_000);
  });

  it('remember the other machine while it is off', () => {
    const simulation = formed({}, (machine) => {
      if (machine.number > 0) machine.host = `127.0.0.${machine.number}`;
    });
    assert.equal(votersAfterTwoStops(simulation), 3);
  });

  it('keep their votes if the cluster was created with --bootstrap-expect 1', () => {
    const simulation = formed({}, (machine) => {
      machine.settings = { votersMin: 1, isVotersMinProvisional: true };
    });
    assert.equal(votersAfterTwoStops(simulation), 3);
  });

  it('shrink once all of them have --min-voters 1, and not before', () => {
    const simulation = formed();
    for (const machine of simulation.machines) {
      assert.equal(simulation.view(leaderOf(simulation))?.minVoters, 3);
      simulation.crash(machine, 'killed');
      machine.votersMin = 1;
      simulation.start(machine);
      whole(simulation, 'its return', 10_000);
      simulation.run(1_000);
    }
    assert.equal(votersAfterTwoStops(simulation), 1);
  });

  it('become a voter and a learner if an operator removes one, and are protected again with a new third', () => {
    const simulation = formed();
    const removed = followerOf(simulation);
    simulation.request(leaderOf(simulation), { kind: 'removeNode', node: removed.nodeId });
    simulation.run(10_000);
    simulation.crash(removed, 'killed');
    const view = simulation.view(leaderOf(simulation));
    assert.deepEqual([view?.configuration.voters.length, view?.minVoters], [1, 0]);
    simulation.start(simulation.addMachine('voter'));
    mustBecome(simulation, 'three voters', () => missingVoters(simulation), 60_000);
    simulation.run(1_000);
    assert.equal(votersAfterTwoStops(simulation), 3);
  });
});

describe('three voters on one machine', () => {
  it('shrink to the last one', () => {
    assert.equal(votersAfterTwoStops(formed({ isOneMachine: true })), 1);
  });

  it('still do so after they have had different addresses for a moment', () => {
    const simulation = formed({ isOneMachine: true });
    const [moving] = simulation.machines as Three;
    for (const [host, minVoters] of [
      ['10.0.0.9', 3],
      ['127.0.0.9', 0],
    ] as const) {
      moving.host = host;
      simulation.move(moving);
      simulation.run(15_000);
      assert.equal(simulation.view(leaderOf(simulation))?.minVoters, minVoters);
    }
    assert.equal(votersAfterTwoStops(simulation), 1);
  });
});

it('a node can be drained as soon as gossip knows the only other one, whose cluster ID arrives later', () => {
  const simulation = new Simulation(quietOptions(1), new Trace());
  const first = simulation.addMachine('voter');
  form(simulation);
  simulation.start(simulation.addMachine('voter'));
  simulation.runUntil(() => simulation.view(first)?.members.length === 2, 5_000, 0.05);
  const outcomes: string[] = [];
  simulation.request(first, { kind: 'drain' }, ({ kind }) => outcomes.push(kind));
  simulation.run(10_000);
  assert.deepEqual(outcomes, ['done']);
});
