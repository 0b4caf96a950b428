/** Tests that a node's view matches its actual behavior. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StartCheck } from '../../../src/core/cluster/identity/start-check.ts';
import { missing } from '../../sim/checkers/health.ts';
import { quietOptions } from '../../sim/runs/options.ts';
import { Simulation } from '../../sim/world/simulation.ts';
import { mustBecome } from '../../sim/runs/swarm.ts';
import { Trace } from '../../sim/world/trace.ts';

test('a node that may not serve because of a name conflict reports no lease, even though it was granted one', (t) => {
  const simulation = new Simulation(quietOptions(1, { voters: 1 }), new Trace());
  const machine = simulation.addMachine('voter');
  simulation.start(machine);
  mustBecome(simulation, 'a cluster', () => missing(simulation), 15_000);
  assert.equal(simulation.view(machine)?.holdsLease, true);
  t.mock.getter(StartCheck.prototype, 'isHeldBack', () => true);
  assert.equal(machine.process?.cluster.mayServeUntil, Number.NEGATIVE_INFINITY);
  assert.equal(simulation.view(machine)?.holdsLease, false);
});

test('a removed node that is still running appears as left, knows that it was removed, and returns when added again', () => {
  const simulation = new Simulation(quietOptions(2, { voters: 3 }), new Trace());
  const [one, two, three] = [1, 2, 3].map(() => simulation.addMachine('voter'));
  assert(one && two && three);
  for (const machine of simulation.machines) simulation.start(machine);
  mustBecome(simulation, 'a cluster', () => missing(simulation), 15_000);
  const service = simulation.addMachine('non-member');
  simulation.start(service);
  const leader = simulation.leader();
  const gone = [one, two, three].find((machine) => machine !== leader);
  assert(leader && gone);
  const seenBy = (machine: typeof one): string => {
    const member = simulation.view(machine)?.members.find(({ name }) => name === gone.nodeId);
    return `${member?.status}${member?.isRemoved === true ? ', removed' : ''}`;
  };
  const others = [one, two, three, service].filter((machine) => machine !== gone);
  const allSee = (status: string) => (): string | undefined => others.map(seenBy).find((seen) => seen !== status);
  mustBecome(simulation, 'seen by all', allSee('alive'), 5_000);
  simulation.request(leader, { kind: 'removeNode', node: gone.nodeId }, () => undefined);
  mustBecome(simulation, 'gone for all', allSee('left, removed'), 5_000);
  assert.equal(simulation.view(gone)?.isRemoved, true);
  assert.match(simulation.view(gone)?.waiting?.advice ?? '', /was removed from the cluster: stop it, or add it back/);
  simulation.request(leader, { kind: 'addNode', node: gone.nodeId }, () => undefined);
  mustBecome(simulation, 'back for all', allSee('alive'), 5_000);
  assert.equal(simulation.view(gone)?.isRemoved, false);
});
