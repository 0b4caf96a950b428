/** Tests that fencing tokens rise from one cluster to the next, on the simulated network of test/sim. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fromUtf8 } from '../../../../src/base/bytes.ts';
import { BASE_FEATURE, LAST_FEATURE } from '../../../../src/model/cluster/features.ts';
import { budget, TEST_SEED } from '../../../budget.ts';
import { missing } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { form, split, whole } from '../../../sim/stories/scenarios.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { callStore, describeOutcome, getOperation, putOperation, store, valueIn } from '../kv/kv-calls.ts';
import { epochOf, serves, SHARDS } from './meeting-clusters.ts';

const SEEDS: number = budget({ quick: 2, full: 10, long: 100 });
const EVERYTHING = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), prevKv: false } as const;

function formed(seed: number, voters: number, raisesTokens = true): Simulation {
  const simulation = new Simulation(quietOptions(seed, { votersWanted: 3, shards: SHARDS, raisesTokens }), new Trace());
  for (let i = 0; i < voters; i++) simulation.addMachine('voter');
  form(simulation);
  return simulation;
}

function epochs(simulation: Simulation): number[] {
  return Array.from({ length: SHARDS }, (_, shard) => epochOf(simulation, shard));
}

/** Returns the revision of a write, which is what a lock uses as its token. */
function write(simulation: Simulation, machine: Machine, key: string): number {
  const response = callStore(simulation, machine, store(putOperation(key, key)));
  assert.ok(response.kind === 'done', describeOutcome(response));
  return response.revision;
}

function keysSince(simulation: Simulation, { process }: Machine, startRevision = 1): string[] {
  const seen: string[] = [];
  process?.watches.watch({ ...EVERYTHING, startRevision }, (outcome) => {
    seen.push(...(outcome.kind === 'events' ? outcome.events.map(({ kv }) => fromUtf8(kv.key)) : [outcome.kind]));
  });
  simulation.run(500);
  return seen;
}

/** Starts a node that cannot reach the others, and so creates a newer cluster with higher tokens. */
function startStray(simulation: Simulation): Machine {
  simulation.run(simulation.chance.between(2_000, 20_000));
  const stray = simulation.addMachine('voter');
  stray.settings = { creation: { isZeroconf: true, isBootstrap: false, expect: 0, raisesTokens: true } };
  split(simulation, [stray]);
  simulation.start(stray);
  mustBecome(simulation, 'a second cluster', () => (serves(stray) ? undefined : 'none'), 10_000);
  return stray;
}

function highestEpochOf(simulation: Simulation, machine: Machine): number {
  return Math.max(...(simulation.view(machine)?.shardMap?.epochs ?? []));
}

describe('a cluster that is created again', () => {
  it('issues higher epochs and revisions than the one before', () => {
    for (let seed = TEST_SEED; seed < TEST_SEED + SEEDS; seed++) {
      const simulation = formed(seed, 3);
      const [first] = simulation.machines as [Machine];
      for (let i = 0; i < 3; i++) {
        simulation.crash(first, 'killed');
        simulation.start(first);
        whole(simulation, 'its return', 20_000);
      }
      const before = { epoch: Math.max(...epochs(simulation)), revision: write(simulation, first, 'lock') };
      for (const machine of simulation.machines) simulation.crash(machine, 'poweredOff');
      const fresh = simulation.addMachine('voter');
      simulation.start(fresh);
      mustBecome(simulation, 'a new cluster', () => (serves(fresh) ? undefined : 'none'), 10_000);
      assert.ok(Math.min(...epochs(simulation)) > before.epoch, `seed ${seed}`);
      assert.ok(write(simulation, fresh, 'lock') > before.revision, `seed ${seed}`);
      // A client that has cached the old keys must list them again.
      assert.deepEqual(keysSince(simulation, fresh, before.revision + 1), ['compacted']);
      const read = callStore(simulation, fresh, store(getOperation('lock', before.revision)));
      assert.match(describeOutcome(read), /compacted/);
    }
  });

  it('can be watched and read from revision 1 on every node, until a client compacts its history', () => {
    // With an even seed, the nodes take snapshots constantly.
    const simulation = formed(2, 3);
    const [first] = simulation.machines as [Machine];
    const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
    const revisions = keys.map((key) => write(simulation, first, key));
    simulation.crash(first, 'killed');
    for (const machine of [first, simulation.addMachine('non-voter')]) simulation.start(machine);
    whole(simulation, 'the newcomer', 20_000);
    for (const machine of simulation.machines) assert.deepEqual(keysSince(simulation, machine), keys);
    assert.deepEqual(keysSince(simulation, first, 2), keys);
    assert.equal(valueIn(callStore(simulation, first, store(getOperation('key-0', 1)))), undefined);
    assert.equal(
      describeOutcome(callStore(simulation, first, { kind: 'compact', revision: revisions[5] ?? 0 })),
      'done',
    );
    assert.deepEqual(keysSince(simulation, first), ['compacted']);
  });
});

