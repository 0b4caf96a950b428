/** Tests clusters that are created with `--initial-cluster`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type NodeId, nodeIdOf } from '../../../../src/model/ids.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

test('two of three founders create the cluster, the third joins them, and an unlisted node gets no vote', () => {
  const names = ['b1', 'b2', 'b3'];
  const founders = names as NodeId[];
  const simulation = new Simulation({ ...quietOptions(1, { voters: 4, nonVoters: 0 }), founders }, new Trace());
  const votersAre = (...wanted: string[]): void => {
    const lacking = (): string | undefined => {
      const leader = simulation.leader();
      const voters = leader && simulation.view(leader)?.configuration.voters.map(nodeIdOf).sort().join();
      return voters === wanted.join() ? undefined : `voters are ${voters}`;
    };
    mustBecome(simulation, `voters ${wanted.join()}`, lacking, 30_000);
  };
  // The unlisted node has the smallest ID, so it would otherwise create the cluster.
  const [unlisted, first, second, third] = ['a', ...names].map((name) => simulation.addMachine('voter', name));
  assert(unlisted !== undefined && first !== undefined && second !== undefined && third !== undefined);
  simulation.start(unlisted);
  simulation.start(third);
  simulation.run(10_000);
  assert.deepEqual(
    [unlisted, third].map((machine) => machine.process?.cluster.clusterId),
    [undefined, undefined],
  );
  simulation.start(second);
  votersAre('b2');
  simulation.run(5_000);
  votersAre('b2');
  simulation.start(first);
  votersAre('b1', 'b2', 'b3');
  const clusters = new Set(simulation.machines.map((machine) => machine.process?.cluster.clusterId));
  assert.equal(clusters.size, 1);
});
