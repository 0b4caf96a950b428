/** All voters lose their data while a non-voter keeps the old cluster's ID alive, and an operator replaces the cluster. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TEST_SEED } from '../../../budget.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { clusterOf, forceNewCluster, put, serves, SHARDS } from './meeting-clusters.ts';

const BOOTSTRAP = { creation: { isZeroconf: true, isBootstrap: true, expect: 0 } };

/** Returns the reinstalled machines, which have new IDs, and are waiting for the old cluster. */
function loseVoters(seed: number, votersMin: number, downMs: number): [Simulation, Machine[], Machine] {
  const simulation = new Simulation(quietOptions(seed, { shards: SHARDS, votersMin }), new Trace());
  const lost = [1, 2, 3].map(() => simulation.addMachine('voter'));
  const survivor = simulation.addMachine('non-voter');
  form(simulation);
  put(simulation, survivor, 'k');
  for (const machine of lost) simulation.crash(machine, 'killed');
  simulation.run(downMs);
  const wiped = lost.map(({ address }) => Object.assign(simulation.addMachine('voter'), { address }));
  for (const machine of wiped) simulation.start(machine);
  simulation.run(30_000);
  for (const machine of wiped) {
    assert.equal(clusterOf(machine), clusterOf(survivor));
    assert.match(simulation.view(machine)?.waiting?.advice ?? '', /start .* with their data/);
  }
  return [simulation, wiped, lost[0] as Machine];
}

describe('voters that have lost their data', () => {
  for (const how of ['--bootstrap', 'restore --replace'])
    for (const votersMin of [0, 3])
      for (const downMs of [500, 60_000])
        it(`join the cluster from ${how}, with ${votersMin} declared voters, after ${downMs} ms`, () => {
          const [simulation, wiped, backedUp] = loseVoters(TEST_SEED, votersMin, downMs);
          const first = wiped[0] as Machine;
          const old = clusterOf(first);
          simulation.crash(first, 'killed');
          if (how === '--bootstrap') first.settings = BOOTSTRAP;
          else forceNewCluster(first, false, backedUp.directory);
          simulation.start(first);
          const running = simulation.running();
          mustBecome(simulation, 'serving', () => running.find((machine) => !serves(machine))?.nodeId, 30_000);
          assert.notEqual(clusterOf(first), old);
          for (const machine of running) assert.equal(clusterOf(machine), clusterOf(first));
        });
});