describe('a voter whose clock has never been set', () => {
  for (const hasEtcd of [false, true])
    it(`joins a cluster ${hasEtcd ? 'in a standalone etcd' : 'with Raft'}, but creates none`, () => {
      for (const isFirst of [true, false]) {
        const options = quietOptions(1, { votersWanted: 3, shards: SHARDS, raisesTokens: true, hasEtcd });
        const simulation = new Simulation(options, new Trace());
        if (!isFirst) {
          simulation.addMachine('voter');
          form(simulation);
        }
        const unset = simulation.addMachine('voter');
        unset.settings = { startedWallMs: 0 };
        simulation.start(unset);
        if (isFirst) assert.throws(() => simulation.run(10_000), /this machine's clock is wrong/);
        else mustBecome(simulation, 'serving', () => (serves(unset) ? undefined : 'not yet'), 20_000);
      }
    });
});

describe('an older cluster to which a newer one yields', () => {
  it('raises its epochs above those of an empty cluster before its node joins', () => {
    for (let seed = TEST_SEED; seed < TEST_SEED + SEEDS; seed++) {
      const simulation = formed(seed, 3, seed % 2 === 0);
      const stray = startStray(simulation);
      const highest = highestEpochOf(simulation, stray);
      assert.ok(highest > highestEpochOf(simulation, simulation.machines[0] as Machine));
      simulation.network.heal();
      mustBecome(simulation, 'one cluster', () => missing(simulation), 60_000);
      assert.ok(Math.min(...epochs(simulation)) > highest, `seed ${seed}`);
    }
  });

  it('raises its revision too if the other has issued locks, and keeps its history', () => {
    const simulation = formed(1, 3);
    const [first] = simulation.machines as [Machine];
    write(simulation, first, 'before');
    const stray = startStray(simulation);
    const token = write(simulation, stray, 'lock');
    const highest = highestEpochOf(simulation, stray);
    simulation.network.heal();
    simulation.run(15_000);
    assert.ok(!serves(stray) && Math.min(...epochs(simulation)) > highest);
    assert.ok(write(simulation, first, 'after') > token);
    assert.deepEqual(keysSince(simulation, first), ['before', 'after']);
  });

  it('wins against a single voter with keys, although the newer cluster has the higher tokens', () => {
    const simulation = formed(1, 1);
    const [old] = simulation.machines as [Machine];
    write(simulation, old, 'a year of data');
    simulation.crash(old, 'killed');
    simulation.start(old);
    const stray = startStray(simulation);
    write(simulation, stray, 'one key');
    simulation.network.heal();
    simulation.run(15_000);
    assert.deepEqual([serves(old), serves(stray)], [true, false]);
  });

  it('names the node that it must wait for, and raises its tokens once that node is upgraded', () => {
    const simulation = formed(1, 3, false);
    const outdated = simulation.addMachine('non-voter');
    outdated.reads = BASE_FEATURE;
    simulation.start(outdated);
    const warnings: string[] = [];
    simulation.watchers.push((_, event) => void (event.kind === 'warning' && warnings.push(event.text)));
    const highest = highestEpochOf(simulation, startStray(simulation));
    simulation.network.heal();
    mustBecome(simulation, 'one cluster', () => missing(simulation), 60_000);
    assert.match(warnings.join('\n'), new RegExp(`higher fencing tokens.* ${outdated.nodeId} .*upgrade it`));
    assert.match(warnings.join('\n'), /this node has issued higher fencing tokens/);
    simulation.crash(outdated, 'killed');
    outdated.reads = LAST_FEATURE;
    simulation.start(outdated);
    const isRaised = (): boolean => Math.min(...epochs(simulation)) > highest;
    assert.notEqual(simulation.runUntil(isRaised, 30_000), undefined);
  });
});
