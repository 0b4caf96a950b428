/** Tests that no node keeps naming a leader once a majority of the voters is lost, whatever its role. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget, TEST_SEED } from '../../../budget.ts';
import { quietOptions, type SimulationOptions } from '../../../sim/runs/options.ts';
import { form, leaderOf } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

const SEEDS: number = budget({ quick: 12, full: 60, long: 1_000 });
/** A learner notices the silence after a second, and the nodes that follow it after another. */
const NOTICED_MS = 4_000;

function formed(seed: number, voters: number, options: Partial<SimulationOptions> = {}): Simulation {
  const simulation = new Simulation(quietOptions(seed, options), new Trace());
  for (let i = 0; i < voters; i++) simulation.addMachine('voter');
  simulation.addMachine('non-voter');
  form(simulation);
  return simulation;
}

function assertNoLeader(simulation: Simulation, what: string): void {
  const believers = (): string[] =>
    simulation.running().flatMap((machine) => {
      const view = simulation.view(machine);
      return view?.leader !== undefined || view?.state === 'Operational' ? [machine.nodeId] : [];
    });
  simulation.run(NOTICED_MS);
  simulation.runUntil(() => believers().length > 0, 8_000, 50);
  assert.deepEqual(believers(), [], what);
}

describe('after a majority of the voters is lost', () => {
  it('neither the learner nor the non-voter names the only voter', () => {
    const simulation = formed(1, 2);
    assert.equal(simulation.view(leaderOf(simulation))?.configuration.learners.length, 1);
    simulation.crash(leaderOf(simulation), 'killed');
    assertNoLeader(simulation, 'two nodes and a non-voter');
  });

  it('no node names a leader, even if it was just joining and the old leader is still running', () => {
    for (let seed = TEST_SEED; seed < TEST_SEED + SEEDS; seed++) {
      const simulation = formed(seed, 3, { votersWanted: seed % 2 === 0 ? 3 : 5 });
      const { chance } = simulation;
      const voters = simulation.machines.filter(({ kind }) => kind === 'voter');
      for (const kind of ['voter', 'voter', 'non-voter'] as const) simulation.start(simulation.addMachine(kind));
      simulation.run(chance.between(0, 600));
      const leader = leaderOf(simulation);
      const { voters: incoming, votersOutgoing } = simulation.view(leader)?.configuration ?? assert.fail();
      const isVoter = ({ process }: Machine): boolean =>
        process !== undefined && incoming.includes(process.cluster.self);
      const survivor = chance.isHit(0.5) ? leader : chance.pick(voters);
      // The newcomers may have votes by now, and then one of them must fail too.
      const newcomers = simulation.machines.filter((machine) => isVoter(machine) && !voters.includes(machine));
      const lost = [...voters.filter((voter) => voter !== survivor), ...newcomers.slice(1)];
      for (const machine of lost) simulation.crash(machine, chance.isHit(0.5) ? 'killed' : 'poweredOff');
      assertNoLeader(simulation, `seed ${seed}, ${incoming.length} and ${votersOutgoing.length} voters`);
    }
  });
});
