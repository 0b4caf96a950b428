/**
 * Tests how a node joins and leaves a cluster when it is interrupted at each step, on the simulated network of
 * test/sim.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ClusterEffect, ClusterOutcome, ClusterRequest } from '../../../../src/core/cluster/messages.ts';
import type { ClusterId, MemberId, NodeId } from '../../../../src/model/ids.ts';
import { openDataDirectory } from '../../../../src/io/storage/data-directory.ts';
import { encodePeerFrame } from '../../../../src/wire/peer/peer-message.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import type { SimulatedProcess } from '../../../sim/world/process.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { followerOf } from '../../../sim/stories/scenarios.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const LOST = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

function machines(simulation: Simulation, count: number): Machine[] {
  return Array.from({ length: count }, () => simulation.addMachine('voter'));
}

function startAll(simulation: Simulation): void {
  for (const machine of simulation.machines) simulation.start(machine);
}

function form(simulation: Simulation): void {
  startAll(simulation);
  mustBecome(simulation, 'creation', () => missing(simulation), 10_000);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
}

/** Sends requests that write to the log in the same turn in which a node moves its data aside. */
class RequestsDuringReset extends Simulation {
  readonly responses: ClusterOutcome[] = [];
  asked = 0;
  writtenAfter: string[] = [];
  #resetting: SimulatedProcess | undefined;

  override onEffect(process: SimulatedProcess, effect: ClusterEffect): void {
    super.onEffect(process, effect);
    if (process === this.#resetting && ['persist', 'saveSnapshot'].includes(effect.kind) && this.#isOld(process))
      this.writtenAfter.push(effect.kind);
    if (effect.kind !== 'resetLog') return;
    this.#resetting = process;
    const other = this.machines.find((machine) => machine.process !== process);
    const node = other?.nodeId as NodeId;
    const requests: ClusterRequest[] = [{ kind: 'removeNode', node }, { kind: 'addNode', node }, { kind: 'stepDown' }];
    for (const request of requests) {
      this.asked += 1;
      process.request(request, (outcome) => this.responses.push(outcome));
    }
  }

  #isOld(process: SimulatedProcess): boolean {
    return process.cluster.self === `${process.config.nodeId}@${process.config.dataId}`;
  }
}

describe('abandoning a cluster', () => {
  it('writes nothing more to the log that is moved aside, and responds to requests that arrive in the meantime', () => {
    const simulation = new RequestsDuringReset(quietOptions(1, { diskMs: 20 }), new Trace());
    const [a, b] = machines(simulation, 2) as [Machine, Machine];
    simulation.network.cut(a.number, b.number, ['gossip', 'peer']);
    simulation.network.cut(b.number, a.number, ['gossip', 'peer']);
    startAll(simulation);
    const isFormed = (machine: Machine): boolean => simulation.view(machine)?.state === 'Operational';
    mustBecome(simulation, 'creation', () => (isFormed(a) && isFormed(b) ? undefined : 'not yet'), 8_000);
    simulation.network.heal();
    mustBecome(simulation, 'becoming one', () => missing(simulation), 45_000);
    assert.equal(simulation.asked, 3);
    assert.deepEqual(simulation.writtenAfter, []);
    assert.equal(simulation.responses.length, 3);
  });
});

describe('a data directory with a cluster ID but no log', () => {
  it('is treated as an interrupted creation, not a lost log, so its node creates a cluster as a new member', () => {
    const simulation = new Simulation(quietOptions(1), new Trace());
    const all = machines(simulation, 3);
    const smallest = [...all].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1))[0] as Machine;
    for (const image of [smallest.directory.written, smallest.directory.durable]) image.clusterId = LOST;
    const before = smallest.directory.written.dataId;
    startAll(simulation);
    mustBecome(simulation, 'creation', () => missing(simulation), 10_000);
    assert.notEqual(smallest.directory.written.dataId, before);
    assert.notEqual(simulation.view(smallest)?.clusterId, LOST);
  });

  it('can be opened, because the log is created before the cluster ID is recorded', async () => {
    const folder = tempDir('data');
    const first = await openDataDirectory(join(folder, 'data'), { nodeId: 'a' as NodeId });
    await first.log.identify(LOST);
    await first.release();
    const again = await openDataDirectory(join(folder, 'data'), { nodeId: 'a' as NodeId });
    assert.equal(again.log.clusterId, LOST);
    assert.deepEqual(again.log.recovered.entries, []);
    await again.release();
  });
});

describe('a node that followed the log before it became a member', () => {
  it('does not compact entries that are not in its log, no matter how full the disk is', () => {
    const simulation = new Simulation(quietOptions(1, { voters: 3 }), new Trace());
    machines(simulation, 3);
    startAll(simulation);
    const isAhead = ({ process }: Machine): boolean =>
      process?.cluster.raftStatus?.commitIndex === 0 && (simulation.view(machineOf(process))?.appliedIndex ?? 0) > 0;
    const machineOf = (process: SimulatedProcess): Machine => simulation.machines[process.machine] as Machine;
    assert.ok(simulation.runUntil(() => simulation.machines.some(isAhead), 10_000, 0.05) !== undefined);
    const machine = simulation.machines.find(isAhead) as Machine;
    for (const { number } of simulation.machines) {
      simulation.network.cut(number, machine.number, ['peer']);
      simulation.network.cut(machine.number, number, ['peer']);
    }
    // The snapshot starts while the disk is nearly full, and is saved once there is more free space.
    machine.slowness = 100;
    machine.directory.setFreeSpace('low');
    simulation.run(2);
    machine.slowness = 0;
    machine.directory.setFreeSpace('enough');
    simulation.run(200);
    assert.equal(machine.directory.durable.snapshot, undefined);
    simulation.network.heal();
    mustBecome(simulation, 'becoming whole', () => missing(simulation), 20_000);
  });
});

describe('handing over a vote to a spare node', () => {
  it('completes only when the leader that received the request confirms it', () => {
    const simulation = new Simulation(quietOptions(1), new Trace());
    machines(simulation, 4);
    form(simulation);
    const leader = simulation.leader() as Machine;
    const leaving = followerOf(simulation);
    const process = leaving.process as SimulatedProcess;
    const self = process.cluster.self;
    let votersAtTheEnd: readonly string[] | undefined;
    simulation.leave(leaving, () => {
      votersAtTheEnd = simulation.view(leader)?.configuration.voters;
    });
    const bytes = encodePeerFrame({
      clusterId: undefined,
      from: 'stranger@0123456789abcdef' as MemberId,
      to: self,
      message: { kind: 'response', id: 1, response: { kind: 'done' } },
    });
    // Cut the peer links, so that the leader does not receive the request for a while.
    for (const other of simulation.machines) simulation.network.cut(leaving.number, other.number, ['peer']);
    for (let i = 0; i < 20; i++) {
      process.receive({ kind: 'peerFrame', bytes });
      simulation.run(100);
    }
    simulation.network.heal();
    mustBecome(simulation, 'leaving', () => (votersAtTheEnd === undefined ? 'not yet' : undefined), 20_000);
    assert.ok(!votersAtTheEnd?.includes(self), 'its vote was handed over before it left');
  });
});
