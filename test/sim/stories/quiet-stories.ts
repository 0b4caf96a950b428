/**
 * Scenarios that check for things that must not happen: unnecessary elections, removals based on gossip alone, and
 * event floods that starve failure detection.
 */
import { utf8 } from '../../../src/base/bytes.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { budget } from '../../budget.ts';
import type { SimulatedProcess } from '../world/process.ts';
import { followerOf, form, leaderOf, type Scenario, split, whole } from './scenarios.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { LamportTimes } from '../checkers/lamport-times.ts';
import { mustBecome } from '../runs/swarm.ts';
import { Violation } from '../checkers/violation.ts';

const MINUTE = 60_000;
const QUIET_MS: number = budget({ full: 1, long: 30 }) * MINUTE;
/** A duration that exceeds the two-minute grace period for dead voters. */
const GOSSIP_CUT_MS: number = budget({ full: 2.2, long: 10 }) * MINUTE;
const LOSSY = { delayMinMs: 0.1, delayMeanMs: 0.3, loss: 0.2, duplication: 0.3, lateness: 0.01, replay: 0.1 };

/** Collects future events of the given kinds. */
function watch(simulation: Simulation, kinds: readonly NodeEvent['kind'][]): string[] {
  const seen: string[] = [];
  simulation.watchers.push((process: SimulatedProcess, event: NodeEvent) => {
    if (kinds.includes(event.kind)) seen.push(`${process.name} ${event.kind}`);
  });
  return seen;
}

function termOf(simulation: Simulation, machine: Machine): number {
  return simulation.view(machine)?.term ?? 0;
}

/** Broadcasts a user event every `everyMs`. */
function broadcastEvents(simulation: Simulation, everyMs: number, untilMs: number): { sent: number } {
  const told = { sent: 0 };
  const next = (): void => {
    if (simulation.now >= untilMs) return;
    const machine = simulation.chance.pick(simulation.running());
    told.sent += 1;
    const payload = utf8(`${told.sent} ${'x'.repeat(300)}`);
    machine?.process?.request(
      { kind: 'gossip', request: { kind: 'userEvent', name: 'news', payload, coalesce: false } },
      () => undefined,
    );
    simulation.at(simulation.now + everyMs, next);
  };
  next();
  return told;
}

function deliveriesOf(simulation: Simulation): number {
  return simulation.checkers.find((checker) => checker instanceof LamportTimes)?.deliveries ?? 0;
}

