/** Faults under which every member stays reachable, so that each reported failure is false. */
import { STEADY_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import { QUIET_NETWORK } from '../runs/options.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { form, leaderOf, playScenario } from './scenarios.ts';

const FAULT_MS = 15_000;
const PAUSE_MS = 2_000;

interface Roles {
  readonly simulation: Simulation;
  readonly leader: Machine;
  readonly victim: Machine;
  readonly others: readonly Machine[];
}

function cut({ network }: Simulation, senders: readonly Machine[], receivers: readonly Machine[]): void {
  for (const from of senders) for (const to of receivers) network.cut(from.number, to.number, ['gossip', 'peer']);
}

function separate(simulation: Simulation, one: Machine, others: readonly Machine[]): void {
  cut(simulation, [one], others);
  cut(simulation, others, [one]);
}

function pauseRepeatedly(simulation: Simulation, { process }: Machine): void {
  for (let ms = 0; ms < FAULT_MS; ms += 2.5 * PAUSE_MS)
    simulation.at(simulation.now + ms, () => process?.pause(PAUSE_MS, 'stopped'));
}

export const HARMLESS_FAULTS: Readonly<Record<string, (roles: Roles) => void>> = {
  'nothing else happens': () => undefined,
  'a member does not hear the leader': ({ simulation, leader, victim }) => cut(simulation, [leader], [victim]),
  'the leader does not hear a member': ({ simulation, leader, victim }) => cut(simulation, [victim], [leader]),
  'a member is cut off from the leader': ({ simulation, leader, victim }) => separate(simulation, victim, [leader]),
  'a member is reached by only one other': ({ simulation, leader, victim, others }) =>
    separate(simulation, victim, [leader, ...others.slice(1)]),
  'a member pauses for 2 s': ({ simulation, victim }) => pauseRepeatedly(simulation, victim),
  'the leader pauses for 2 s': ({ simulation, leader }) => pauseRepeatedly(simulation, leader),
  'the leader is slow': ({ leader }) => leader.process?.slowDown(500),
};

export interface Trial {
  readonly fault: string;
  readonly members: number;
  readonly loss: number;
  readonly seed: number;
}

/** Returns the number of members that anybody reports as failed, in a cluster with the default timing. */
export function countFalseFailures({ fault, members, loss, seed }: Trial): number {
  const failed = new Set<string>();
  const play = (simulation: Simulation): number => {
    for (const machine of simulation.machines) machine.settings = { raft: STEADY_RAFT_CONFIG };
    form(simulation);
    simulation.run(3_000 + simulation.chance.below(1_000));
    const leader = leaderOf(simulation);
    const followers = simulation.machines.filter((machine) => machine !== leader);
    const victim = simulation.chance.pick(followers) as Machine;
    simulation.watchers.push((_process, event) => {
      if (event.kind === 'memberFailed') failed.add(event.member.name);
    });
    simulation.network.options = { ...QUIET_NETWORK, loss };
    HARMLESS_FAULTS[fault]?.({ simulation, leader, victim, others: followers.filter((one) => one !== victim) });
    simulation.run(FAULT_MS);
    return FAULT_MS;
  };
  const options = { voters: 3, nonVoters: members - 3, leaseMs: 2_700, isTimingAdaptive: true };
  playScenario({ name: fault, options, play }, seed);
  return failed.size;
}
