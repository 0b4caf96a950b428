/** Tests two clusters with the same name that meet, on the simulated network of test/sim. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ShardId } from '../../../../src/model/ids.ts';
import { IS_SOAK } from '../../../budget.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { hostOf, type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import {
  assertSingleOwner,
  clusterOf,
  epochOf,
  FORCED,
  forceNewCluster,
  mustStop,
  partitionMachines,
  put,
  read,
  servedTwice,
  serves,
  setAside,
  SHARDS,
  twoClusters,
} from './meeting-clusters.ts';

describe('when two clusters with the same name meet', () => {
  it('one of two single voters stops within two seconds, and stays stopped through network faults and restarts', () => {
    const [simulation, [a], [b]] = twoClusters(1, [1, 1]) as [Simulation, [Machine], [Machine]];
    simulation.network.heal();
    mustBecome(simulation, 'one owner', () => servedTwice(simulation), 4_000);
    const [winner, loser] = serves(a) ? [a, b] : [b, a];
    assert.ok(serves(winner) && !serves(loser));
    assert.equal(simulation.view(loser)?.waiting?.reason, 'conflict');
    assert.equal(put(simulation, loser, 'late').kind, 'refused');
    assert.equal(read(simulation, loser, 'k', 'stale'), 1, 'its data can still be read');
    for (let i = 0; i < 4; i++) {
      partitionMachines(simulation, [winner], [loser]);
      assertSingleOwner(simulation, 7_000);
      if (i === 1) {
        simulation.crash(loser, 'killed');
        simulation.start(loser);
        assertSingleOwner(simulation, 5_000);
      }
      simulation.network.heal();
      assertSingleOwner(simulation, 5_000);
      assert.ok(serves(winner), 'the same one goes on');
    }
    // Simulate the command that the node prints.
    simulation.crash(loser, 'killed');
    setAside(loser);
    simulation.start(loser);
    mustBecome(simulation, 'becoming one', () => missing(simulation), 30_000);
    assert.equal(clusterOf(loser), clusterOf(winner));
  });

  it('three voters are not stopped by a single voter that appears on the network', () => {
    const [simulation, three, [one]] = twoClusters(2, [3, 1]) as [Simulation, Machine[], [Machine]];
    // The single voter has restarted many times, so its fencing tokens are higher.
    for (let i = 0; i < 12; i++) {
      simulation.crash(one, 'killed');
      simulation.start(one);
      mustBecome(simulation, 'restart', () => (serves(one) ? undefined : 'not yet'), 20_000);
    }
    const highest = Math.max(
      ...Array.from({ length: SHARDS }, (_, shard) => one.process?.cluster.serving(shard as ShardId) ?? 0),
    );
    simulation.network.heal();
    const isWhole = (): boolean => three.every((machine) => simulation.view(machine)?.state === 'Operational');
    assert.equal(simulation.runUntil(() => !serves(one), 4_000) === undefined, false);
    assertSingleOwner(simulation, 10_000);
    assert.ok(isWhole() && three.every(serves));
    const lowest = Math.min(...Array.from({ length: SHARDS }, (_, shard) => epochOf(simulation, shard)));
    assert.ok(lowest > highest, `fencing tokens go on from ${highest}, at ${lowest}`);
  });

  it('every node of the yielding cluster stops, and a non-voter joins the other cluster', () => {
    const [simulation, ours, theirs] = twoClusters(3, [3, 1]);
    const one = simulation.addMachine('non-voter');
    const other = simulation.addMachine('non-voter');
    const followers = [one, other];
    partitionMachines(simulation, [one, ...ours], [other, ...theirs]);
    for (const follower of followers) simulation.start(follower);
    const isIn = (): boolean => followers.every(serves);
    mustBecome(simulation, 'following', () => (isIn() ? undefined : 'not yet'), 20_000);
    simulation.network.heal();
    mustBecome(simulation, 'one owner', () => servedTwice(simulation), 6_000);
    assertSingleOwner(simulation, 20_000);
    const winners = ours.some(serves) ? ours : theirs;
    const losers = winners === ours ? theirs : ours;
    assert.ok(winners.every(serves));
    mustStop(simulation, losers, 100);
    const id = clusterOf(winners[0] as Machine);
    for (const follower of followers) assert.equal(clusterOf(follower), id);
  });

  it('a three-voter cluster without keys automatically joins another three-voter cluster', () => {
    const [simulation] = twoClusters(5, [3, 3], false);
    simulation.network.heal();
    mustBecome(simulation, 'one owner', () => servedTwice(simulation), 6_000);
    assertSingleOwner(simulation, 10_000);
    mustBecome(simulation, 'becoming one', () => missing(simulation), 60_000);
  });

  it('only one continues, even if gossip is cut in one direction', () => {
    const [simulation, [a], [b]] = twoClusters(4, [1, 1]) as [Simulation, [Machine], [Machine]];
    simulation.network.heal();
    const knows = (one: Machine, other: Machine): boolean =>
      simulation.view(one)?.members.some(({ name }) => name === other.nodeId) === true;
    mustBecome(simulation, 'meeting', () => (knows(a, b) && knows(b, a) ? undefined : 'not yet'), 20_000);
    simulation.network.cut(a.number, b.number, ['gossip']);
    mustBecome(simulation, 'one owner', () => servedTwice(simulation), 20_000);
    assertSingleOwner(simulation, 10_000);
  });
});

describe('a machine with a key that returns to an empty cluster', () => {
  function returnAfter(ageMs: number, machines: number): [Simulation, Machine, Machine[]] {
    const simulation = new Simulation(quietOptions(1, { shards: SHARDS }), new Trace());
    const old = simulation.addMachine('voter');
    form(simulation);
    put(simulation, old, 'k');
    simulation.crash(old, 'poweredOff');
    const added = Array.from({ length: machines }, () => simulation.addMachine('voter'));
    for (const machine of added) simulation.start(machine);
    mustBecome(simulation, 'creation', () => missing(simulation) ?? missingVoters(simulation), 60_000);
    simulation.run(1_000);
    for (const machine of added) {
      machine.settings = { startedWallMs: (machine.process?.clock.wall() ?? 0) + ageMs };
      simulation.crash(machine, 'killed');
    }
    for (const machine of added) simulation.start(machine);
    mustBecome(simulation, 'the restart', () => missing(simulation), 60_000);
    return [simulation, old, added];
  }

  for (const machines of [2, 3])
    it(`absorbs ${machines} new machines`, () => {
      const [simulation, old] = returnAfter(20_000, machines);
      simulation.start(old);
      mustBecome(simulation, 'becoming one', () => missing(simulation), 60_000);
      for (const machine of simulation.machines) assert.equal(read(simulation, machine, 'k'), 1);
    });

  for (const [clock, ageMs] of [
    ['right', 320_000],
    ['years behind', -1e11],
  ] as const)
    it(`does not take over an established cluster whose clock is ${clock}, and is told to save its keys`, () => {
      const [simulation, old, added] = returnAfter(ageMs, 3);
      const before = added.map(clusterOf);
      simulation.start(old);
      simulation.run(8_000);
      assert.deepEqual(added.map(clusterOf), before);
      assert.ok(added.every(serves) && !serves(old));
      assert.match(simulation.view(old)?.waiting?.advice ?? '', /first save them .* restart it/);
      for (const machine of added) assert.match(simulation.view(machine)?.waiting?.advice ?? '', /Change nothing/);
    });
});

describe('lost machines that return after a new cluster was forced', () => {
  function forcedBeside(seed: number, hasKey: boolean): [Simulation, Machine, Machine[]] {
    const simulation = new Simulation(quietOptions(seed, { votersWanted: 3, shards: SHARDS }), new Trace());
    const all = Array.from({ length: 3 }, () => simulation.addMachine('voter'));
    for (const machine of all) simulation.start(machine);
    mustBecome(simulation, 'creation', () => missing(simulation) ?? missingVoters(simulation), 60_000);
    if (hasKey) assert.equal(put(simulation, all[0] as Machine, 'k').kind, 'done');
    for (const machine of all) simulation.crash(machine, 'killed');
    const [survivor, ...lost] = all as [Machine, ...Machine[]];
    forceNewCluster(survivor);
    return [simulation, survivor, lost];
  }

  it('stop immediately and report what to do if they have a key, while the new cluster continues', () => {
    const [simulation, survivor, lost] = forcedBeside(1, true);
    simulation.start(survivor);
    mustBecome(simulation, 'going on', () => (serves(survivor) ? undefined : 'not yet'), 10_000);
    for (const machine of lost) simulation.start(machine);
    mustBecome(
      simulation,
      'stopping',
      () => lost.find((machine) => simulation.view(machine)?.waiting?.reason !== 'conflict')?.nodeId,
      5_000,
    );
    assertSingleOwner(simulation, 20_000);
    assert.ok(serves(survivor) && epochOf(simulation, 7) > 1_000_000);
    for (const machine of lost)
      assert.match(simulation.view(machine)?.waiting?.advice ?? '', /recover rejoin|restart it/);
    for (const machine of lost) {
      simulation.crash(machine, 'killed');
      setAside(machine);
      simulation.start(machine);
    }
    mustBecome(simulation, 'becoming one', () => missing(simulation) ?? missingVoters(simulation), 120_000);
    assert.equal(clusterOf(survivor), FORCED);
  });

  it('join automatically if they have no keys, and no fencing token decreases', () => {
    const [simulation, survivor, lost] = forcedBeside(2, false);
    for (const machine of lost) simulation.start(machine);
    mustBecome(simulation, 'leading', () => (lost.some(serves) ? undefined : 'not yet'), 10_000);
    simulation.start(survivor);
    mustBecome(simulation, 'becoming one', () => missing(simulation) ?? missingVoters(simulation), 120_000);
    assert.equal(clusterOf(survivor), FORCED);
    assert.ok(epochOf(simulation, 7) > 1_000_000);
  });
});

describe('a cluster with a declared size', () => {
  for (const [what, sizes, votersMin] of [
    ['another declared cluster', [3, 3], [3, 3]],
    ['a larger undeclared cluster', [1, 3], [1, 0]],
  ] as const)
    it(`ignores ${what} if both have data, and both report it`, () => {
      const [simulation, ours, theirs] = twoClusters(1, sizes, true, votersMin);
      const reported = new Set<string>();
      simulation.watchers.push((_, event) => {
        if (event.kind === 'clusterConflict' && /ignore each other/.test(event.advice ?? '')) reported.add(event.ours);
      });
      simulation.network.heal();
      simulation.run(15_000);
      for (const machine of ours) simulation.crash(machine, 'killed');
      for (const machine of ours) simulation.start(machine);
      simulation.run(20_000);
      assert.ok(simulation.machines.every(serves));
      assert.equal(reported.size, 2);
      for (const group of [ours, theirs])
        for (const machine of group) assert.equal(simulation.view(machine)?.members.length, group.length);
    });

  it('stops a node that created a cluster of its own while it was cut off', () => {
    const [simulation, three, one] = twoClusters(4, [3, 1], true, [3, 3]);
    simulation.run(500);
    simulation.network.heal();
    mustStop(simulation, one, 10_000);
    assertSingleOwner(simulation, 5_000);
    assert.ok(three.every(serves));
  });

  it('absorbs a larger cluster that is empty', () => {
    const [simulation, [one]] = twoClusters(2, [1, 3], false, [1, 3]) as [Simulation, [Machine], Machine[]];
    put(simulation, one, 'k');
    simulation.run(500);
    simulation.network.heal();
    mustBecome(simulation, 'becoming one', () => missing(simulation), 60_000);
    for (const machine of simulation.machines) assert.equal(read(simulation, machine, 'k'), 1);
  });

  for (const votersMin of [1, 3])
    it(`stops a member that was restored while the others kept running, with a minimum of ${votersMin}`, () => {
      const simulation = new Simulation(quietOptions(3, { votersWanted: 3, votersMin }), new Trace());
      const [broken, ...rest] = Array.from({ length: 3 }, () => simulation.addMachine('voter')) as [
        Machine,
        ...Machine[],
      ];
      form(simulation);
      put(simulation, broken, 'k');
      simulation.crash(broken, 'killed');
      simulation.run(15_000);
      forceNewCluster(broken, true);
      simulation.start(broken);
      simulation.run(6_000);
      assertSingleOwner(simulation, 10_000);
      assert.ok(rest.every(serves) && !serves(broken));
    });

  for (const names of ['the same', 'other'])
    it(`stops more numerous old voters after a restore with --replace and ${names} IDs`, () => {
      const simulation = new Simulation(quietOptions(3, { votersMin: 3 }), new Trace());
      const [first, ...lost] = Array.from({ length: 5 }, () => simulation.addMachine('voter')) as [
        Machine,
        ...Machine[],
      ];
      form(simulation);
      put(simulation, first, 'k');
      for (const machine of simulation.machines) simulation.crash(machine, 'killed');
      forceNewCluster(first);
      const restored = [
        first,
        ...lost.slice(2).map(({ nodeId }) => simulation.addMachine('voter', names === 'other' ? undefined : nodeId)),
      ];
      for (const machine of restored) simulation.start(machine);
      mustBecome(simulation, 'the successor', () => missing(simulation) ?? missingVoters(simulation), 60_000);
      for (const machine of lost) simulation.start(machine);
      simulation.run(10_000);
      assert.ok(restored.every(serves) && !lost.some(serves));
    });

  it('keeps serving if it meets a restored copy that is still growing', {
    skip: !IS_SOAK && 'runs in the soak',
  }, () => {
    for (let step = 0; step < 16; step++) {
      const simulation = new Simulation(quietOptions(step + 1, { votersWanted: 3, votersMin: 3 }), new Trace());
      const [first, ...old] = Array.from({ length: 3 }, () => simulation.addMachine('voter')) as [
        Machine,
        ...Machine[],
      ];
      form(simulation);
      put(simulation, first, 'k');
      simulation.crash(first, 'killed');
      forceNewCluster(first, true);
      const added = old.map(({ nodeId }) => simulation.addMachine('voter', step % 2 === 0 ? undefined : nodeId));
      partitionMachines(simulation, old, [first, ...added]);
      simulation.start(first);
      simulation.run(5_000);
      for (const machine of added) simulation.start(machine);
      mustBecome(simulation, 'joining', () => added.find((machine) => !clusterOf(machine))?.nodeId, 10_000);
      simulation.run(step * 20);
      simulation.network.heal();
      simulation.run(20_000);
      assert.ok(old.every(serves), `step ${step}`);
    }
  });

  for (const names of ['the same', 'other'] as const)
    it(`yields to its successor, whose nodes have ${names} IDs`, () => {
      const simulation = new Simulation(quietOptions(3, { votersWanted: 3, votersMin: 3 }), new Trace());
      const all = Array.from({ length: 3 }, () => simulation.addMachine('voter'));
      const [survivor, ...lost] = all as [Machine, ...Machine[]];
      form(simulation);
      put(simulation, survivor, 'k');
      for (const machine of all) simulation.crash(machine, 'killed');
      forceNewCluster(survivor);
      const added = lost.map(({ nodeId }) => simulation.addMachine('voter', names === 'other' ? undefined : nodeId));
      for (const machine of [survivor, ...added]) simulation.start(machine);
      mustBecome(simulation, 'the successor', () => missing(simulation) ?? missingVoters(simulation), 60_000);
      for (const machine of lost) simulation.start(machine);
      simulation.run(10_000);
      assertSingleOwner(simulation, 10_000);
      for (const machine of lost) assert.equal(simulation.view(machine)?.waiting?.reason, 'conflict');
      assert.ok([survivor, ...added].every(serves));
    });
});

describe("a node with an empty disk at the address of another cluster's restarting voter", () => {
  for (const votersMin of [3, 0])
    it(`joins the cluster at its --join addresses, with ${votersMin} voters declared`, () => {
      for (let seed = 1; seed <= 3; seed++) {
        const simulation = new Simulation(quietOptions(seed, { hasJoinName: true, votersMin }), new Trace());
        const [ours, theirs] = [false, true].map((isNeighbor) =>
          Array.from({ length: 3 }, () => Object.assign(simulation.addMachine('voter'), { isNeighbor })),
        ) as [[Machine, Machine, Machine], [Machine, Machine, Machine]];
        for (const machine of simulation.machines) simulation.start(machine);
        simulation.run(4_000);
        for (const [machine] of [ours, theirs]) put(simulation, machine, 'k');
        const [[replaced, remaining], [restarted]] = [ours, theirs];
        for (const machine of [replaced, restarted]) simulation.crash(machine, 'killed');
        [replaced.host, restarted.host] = [hostOf(restarted), hostOf(replaced)];
        replaced.directory.wipe();
        replaced.lockHolder = undefined;
        simulation.run(1_500);
        simulation.start(replaced);
        simulation.start(restarted);
        const gossip = [replaced.process?.endpoints.get('gossip') ?? assert.fail('no address')];
        restarted.process?.receive({ kind: 'discovered', gossip, searched: false });
        simulation.runUntil(() => clusterOf(replaced) !== undefined, 10_000);
        assert.equal(clusterOf(replaced), clusterOf(remaining) ?? assert.fail('no cluster'), `seed ${seed}`);
      }
    });
});

describe('a first start with slow disks', () => {
  for (const hasJoinName of [false, true])
    it(`creates one cluster with ${hasJoinName ? 'more nodes than expected' : 'mDNS'}`, () => {
      for (let seed = 1; seed <= 8; seed++) {
        const simulation = new Simulation(quietOptions(seed, { hasJoinName }), new Trace());
        let created = 0;
        simulation.watchers.push((_, { kind }) => {
          if (kind === 'clusterFounded') created += 1;
        });
        for (let at = 0; at < 5; at++) {
          const machine = simulation.addMachine('voter');
          machine.slowness = 2_000;
          simulation.at(simulation.chance.between(0, 3_000), () => simulation.start(machine));
        }
        simulation.run(12_000);
        for (const machine of simulation.machines) machine.slowness = 0;
        mustBecome(simulation, 'one cluster', () => missing(simulation), 60_000);
        assert.equal(created, 1, `seed ${seed}`);
      }
    });
});
