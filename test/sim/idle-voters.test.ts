/** Checks how seldom idle voters wake up, and that failures are still handled on time (docs/internals/raft.md 12.6). */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import { LargeCluster, type LargeNode, measureWork, type Work } from './world/large-cluster.ts';

/** The offsets from the start of a test at which a fault is injected. They span one renewal interval. */
const PHASES_MS = [0, 70, 139, 210, 279];

function formIdle(): { world: LargeCluster; leader: LargeNode; voter: LargeNode } {
  const world = new LargeCluster({ sharding: shardingConfig({ shardCount: 12 }) });
  assert.notEqual(world.runUntilWhole(20_000), undefined);
  world.run(12_000);
  const leader = world.leader as LargeNode;
  return { world, leader, voter: world.nodes.find((node) => node !== leader) as LargeNode };
}

const leaseLosses = (nodes: readonly LargeNode[]): number[] => nodes.map((node) => node.work.leaseLosses);

describe('an idle adaptive cluster', () => {
  it('exchanges about ten unconfirmed messages per second with each voter, and hardly wakes up otherwise', () => {
    const { world, leader, voter } = formIdle();
    const works = measureWork(world, 14_000);
    const ofLeader = works.get(leader) as Work;
    const ofVoter = works.get(voter) as Work;
    assert.deepEqual([ofLeader.peerMessages, ofVoter.peerMessages].map(Math.round), [21, 7]);
    assert.deepEqual([ofLeader.confirmedMessages, ofVoter.confirmedMessages], [0, 0]);
    assert.ok(ofVoter.turns < 15, `a voter has ${ofVoter.turns} turns per second`);
    assert.ok(ofLeader.turns < 26, `the leader has ${ofLeader.turns} turns per second`);
    assert.deepEqual(leaseLosses(world.nodes), [0, 0, 0]);
  });

  it('keeps its leader when all nodes are paused together, and the leader resumes last', () => {
    for (let pauseMs = 800; pauseMs <= 1_800; pauseMs += 50) {
      // Each pause gets a new cluster, because a leader that keeps losing its lease hands over on purpose.
      const { world, leader } = formIdle();
      for (const node of world.nodes) node.pause(node === leader ? pauseMs + 10 : pauseMs);
      world.run(12_007);
      assert.equal(world.leader, leader, `after a pause of ${pauseMs} ms`);
    }
  });

  for (const [role, withinMs] of [
    ['leader', 1_400],
    ['voter', 2_900],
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
