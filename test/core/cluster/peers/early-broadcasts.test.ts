/** Tests the events that a node sends before it has found its cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterOutcome } from '../../../../src/core/cluster/messages.ts';
import { Peers } from '../../../../src/core/cluster/peers/peers.ts';
import { missing } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

test('an event from a node that has just started reaches every member, or is rejected', (t) => {
  const simulation = new Simulation(quietOptions(1, { voters: 1 }), new Trace());
  const events = t.mock.method(simulation, 'onEvent');
  simulation.start(simulation.addMachine('voter'));
  mustBecome(simulation, 'a cluster', () => missing(simulation), 15_000);
  let outcome: ClusterOutcome | undefined;
  const startAndSend = (): number => {
    events.mock.resetCalls();
    const machine = simulation.addMachine('non-member');
    simulation.start(machine);
    simulation.runUntil(() => machine.process !== undefined, 1_000, 1);
    const request = { kind: 'userEvent', name: machine.nodeId, payload: new Uint8Array(), coalesce: false } as const;
    simulation.request(machine, { kind: 'gossip', request }, (result) => {
      outcome = result;
    });
    simulation.run(6_000);
    return events.mock.calls.filter(
      ({ arguments: [, event] }) => event.kind === 'userEvent' && event.name === request.name,
    ).length;
  };
  assert.deepEqual([startAndSend(), startAndSend(), startAndSend()], [2, 3, 4]);
  for (const machine of simulation.running()) simulation.crash(machine, 'killed');
  t.mock.getter(Peers.prototype, 'hasUnreached', () => true);
  assert.equal(startAndSend(), 0);
  assert.match(JSON.stringify(outcome), /has not reached another member/);
});
