/**
 * Tests a cluster that its only voter has abandoned. Its learners may hold an entry that promotes them to voters but
 * never reached that voter's own disk. They leave the cluster when the voter notifies them, even after restarts.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ClusterId, NodeId } from '../../../../src/model/ids.ts';
import { openDataDirectory, setDirectoryAside } from '../../../../src/io/storage/data-directory.ts';
import { decodeAbandonedClusters } from '../../../../src/wire/raft/identity.ts';
import { configurationOf, missing, missingVoters, votersOf } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const CLUSTER = 'MMMMMMMMMMMMMMMMMMMMMA' as ClusterId;

function partitionMachines(simulation: Simulation, one: readonly Machine[], other: readonly Machine[]): void {
  for (const a of one)
    for (const b of other) {
      simulation.network.cut(a.number, b.number, ['gossip', 'peer']);
      simulation.network.cut(b.number, a.number, ['gossip', 'peer']);
    }
}

/**
 * Creates two separate clusters. In one of them, the learners receive an entry that the only voter has not yet written
 * to disk.
 */
function leftOver(seed: number): { simulation: Simulation; creator: Machine; learners: readonly Machine[] } {
  const simulation = new Simulation(quietOptions(seed, { votersWanted: 3 }), new Trace());
  const all = Array.from({ length: 6 }, () => simulation.addMachine('voter'));
  const ours = all.slice(0, 3);
  const theirs = all.slice(3);
  partitionMachines(simulation, ours, theirs);
  for (const machine of all) simulation.start(machine);
  const isCreator = (machine: Machine): boolean => simulation.view(machine)?.role === 'Leader';
  assert.ok(simulation.runUntil(() => ours.some(isCreator), 10_000, 1) !== undefined, 'one creates the cluster');
  const creator = ours.find(isCreator) as Machine;
  const learners = ours.filter((machine) => machine !== creator);
  // Stall its disk from here on. The next entry promotes the learners to voters.
  const hasLearners = (): boolean => configurationOf(creator.directory.durable)?.learners.length === 2;
  assert.ok(simulation.runUntil(hasLearners, 20_000, 1) !== undefined, 'both are learners');
  creator.slowness = 60_000;
  const isTold = (machine: Machine): boolean => votersOf(machine.directory.durable).length === 3;
  mustBecome(simulation, 'being told', () => (learners.every(isTold) ? undefined : 'not yet'), 20_000);
  simulation.crash(creator, 'poweredOff');
  creator.slowness = 0;
  assert.equal(votersOf(creator.directory.durable).length, 1, 'what the creator has told is not on its own disk');
  // The creator restarts on the other cluster's side of the partition.
  simulation.network.heal();
  partitionMachines(simulation, learners, [creator, ...theirs]);
  simulation.start(creator);
  const isOne = (): boolean => creator.process?.cluster.clusterId === theirs[0]?.process?.cluster.clusterId;
  mustBecome(simulation, 'dissolving', () => (isOne() ? undefined : 'it has its old cluster'), 30_000);
  return { simulation, creator, learners };
}

function becomeOne(simulation: Simulation): void {
  simulation.network.heal();
  mustBecome(simulation, 'becoming one', () => missing(simulation), 60_000);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
}

const SEEDS: readonly number[] = [1, 2, 3];

describe('learners of an abandoned cluster', () => {
  for (const seed of SEEDS)
    it(`leave it when its only voter reports that it has abandoned the cluster (seed ${seed})`, () => {
      const { simulation } = leftOver(seed);
      becomeOne(simulation);
    });

  it('leave it even if that voter and all learners have restarted in the meantime', () => {
    const { simulation, creator, learners } = leftOver(1);
    for (const machine of [creator, ...learners]) {
      simulation.crash(machine, 'killed');
      simulation.start(machine);
    }
    becomeOne(simulation);
  });

  it('stay if that voter has merely lost its disk, because other nodes may have its entries', () => {
    const { simulation, creator, learners } = leftOver(1);
    simulation.crash(creator, 'killed');
    creator.directory.wipe();
    simulation.start(creator);
    simulation.network.heal();
    simulation.run(30_000);
    for (const { directory } of learners) assert.equal(votersOf(directory.durable).length, 3);
  });
});

describe('a data directory', () => {
  it('remembers the clusters that its previous members abandoned, but not those of its current member', async () => {
    const folder = tempDir('data');
    const path = join(folder, 'data');
    const first = await openDataDirectory(path, { nodeId: 'a' as NodeId });
    assert.deepEqual(first.abandonedClusters, []);
    const told = { clusterId: CLUSTER, member: first.memberId };
    const second = await first.startOver(undefined, told);
    assert.deepEqual(second.abandonedClusters, [told]);
    await second.release();
    await setDirectoryAside(path);
    const third = await openDataDirectory(path, { nodeId: 'a' as NodeId });
    assert.deepEqual(third.abandonedClusters, [told], 'it stays when data is set aside by hand');
    await third.release();
  });

  it('forgets an abandoned cluster if a crash undid the reset and the member still exists', async () => {
    const folder = tempDir('data');
    const path = join(folder, 'data');
    // All data IDs are equal here, so the member after the reset is the same as the one before it.
    const options = { nodeId: 'a' as NodeId, randomBytes: (count: number) => new Uint8Array(count) };
    const first = await openDataDirectory(path, options);
    const second = await first.startOver(undefined, { clusterId: CLUSTER, member: first.memberId });
    assert.deepEqual(second.abandonedClusters, []);
    await second.release();
    assert.deepEqual(decodeAbandonedClusters(readFileSync(join(path, 'DISSOLVED'))), []);
  });
});
