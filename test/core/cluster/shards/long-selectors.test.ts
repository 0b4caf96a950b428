/** Tests avoid rules whose selector is longer than a node ID. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { NodeId } from '../../../../src/model/ids.ts';
import { selectorId } from '../../../../src/model/shards/node-selector.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { whole } from '../../../sim/stories/scenarios.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

it('a long selector reaches every node', () => {
  const simulation = new Simulation(quietOptions(1, { voters: 1, nonVoters: 1 }), new Trace());
  const leader = simulation.addMachine('voter');
  const follower = simulation.addMachine('non-voter');
  for (const machine of simulation.machines) simulation.start(machine);
  whole(simulation, 'creation', 20_000);
  const avoid = (bytes: number): string => {
    const node = selectorId('t='.padEnd(bytes, 'x')) as NodeId;
    const change = { balance: 'load', avoid: [{ from: 0, to: 9, node }] } as const;
    let result = '';
    simulation.request(leader, { kind: 'configureShards', change }, (outcome) => {
      result = outcome.kind === 'refused' ? outcome.reason : outcome.kind;
    });
    simulation.run(2_000);
    return result;
  };
  assert.equal(avoid(44), 'shardSettings');
  assert.equal(avoid(400), 'shardSettings');
  assert.equal(simulation.view(follower)?.shardSettings?.avoided.length, 2);
});
