/**
 * Divides a cluster into a healthy set, which ought to be able to serve, and the other machines, whose faults become
 * permanent (testing.md 2).
 */
import { dataIdOf, type MemberId, nodeIdOf } from '../../../src/model/ids.ts';
import { decodeConfiguration } from '../../../src/wire/raft/entry.ts';
import { Bandwidth } from '../world/bandwidth.ts';
import type { Chance } from '../world/chance.ts';
import type { Ports } from '../world/network.ts';
import type { Slowness } from '../runs/progress-plan.ts';
import { calm, type Machine, type Simulation } from '../world/simulation.ts';

const PERMANENT_FAULTS = ['unchanged', 'killed', 'poweredOff', 'isolated', 'oneWay', 'peerPort', 'peerPort'] as const;
const LINK_MBIT = 1_000;

/** Picks a random set of machines with a majority of every set of voters that may be in effect. */
export function pickHealthySet(simulation: Simulation, chance: Chance): Machine[] {
  const voterSets = simulation.machines.flatMap((machine) => recentVoterSets(simulation, machine));
  let healthy = [...simulation.machines];
  for (const machine of chance.shuffled(simulation.machines)) {
    const rest = healthy.filter((other) => other !== machine);
    if (chance.isHit(0.6) && voterSets.every((voters) => isMajority(rest, voters))) healthy = rest;
  }
  return healthy;
}

/** A corrupted disk does not count, because its node returns as a new member. */
export function isMajority(machines: readonly Machine[], voters: readonly MemberId[]): boolean {
  const isIntact = (voter: MemberId): boolean =>
    machines.some(
      ({ nodeId, directory }) =>
        nodeId === nodeIdOf(voter) && directory.written.dataId === dataIdOf(voter) && !directory.isRotten,
    );
  return voters.filter(isIntact).length > voters.length / 2;
}

/** The latest configuration of a log may be uncommitted, in which case the one before it can return. */
function recentVoterSets(simulation: Simulation, machine: Machine): (readonly MemberId[])[] {
  const { snapshot, entries, commitHint } = machine.directory.written;
  const view = simulation.view(machine);
  const committed = Math.max(commitHint, view?.appliedIndex ?? 0);
  const logged = entries.filter(({ kind }) => kind === 'config');
  const configurations = [
    logged.findLast(({ index }) => index <= committed),
    ...logged.filter(({ index }) => index > committed),
  ].map((entry) => (entry === undefined ? snapshot?.meta.configuration : decodeConfiguration(entry.data)));
  return [...configurations, view?.configuration]
    .flatMap((one) => (one === undefined ? [] : [one.voters, one.votersOutgoing]))
    .filter((voters) => voters.length > 0);
}

/** Repairs the machines and the links among them, and starts those that are down. */
export function repair(simulation: Simulation, healthy: readonly Machine[]): void {
  const { network } = simulation;
  network.options = calm(network.options);
  for (const machine of healthy) {
    for (const other of healthy) network.mend(machine.number, other.number);
    machine.slowness = 0;
    machine.directory.mend();
    machine.process?.slowDown(0);
    if (machine.process === undefined) simulation.start(machine);
    else simulation.request(machine, { kind: 'undrain' });
  }
}

/** Slows the running machines down for good. The disks differ by a factor of up to four, or not at all. */
export function slowDown(
  simulation: Simulation,
  healthy: readonly Machine[],
  slowness: Slowness,
  chance: Chance,
): void {
  const { network } = simulation;
  const isUniform = chance.isHit(0.5);
  for (const machine of healthy) {
    machine.syncMs = slowness.syncMs * (isUniform ? 1 : chance.between(0.25, 1));
    machine.process?.slowDown(slowness.turnMs);
  }
  // With a bandwidth, links use the production timeouts, which grow with the timing.
  network.bandwidth = new Bandwidth(LINK_MBIT);
  if (slowness.roundTripMs > 0) network.options = { ...network.options, delayMinMs: slowness.roundTripMs / 2 };
  simulation.note(`the healthy nodes are slow: ${JSON.stringify(slowness)}`);
}

/** Adds a random permanent fault to those that the machine already has. */
export function breakForGood(simulation: Simulation, machine: Machine, chance: Chance): void {
  const fault = chance.pick(PERMANENT_FAULTS);
  simulation.note(`${machine.nodeId} stays faulty: ${fault}`);
  if (fault === 'killed' || fault === 'poweredOff') simulation.crash(machine, fault);
  else if (fault === 'isolated') cutOff(simulation, machine, ['gossip', 'peer']);
  else if (fault === 'peerPort') cutOff(simulation, machine, ['peer']);
  else if (fault === 'oneWay') cutOff(simulation, machine, ['gossip', 'peer'], chance.isHit(0.5) ? 'in' : 'out');
}

export function cutOff(simulation: Simulation, machine: Machine, ports: readonly Ports[], only?: 'in' | 'out'): void {
  for (const { number } of simulation.machines) {
    if (number === machine.number) continue;
    if (only !== 'in') simulation.network.cut(machine.number, number, ports);
    if (only !== 'out') simulation.network.cut(number, machine.number, ports);
  }
}