export const QUIET_STORIES: readonly Scenario[] = [
  {
    name: `I-28, G-6: ${QUIET_MS / MINUTE} minutes without a fault cause no election, suspicion or shard move`,
    options: { voters: 3, nonVoters: 1 },
    play: (simulation) => {
      form(simulation);
      simulation.run(10_000);
      const term = termOf(simulation, leaderOf(simulation));
      const surprises = watch(simulation, [
        'leaderChanged',
        'leaderLost',
        'leaseLost',
        'memberFailed',
        'shardMapChanged',
      ]);
      const suspicions = suspicionsOf(simulation);
      simulation.run(QUIET_MS);
      if (surprises.length > 0) throw new Violation(`I-28: ${surprises.join(', ')}`);
      if (termOf(simulation, leaderOf(simulation)) !== term) throw new Violation('I-28: the term has increased');
      if (suspicionsOf(simulation) > suspicions) throw new Violation('G-6: a member was suspected');
      return QUIET_MS;
    },
  },
  {
    name: 'I-28, I-20: a node that is cut off for 20 s stops leading, and causes no election when it returns',
    options: { voters: 3 },
    play: (simulation) => {
      form(simulation);
      const lost = followerOf(simulation);
      const old = leaderOf(simulation);
      const term = termOf(simulation, old);
      split(simulation, [lost]);
      simulation.run(20_000);
      simulation.network.heal();
      const took = whole(simulation, 'its return', 10_000);
      if (termOf(simulation, old) !== term) throw new Violation('I-28: a node that was cut off has increased the term');
      split(simulation, [old]);
      const leads = (): string | undefined => (simulation.view(old)?.role === 'Leader' ? 'it leads' : undefined);
      // Allow the election timeout E plus one heartbeat on its own clock, and the turn in which it notices.
      mustBecome(simulation, 'I-20: a leader without a quorum steps down', leads, 400);
      simulation.network.heal();
      whole(simulation, 'all again', 10_000);
      return took;
    },
  },
  {
    name: 'I-36: a leader whose links lose large frames is replaced once, and large writes succeed again',
    options: { voters: 3 },
    play: (simulation) => {
      form(simulation);
      const old = leaderOf(simulation);
      const mutation = { kind: 'put', key: utf8('k'), value: new Uint8Array(3_000), prevKv: false } as const;
      const answers: string[] = [];
      const put = (): void =>
        leaderOf(simulation).process?.callStore({ kind: 'mutate', mutation, session: undefined }, ({ kind }) =>
          answers.push(kind),
        );
      simulation.network.narrowed.add(old.number);
      put();
      const stays = (): string | undefined => ([old, undefined].includes(simulation.leader()) ? 'no other' : undefined);
      const took = mustBecome(simulation, 'I-36: a leader that cannot commit is replaced', stays, 5_000);
      simulation.run(1_000);
      const term = termOf(simulation, leaderOf(simulation));
      put();
      simulation.run(15_000);
      if (!answers.includes('done')) throw new Violation(`I-36: large writes ended as ${answers.join(', ')}`);
      if (termOf(simulation, leaderOf(simulation)) !== term) throw new Violation('I-36: there were further elections');
      simulation.network.heal();
      whole(simulation, 'all again', 20_000);
      return took;
    },
  },
  {
    name: 'SH-10: a node that only gossip reports as failed keeps its shards, its vote and its leader',
    options: { voters: 3, nonVoters: 1 },
    play: (simulation) => {
      form(simulation);
      simulation.run(2_000);
      const victims = [followerOf(simulation), simulation.machines[3] as Machine];
      const leader = leaderOf(simulation);
      const moves = watch(simulation, ['shardMapChanged', 'configurationChanged', 'leaderChanged']);
      const failures = watch(simulation, ['memberFailed']);
      for (const victim of victims)
        for (const other of simulation.machines) {
          if (other === victim) continue;
          simulation.network.cut(victim.number, other.number, ['gossip']);
          simulation.network.cut(other.number, victim.number, ['gossip']);
        }
      simulation.run(GOSSIP_CUT_MS);
      if (failures.length < 4) throw new Violation('gossip has not detected the partition');
      if (moves.length > 0) throw new Violation(`SH-10: ${moves.join(', ')}`);
      simulation.network.heal();
      if (simulation.leader() !== leader) throw new Violation('SH-10: it is no longer the leader');
      return whole(simulation, 'all again', 90_000);
    },
  },
  {
    name: 'G-8: despite loss, duplication and partitions, events reach every application at most once, and nearly always once',
    options: { voters: 3, nonVoters: 1, network: LOSSY },
    play: (simulation) => {
      form(simulation);
      simulation.network.options = simulation.options.network;
      const told = broadcastEvents(simulation, 200, simulation.now + 15_000);
      simulation.run(8_000);
      split(simulation, [simulation.machines[3] as Machine]);
      simulation.run(2_000);
      simulation.network.heal();
      simulation.run(20_000);
      const expected = told.sent * simulation.machines.length;
      if (deliveriesOf(simulation) < 0.95 * expected)
        throw new Violation(`G-8: ${deliveriesOf(simulation)} of ${expected} events arrived`);
      return simulation.now;
    },
  },
  {
    name: 'G-14: a flood of events hides neither a death nor a refutation',
    options: { voters: 3, nonVoters: 1 },
    play: (simulation) => {
      form(simulation);
      const dies = simulation.machines[3] as Machine;
      const sleeps = followerOf(simulation);
      broadcastEvents(simulation, 5, simulation.now + 20_000);
      simulation.run(2_000);
      const failures = watch(simulation, ['memberFailed']);
      // The node keeps its lease. The outage is long enough for it to be suspected, but not to be declared dead.
      for (const { number } of simulation.machines) simulation.network.cut(sleeps.number, number, ['gossip']);
      simulation.run(3_500);
      simulation.network.heal();
      simulation.run(2_500);
      if (failures.length > 0) throw new Violation(`G-14: ${failures.join(', ')} in a flood`);
      simulation.crash(dies, 'killed');
      const others = simulation.running().length;
      const isKnown = (): string | undefined => (failures.length >= others ? undefined : `${failures.length} know`);
      return mustBecome(simulation, 'G-14: a failure is detected', isKnown, 15_000);
    },
  },
];

function suspicionsOf(simulation: Simulation): number {
  return simulation.processes().reduce((sum, { cluster }) => sum + cluster.stats().swim.suspicions, 0);
}
