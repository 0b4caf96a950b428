/** Tests which member must stop when states diverge, including in a cluster in which one disk was tampered with. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import { StateChecksums } from '../../../../src/core/cluster/replica/state-checksums.ts';
import { type LogIndex, type MemberId, nodeIdOf } from '../../../../src/model/ids.ts';
import { decodePeerFrame } from '../../../../src/wire/peer/peer-message.ts';
import { missing } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import type { SimulatedProcess } from '../../../sim/world/process.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

const [A, B, C, D] = ['a', 'b', 'c', 'd'].map((name) => `${name}@0000000000000000` as MemberId) as [
  MemberId,
  MemberId,
  MemberId,
  MemberId,
];
const AT = 64 as LogIndex;

function reported(...reports: readonly (readonly [MemberId, number])[]): StateChecksums {
  const digests = new StateChecksums();
  for (const [member, digest] of reports) digests.note(member, AT, digest);
  return digests;
}

describe('state digests', () => {
  it('identify each member that differs from a majority of the voters, only once', () => {
    const digests = reported([A, 1], [B, 2]);
    assert.equal(digests.judge(AT, [A, B, C]), undefined);
    digests.note(C, AT, 1);
    assert.deepEqual(digests.judge(AT, [A, B, C]), { kind: 'differ', index: AT, digest: 1, members: [B] });
    assert.equal(digests.judge(AT, [A, B, C]), undefined);
    digests.note(D, AT, 3);
    assert.deepEqual(digests.judge(AT, [A, B, C]), { kind: 'differ', index: AT, digest: 1, members: [D] });
  });

  it('identify the leader if the other voters agree with each other but not with it', () => {
    const digests = reported([A, 9], [B, 1], [C, 1]);
    assert.deepEqual(digests.judge(AT, [A, B, C]), { kind: 'differ', index: AT, digest: 1, members: [A] });
  });

  it('identify no member if the only two voters differ, and report this once', () => {
    const digests = reported([A, 1], [B, 2]);
    assert.deepEqual(digests.judge(AT, [A, B]), { kind: 'undecided', index: AT });
    assert.equal(digests.judge(AT, [A, B]), undefined);
  });

  it('identify no member if all voters agree, and do not count non-voters', () => {
    assert.equal(reported([A, 1], [B, 1], [C, 1]).judge(AT, [A, B, C]), undefined);
    assert.equal(reported([A, 1], [C, 2], [D, 2]).judge(AT, [A, B]), undefined);
  });

  it('are discarded for old indexes', () => {
    const digests = reported([A, 1], [B, 2]);
    for (let i = 2; i < 12; i++) digests.note(A, (64 * i) as LogIndex, 1);
    digests.note(C, AT, 1);
    assert.equal(digests.judge(AT, [A, B, C]), undefined);
  });
});

/** Records the nodes that stop themselves, and does not restart them. */
class WatchedSimulation extends Simulation {
  readonly stops: { readonly machine: Machine; readonly reason: string; readonly exitCode: number }[] = [];
  /** The members whose digests were relayed to the leader by the voter that they follow. */
  readonly relayedFor: Set<MemberId> = new Set();

  override onEffect(process: SimulatedProcess, effect: ClusterEffect): void {
    if (effect.kind === 'sendPeer') {
      const { message } = decodePeerFrame(effect.bytes);
      if (message.kind === 'digest' && message.relayFor !== undefined) this.relayedFor.add(message.relayFor);
    }
    super.onEffect(process, effect);
  }

  override onStop(process: SimulatedProcess, reason: string, exitCode: number): void {
    const machine = this.machines[process.machine] as Machine;
    this.stops.push({ machine, reason, exitCode });
    this.crash(machine, 'killed');
    machine.hasLeft = true;
  }
}

/** Flips one bit of the creation time. The field is unimportant, but this is enough to make the state differ. */
function tamper({ directory }: Machine): void {
  const { snapshot } = directory.durable;
  assert.ok(snapshot !== undefined, 'it has a snapshot by now');
  const bytes = snapshot.bytes.slice();
  const nameLength = bytes[2] as number;
  const lastOfCreated = 3 + nameLength + 7;
  bytes[lastOfCreated] = (bytes[lastOfCreated] as number) ^ 1;
  directory.durable.snapshot = { ...snapshot, bytes };
  directory.written = directory.durable.copy();
}

describe('a member that loaded a divergent state from disk', () => {
  for (const who of ['follower', 'leader'] as const)
    it(`stops while the others continue: ${who}`, () => {
      // The leader retains enough entries for the victim to catch up, because a snapshot would repair its state.
      const snapshots = { entries: 6, trailing: 100 };
      const simulation = new WatchedSimulation(quietOptions(3, { voters: 3, nonVoters: 1, snapshots }), new Trace());
      for (let i = 0; i < 3; i++) simulation.addMachine('voter');
      simulation.addMachine('non-voter');
      for (const machine of simulation.machines) simulation.start(machine);
      const whole = (): number => mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
      whole();
      const stir = (): void => {
        for (let i = 0; i < 8 && simulation.stops.length === 0; i++) {
          const leader = simulation.leader();
          if (leader !== undefined) simulation.request(leader, { kind: 'stepDown' });
          simulation.run(1_500);
        }
      };
      stir();
      assert.equal(simulation.stops.length, 0);
      assert.deepEqual([...simulation.relayedFor].map(nodeIdOf), [simulation.machines[3]?.nodeId]);
      const [first, second] = simulation.machines.filter(({ kind }) => kind === 'voter') as [Machine, Machine];
      const victim = simulation.leader() === first ? second : first;
      simulation.crash(victim, 'killed');
      tamper(victim);
      simulation.run(4_000);
      simulation.start(victim);
      whole();
      if (who === 'leader')
        for (let i = 0; i < 40 && simulation.leader() !== victim && simulation.stops.length === 0; i++) {
          const leader = simulation.leader();
          if (leader !== undefined) simulation.request(leader, { kind: 'stepDown' });
          simulation.run(700);
        }
      stir();
      const stops: WatchedSimulation['stops'] = simulation.stops;
      assert.deepEqual(
        stops.map(({ machine, exitCode }) => [machine.nodeId, exitCode]),
        [[victim.nodeId, 70]],
      );
      assert.match(stops[0]?.reason ?? '', /state after entry \d+ differs .* "funknode recover rejoin"/);
      mustBecome(simulation, 'going on', () => missing(simulation, 'gossip may lag'), 20_000);
    });
});
