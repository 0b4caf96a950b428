/** Tests that neither a restored copy nor an old laptop stops a cluster, or takes its nodes. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import {
  clusterOf,
  FORCED,
  forceNewCluster,
  partitionMachines,
  put,
  serves,
  setAside,
  SHARDS,
  twoClusters,
} from './meeting-clusters.ts';

const HOUR_MS = 3_600_000;

function addMachines(simulation: Simulation, count: number): Machine[] {
  return Array.from({ length: count }, () => simulation.addMachine('voter'));
}

function mustServe(simulation: Simulation, machines: readonly Machine[]): void {
  mustBecome(simulation, 'serving', () => machines.find((machine) => !serves(machine))?.nodeId, 60_000);
}

/** Restores the source's data on new machines, which meet the others only once they have formed their cluster. */
function startCopy(simulation: Simulation, source: Machine, size: number): Machine[] {
  const others = [...simulation.machines];
  const copy = addMachines(simulation, size);
  forceNewCluster(copy[0] as Machine, true, source.directory);
  partitionMachines(simulation, others, copy);
  for (const machine of copy) {
    simulation.start(machine);
    mustServe(simulation, [machine]);
  }
  simulation.run(12_000);
  simulation.network.heal();
  simulation.run(20_000);
  return copy;
}

describe('a restored copy', () => {
  for (const [voters, copies, votersMin, hasKey] of [
    [3, 3, 3, true],
    [3, 3, 3, false],
    [5, 3, 0, true],
    [1, 3, 0, false],
    [1, 1, 0, true],
    [3, 1, 3, true],
  ] as const)
    it(`with ${copies} voters takes nothing from ${voters} ${hasKey ? 'with' : 'without'} keys, even while they restart`, () => {
      const simulation = new Simulation(quietOptions(voters, { shards: SHARDS, votersMin }), new Trace());
      const [first, ...rest] = addMachines(simulation, voters) as [Machine, ...Machine[]];
      const [running, restarted] = [simulation.addMachine('non-voter'), simulation.addMachine('non-voter')];
      const production = [...simulation.machines];
      form(simulation);
      if (hasKey) put(simulation, first, 'k');
      const id = clusterOf(first);
      const copy = startCopy(simulation, first, copies);
      const doBothContinue = copies > 1 || voters === 1;
      const ignored = (machine: Machine): unknown => simulation.view(machine)?.ignoredClusters?.[0]?.clusterId;
      assert.ok(production.every(serves));
      assert.equal(copy.every(serves), doBothContinue);
      if (doBothContinue) assert.deepEqual([ignored(first), ignored(copy[0] as Machine)], [FORCED, id]);

      for (const machine of [first, ...rest, restarted]) simulation.crash(machine, 'killed');
      simulation.start(restarted);
      const hasDefected = (): boolean => [running, restarted].some((machine) => clusterOf(machine) === FORCED);
      assert.equal(simulation.runUntil(hasDefected, 45_000), undefined);
      for (const machine of [first, ...rest]) simulation.start(machine);
      mustServe(simulation, production);
      for (const machine of production) assert.equal(clusterOf(machine), id);

      for (const machine of copy) simulation.crash(machine, 'poweredOff');
      simulation.run(45_000);
      assert.equal(ignored(first), undefined);
      assert.equal(put(simulation, running, 'later').kind, 'done');
    });

  it("is followed by running non-voters if it has the voters' addresses", () => {
    const simulation = new Simulation(quietOptions(1, { shards: SHARDS, votersMin: 3 }), new Trace());
    const [first, ...rest] = addMachines(simulation, 3) as [Machine, ...Machine[]];
    for (let i = 0; i < 3; i++) simulation.addMachine('non-voter');
    form(simulation);
    put(simulation, first, 'k');
    for (const machine of [first, ...rest]) simulation.crash(machine, 'killed');
    simulation.run(20_000);
    forceNewCluster(first, true);
    simulation.start(first);
    mustServe(simulation, [first]);
    for (const machine of rest) setAside(machine);
    for (const machine of rest) simulation.start(machine);
    mustServe(simulation, simulation.machines);
    for (const machine of simulation.machines) assert.equal(clusterOf(machine), FORCED);
  });
});

describe('an old laptop with a key and another hash', () => {
  for (const [machines, hours, laptopMin] of [
    [3, 720, 1],
    [2, 20, 0],
    [1, 48, 1],
  ] as const)
    it(`does not take over ${machines} machines that have used only shards for ${hours} hours`, () => {
      const simulation = new Simulation(quietOptions(1, { shards: SHARDS }), new Trace());
      const laptop = simulation.addMachine('voter');
      laptop.votersMin = laptopMin;
      laptop.settings = { shardHash: 'crc64' };
      form(simulation);
      put(simulation, laptop, 'k');
      simulation.crash(laptop, 'poweredOff');
      const production = addMachines(simulation, machines);
      for (const machine of production) {
        machine.votersMin = machines === 3 ? 3 : 0;
        simulation.start(machine);
      }
      mustBecome(simulation, 'creation', () => missing(simulation) ?? missingVoters(simulation), 60_000);
      simulation.run(1_000);
      for (const machine of production) {
        machine.settings = { startedWallMs: (machine.process?.clock.wall() ?? 0) + hours * HOUR_MS };
        simulation.crash(machine, 'killed');
      }
      for (const machine of production) simulation.start(machine);
      mustServe(simulation, production);
      const before = production.map(clusterOf);
      simulation.start(laptop);
      simulation.run(60_000);
      assert.deepEqual(production.map(clusterOf), before);
      assert.ok(production.every(serves));
      assert.equal(simulation.view(production[0] as Machine)?.ignoredClusters?.[0]?.clusterId, clusterOf(laptop));
    });
});

it('two undeclared clusters with three voters and data both continue', () => {
  const [simulation] = twoClusters(3, [3, 3]);
  simulation.run(1_000);
  simulation.network.heal();
  simulation.run(20_000);
  assert.ok(simulation.machines.every(serves));
  for (const machine of simulation.machines) assert.equal(simulation.view(machine)?.members.length, 3);
});

for (const size of [1, 3])
  it(`after recover rejoin, the founder of ${size === 1 ? 'a one-node cluster starts over' : 'a cluster waits for it'}`, () => {
    const simulation = new Simulation(quietOptions(1, { shards: SHARDS }), new Trace());
    const founder = simulation.addMachine('voter');
    form(simulation);
    for (const machine of addMachines(simulation, size - 1)) simulation.start(machine);
    mustBecome(simulation, 'growth', () => missing(simulation) ?? missingVoters(simulation), 60_000);
    for (const machine of simulation.machines) simulation.crash(machine, 'killed');
    setAside(founder);
    simulation.start(founder);
    simulation.run(20_000);
    assert.equal(serves(founder), size === 1);
  });
