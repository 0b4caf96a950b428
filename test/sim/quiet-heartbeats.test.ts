/** Checks how seldom idle voters wake up, and that failures are still handled on time (docs/internals/raft.md 12.6). */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterConfig } from '../../src/core/cluster/config.ts';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import { LargeCluster, type LargeNode, measureWork, type Work } from './large-cluster.ts';

/** The offsets from the start of a test at which a fault is injected. They span one quiet interval. */
const PHASES_MS = [0, 25, 50, 75, 99];

function formIdle(settings: Partial<ClusterConfig> = {}): { world: LargeCluster; leader: LargeNode; voter: LargeNode } {
  const world = new LargeCluster({ sharding: shardingConfig({ shardCount: 12 }), ...settings });
  assert.notEqual(world.runUntilWhole(20_000), undefined);
  world.run(12_000);
  const leader = world.leader as LargeNode;
  return { world, leader, voter: world.nodes.find((node) => node !== leader) as LargeNode };
}

/** A voter sends one message in response to each heartbeat, and nothing else. */
function heartbeatsPerSecond(world: LargeCluster, voter: LargeNode): number {
  return Math.round((measureWork(world, 2_000).get(voter) as Work).peerMessages / 5) * 5;
}

const leaseLosses = (nodes: readonly LargeNode[]): number[] => nodes.map((node) => node.work.leaseLosses);

describe('an idle adaptive cluster', () => {
  it('exchanges ten unconfirmed messages per second with each voter, and hardly wakes up otherwise', () => {
    const { world, leader, voter } = formIdle();
    const works = measureWork(world, 10_000);
    const ofLeader = works.get(leader) as Work;
    const ofVoter = works.get(voter) as Work;
    assert.deepEqual([ofLeader.peerMessages, ofVoter.peerMessages], [20, 10]);
    assert.deepEqual([ofLeader.confirmedMessages, ofVoter.confirmedMessages], [0, 0]);
    assert.ok(ofVoter.turns < 15, `a voter has ${ofVoter.turns} turns per second`);
    assert.ok(ofLeader.turns < 26, `the leader has ${ofLeader.turns} turns per second`);
    assert.deepEqual(leaseLosses(world.nodes), [0, 0, 0]);
  });

  it('keeps the heartbeat interval of a cluster with a fixed timing', () => {
    const { world, voter } = formIdle({ isTimingAdaptive: false });
    assert.equal(heartbeatsPerSecond(world, voter), 20);
  });

  for (const [cause, disturb] of [
    ['a write', (leader: LargeNode) => leader.put('key')],
    ['a stall', (leader: LargeNode) => leader.pause(160)],
  ] as const) {
    it(`returns to the usual rate for ten seconds after ${cause}`, () => {
      const { world, leader, voter } = formIdle();
      disturb(leader);
      world.run(7_000);
      assert.equal(heartbeatsPerSecond(world, voter), 20);
      world.run(2_000);
      assert.equal(heartbeatsPerSecond(world, voter), 10);
    });
  }

  it('stays quiet when the leader stalls for 40 ms', () => {
    const { world, leader, voter } = formIdle();
    for (const phaseMs of PHASES_MS) {
      world.run(phaseMs);
      leader.pause(40);
      world.run(100);
    }
    assert.equal(heartbeatsPerSecond(world, voter), 10);
  });

  it('keeps all leases when the leader stalls for 135 ms, or a voter for 600 ms', () => {
    const { world, leader, voter } = formIdle();
    for (const phaseMs of PHASES_MS) {
      world.run(phaseMs);
      leader.pause(135);
      world.run(12_000);
      voter.pause(600);
      world.run(12_000);
    }
    assert.deepEqual(leaseLosses(world.nodes), [0, 0, 0]);
    assert.equal(world.leader, leader);
  });

  it('keeps its leader when all nodes are paused together, and the leader resumes last', () => {
    for (let pauseMs = 200; pauseMs <= 700; pauseMs += 25) {
      // Each pause gets a new cluster, because a leader that keeps losing its lease hands over on purpose.
      const { world, leader } = formIdle();
      for (const node of world.nodes) node.pause(node === leader ? pauseMs + 10 : pauseMs);
      world.run(12_007);
      assert.equal(world.leader, leader, `after a pause of ${pauseMs} ms`);
    }
  });

  for (const [role, withinMs] of [
    ['leader', 700],
    ['voter', 1_000],
  ] as const) {
    it(`replaces a ${role} that fails silently within ${withinMs} ms, and keeps the other leases`, () => {
      for (const phaseMs of PHASES_MS) {
        const formed = formIdle();
        const { world } = formed;
        const victim = formed[role];
        world.run(phaseMs);
        world.network.partition([victim.gossip.host]);
        victim.kill();
        world.run(withinMs);
        const owners = world.leader?.cluster.view(world.now).shardMap?.owners;
        assert.equal(owners?.length, 2);
        world.run(2_000);
        assert.deepEqual(leaseLosses(world.nodes), [0, 0, 0]);
      }
    });
  }

  it('reports the end of a lease on time while heartbeats keep arriving', () => {
    const { world, voter } = formIdle();
    voter.isCutFrom = () => true;
    world.run(300);
    world.run(voter.cluster.mayServeUntil - world.now + 1);
    assert.equal(voter.work.leaseLosses, 1);
  });
});
