/** Tests clusters that are created with `--raise-tokens`, on the simulated network of test/sim. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form, split } from '../../../sim/stories/scenarios.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

it('two empty clusters with raised tokens merge after a split first start', () => {
  const simulation = new Simulation(quietOptions(1, { votersWanted: 3, votersMin: 3 }), new Trace());
  const machines = Array.from({ length: 3 }, () => simulation.addMachine('voter'));
  split(simulation, machines.slice(0, 1));
  for (const machine of machines) {
    machine.settings = { creation: { isZeroconf: false, isBootstrap: false, expect: 1, raisesTokens: true } };
    simulation.start(machine);
  }
  const clusters = (): number => new Set(machines.map((machine) => simulation.view(machine)?.clusterId)).size;
  simulation.run(5_000);
  assert.ok(clusters() > 1);
  simulation.network.heal();
  assert.ok(simulation.runUntil(() => clusters() === 1, 60_000) !== undefined);
  form(simulation);
  for (const machine of machines) assert.ok((simulation.view(machine)?.appliedIndex ?? 0) > 1e11);
});
