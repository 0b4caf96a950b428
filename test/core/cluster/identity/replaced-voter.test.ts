/** Tests non-voters whose only voter is replaced by one with no data, on the simulated network of test/sim. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

/** Creates two non-voters that have lost their voter, and a voter with no data that has not started yet. */
function orphaned(): { readonly simulation: Simulation; readonly workers: Machine[]; readonly fresh: Machine } {
  const simulation = new Simulation(quietOptions(1, { shards: 12 }), new Trace());
  const old = simulation.addMachine('voter');
  const workers = [simulation.addMachine('non-voter'), simulation.addMachine('non-voter')];
  for (const machine of simulation.machines) simulation.start(machine);
  untilOperational(simulation, simulation.machines);
  simulation.crash(old, 'killed');
  simulation.run(15_000);
  return { simulation, workers, fresh: simulation.addMachine('voter') };
}

function untilOperational(simulation: Simulation, machines: readonly Machine[]): void {
  const late = (): string | undefined => machines.find((one) => simulation.view(one)?.state !== 'Operational')?.nodeId;
  mustBecome(simulation, 'Operational', late, 30_000);
}

describe('non-voters whose voter is gone', () => {
  it('join the cluster of a new voter, although they outnumber it', () => {
    const { simulation, workers, fresh } = orphaned();
    for (const { number } of workers) {
      simulation.network.cut(number, fresh.number, ['gossip', 'peer']);
      simulation.network.cut(fresh.number, number, ['gossip', 'peer']);
    }
    simulation.start(fresh);
    untilOperational(simulation, [fresh]);
    simulation.network.heal();
    // A third non-voter, which never knew the old cluster, must not join it.
    const late = simulation.addMachine('non-voter');
    simulation.start(late);
    untilOperational(simulation, [...workers, late]);
    const clusters = [fresh, ...workers, late].map((machine) => simulation.view(machine)?.clusterId);
    assert.equal(new Set(clusters).size, 1);
  });

  it('prevent a voter with no data from creating a cluster, and the voter reports the remedy', () => {
    const { simulation, fresh } = orphaned();
    simulation.start(fresh);
    simulation.run(10_000);
    assert.match(
      simulation.view(fresh)?.waiting?.advice ?? '',
      /only non-voting nodes of cluster .* remain.*--bootstrap/,
    );
  });
});
