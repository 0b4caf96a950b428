/** Pauses nodes with the default timing, as `bench/failover.ts --pauses` does with real processes. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { followerOf, leaderOf, playScenario, whole } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';
import { formAdaptive } from './stories/timing-stories.ts';

const SEEDS = budget({ quick: 1, full: 2, long: 50 });
const PAUSES_MS = [100, 300, 700, 1_200, 2_000, 2_800, 4_000, 60_000];
const ANY = Number.POSITIVE_INFINITY;

interface Case {
  readonly voters: number;
  readonly nonVoters: number;
  readonly victims: (simulation: Simulation) => readonly Machine[];
  /** The longest pauses without each consequence. Nodes that are not paused never lose their leases. */
  readonly toleratedMs: Readonly<Record<'leaseLost' | 'leaderChanged' | 'shardMapProposed', number>>;
}

const FOUR = { voters: 3, nonVoters: 1 };
const LEADER = { leaseLost: 700, leaderChanged: 700, shardMapProposed: 700 };
const FOLLOWER = { leaseLost: 2_000, leaderChanged: ANY, shardMapProposed: 2_000 };
const TOGETHER = {
  victims: ({ machines }: Simulation) => machines,
  toleratedMs: { leaseLost: 700, leaderChanged: ANY, shardMapProposed: ANY },
};
const CASES: Readonly<Record<string, Case>> = {
  'the leader': { ...FOUR, victims: (simulation) => [leaderOf(simulation)], toleratedMs: LEADER },
  'a follower': { ...FOUR, victims: (simulation) => [followerOf(simulation)], toleratedMs: FOLLOWER },
  'a non-voter': { ...FOUR, victims: ({ machines }) => machines.slice(-1), toleratedMs: FOLLOWER },
  'all nodes (O-42)': { ...FOUR, ...TOGETHER },
  'the only voter and its non-voters (O-42)': { voters: 1, nonVoters: 2, ...TOGETHER },
  'a lone node': { voters: 1, nonVoters: 0, ...TOGETHER },
};

function pause(simulation: Simulation, { victims, toleratedMs }: Case, ms: number): number {
  formAdaptive(simulation);
  simulation.run(simulation.chance.between(3_000, 4_000));
  const paused = victims(simulation).map(({ process }) => process);
  const { term = 0 } = simulation.view(leaderOf(simulation)) ?? {};
  const costs: string[] = [];
  simulation.watchers.push((process, event) => {
    const { kind } = event;
    // A node that resumes may find the same leader again.
    if (event.kind === 'leaderChanged' && event.term === term) return;
    const isBystander = kind === 'leaseLost' && !paused.includes(process);
    if (isBystander || ms <= toleratedMs[kind as 'leaseLost']) costs.push(`${process.cluster.self} ${kind}`);
  });
  // The processes of a host do not resume at the same instant.
  for (const process of paused) process?.pause(ms + simulation.chance.between(0, 50), 'stopped');
  simulation.run(ms + 4_000);
  assert.deepEqual(costs, [], `a pause of ${ms} ms, seed ${simulation.options.seed}`);
  return whole(simulation, 'the recovery', 40_000);
}

describe('the default timing', () => {
  for (const [name, one] of Object.entries(CASES))
    it(`tolerates pauses of ${name}`, () => {
      const options = { voters: one.voters, nonVoters: one.nonVoters, isTimingAdaptive: true };
      for (const [at, ms] of PAUSES_MS.entries())
        for (let seed = 1; seed <= SEEDS; seed++)
          playScenario({ name, options, play: (simulation) => pause(simulation, one, ms) }, 100 * at + seed);
    });
});

for (const [p99Ms, handsOver] of [
  [710, false],
  [800, true],
] as const)
  it(`a leader that keeps pausing for ${p99Ms} ms ${handsOver ? 'hands over' : 'stays'}`, () => {
    const play = (simulation: Simulation): number => {
      formAdaptive(simulation);
      const leader = leaderOf(simulation);
      leader.process?.post({ kind: 'loopDelay', p99Ms });
      simulation.run(15_000);
      assert.equal(leaderOf(simulation) !== leader, handsOver);
      return 0;
    };
    playScenario({ name: 'repeated pauses', options: { isTimingAdaptive: true }, play }, 1);
  });
