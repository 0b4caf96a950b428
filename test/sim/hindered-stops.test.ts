/** Tests graceful stops of voters during partial partitions and leadership transfers (raft.md 9.6). */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import { DEFAULT_SNAPSHOT_POLICY } from '../../src/core/cluster/replica/snapshot-schedule.ts';
import { nodeIdOf } from '../../src/model/ids.ts';
import { budget } from '../budget.ts';
import { cutOff } from './faults/healthy-set.ts';
import type { SimulationOptions } from './runs/options.ts';
import { followerOf, form, leaderOf, playScenario } from './stories/scenarios.ts';
import type { Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';

const SEEDS = budget({ full: 1, long: 20 });
/** The stop timeout of the shipped systemd unit and manifests. */
const SUPERVISOR_MS = 30_000;
const THREE: Partial<SimulationOptions> = { voters: 3, votersWanted: 3, votersMin: 3 };
const FIVE: Partial<SimulationOptions> = { voters: 5, votersWanted: 5, votersMin: 5 };

function story(name: string, options: Partial<SimulationOptions>, act: (simulation: Simulation) => void): void {
  const play = (simulation: Simulation): number => {
    for (const machine of simulation.machines) machine.settings = { snapshots: DEFAULT_SNAPSHOT_POLICY };
    form(simulation);
    act(simulation);
    return 0;
  };
  it(name, () => {
    for (let seed = 1; seed <= SEEDS; seed++) playScenario({ name, options, play }, seed);
  });
}

function cut({ network }: Simulation, a: Machine, b: Machine): void {
  network.cut(a.number, b.number, ['peer']);
  network.cut(b.number, a.number, ['peer']);
}

function addSpare(simulation: Simulation, cutFrom: readonly Machine[] = []): Machine {
  const spare = simulation.addMachine('voter');
  spare.settings = { snapshots: DEFAULT_SNAPSHOT_POLICY };
  for (const machine of cutFrom) cut(simulation, spare, machine);
  simulation.start(spare);
  simulation.run(2_000);
  return spare;
}

function write(machine: Machine, onDone?: () => void): void {
  const mutation = { kind: 'put', key: utf8('key'), value: utf8('value'), prevKv: false } as const;
  machine.process?.callStore({ kind: 'mutate', mutation, session: undefined }, (answer) => {
    if (answer.kind === 'done') onDone?.();
  });
}

function stop(simulation: Simulation, voter: Machine): void {
  let problem: string | undefined = 'it is still running';
  simulation.leave(voter, (outcome) => {
    problem = outcome?.kind === 'done' ? undefined : JSON.stringify(outcome);
  });
  mustBecome(simulation, 'a successful stop', () => problem, SUPERVISOR_MS);
}

/** Stops the voter, and checks that the spare node gets its vote and that writes succeed. */
function replace(simulation: Simulation, voter: Machine, spare: Machine): void {
  stop(simulation, voter);
  let isWritten = false;
  const isReplaced = (): boolean => {
    const leader = simulation.leader();
    if (leader === undefined) return false;
    write(leader, () => {
      isWritten = true;
    });
    return isWritten && simulation.view(leader)?.configuration.voters.map(nodeIdOf).includes(spare.nodeId) === true;
  };
  assert.ok(simulation.runUntil(isReplaced, 60_000, 500) !== undefined, `seed ${simulation.options.seed}`);
}

describe('a stopping voter is replaced', () => {
  story('if the quorum depends on it, and the leader cannot reach the spare node', FIVE, (simulation) => {
    for (let i = 0; i < 2; i++) simulation.crash(followerOf(simulation), 'killed');
    replace(simulation, followerOf(simulation), addSpare(simulation, [leaderOf(simulation)]));
  });

  story('if it is the only node that the leader reaches', THREE, (simulation) => {
    const leader = leaderOf(simulation);
    const other = followerOf(simulation);
    const voter = simulation.machines.find((one) => one !== leader && one !== other) as Machine;
    cut(simulation, leader, other);
    replace(simulation, voter, addSpare(simulation, [leader]));
  });

  story('after it has left, if only one voter reaches the spare node', FIVE, (simulation) => {
    const leader = leaderOf(simulation);
    const [voter, , ...rest] = simulation.chance.shuffled(simulation.machines.filter((one) => one !== leader));
    replace(simulation, voter as Machine, addSpare(simulation, [leader, ...rest]));
  });

  for (const direction of ['to', 'from', 'to and from'])
    story(`if its messages ${direction} the leader are lost`, THREE, (simulation) => {
      const spare = addSpare(simulation);
      const leader = leaderOf(simulation);
      const voter = followerOf(simulation);
      if (direction !== 'from') simulation.network.cut(voter.number, leader.number, ['peer']);
      if (direction !== 'to') simulation.network.cut(leader.number, voter.number, ['peer']);
      replace(simulation, voter, spare);
    });

  story(
    'on slow disks, while leadership is being transferred to it',
    { ...THREE, isTimingAdaptive: true },
    (simulation) => {
      const spare = addSpare(simulation);
      const keepWriting = (): void => {
        write(spare);
        simulation.at(simulation.now + 400, keepWriting);
      };
      keepWriting();
      for (const machine of simulation.machines) machine.syncMs = 2_000;
      simulation.network.options = { ...simulation.network.options, delayMinMs: 95 };
      simulation.run(60_000);
      simulation.crash(followerOf(simulation), 'killed');
      simulation.run(30_000);
      const leader = leaderOf(simulation);
      const voter = followerOf(simulation);
      simulation.request(leader, { kind: 'stepDown', to: voter.nodeId });
      // The seeds spread the stop over the whole transfer and the election.
      simulation.run((2_500 * simulation.options.seed) % 10_300);
      replace(simulation, voter, spare);
    },
  );
});

describe('a spare node that no voter reaches', () => {
  story('does not keep leadership moving', THREE, (simulation) => {
    cutOff(simulation, addSpare(simulation), ['peer']);
    const term = (): number => leaderOf(simulation).process?.cluster.raftStatus?.term ?? Number.NaN;
    const before = term();
    stop(simulation, followerOf(simulation));
    simulation.run(60_000);
    assert.ok(term() <= before + 2, `${term() - before} elections`);
  });
});

describe('after a staggered shutdown', () => {
  story('the nodes that stopped first name the voters to start', { voters: 5 }, (simulation) => {
    const order = simulation.chance.shuffled(simulation.machines);
    for (const machine of order) {
      simulation.leave(machine);
      simulation.run(700);
    }
    simulation.run(10_000);
    for (const machine of order.slice(0, 3)) simulation.start(machine);
    simulation.run(15_000);
    assert.equal(simulation.leader(), undefined);
    const names = order.slice(3).map(({ nodeId }) => nodeId);
    for (const machine of simulation.running())
      assert.match(simulation.view(machine)?.waiting?.advice ?? '', new RegExp(`start (${names.join('|')})`));
    for (const machine of order.slice(3)) simulation.start(machine);
    mustBecome(simulation, 'an election', () => (simulation.leader() ? undefined : 'there is no leader'), 15_000);
  });
});
