/** Checks that non-voters keep their leases through an election that takes as long as one with a split vote. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_RAFT_CONFIG } from '../../src/core/raft/config.ts';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import { DEFAULT_TIMING } from '../../src/model/cluster/timing-steps.ts';
import { LargeCluster, type LargeNode } from './world/large-cluster.ts';

const NON_VOTERS = 30;

function form(): LargeCluster {
  const { leaseMs, ...elections } = DEFAULT_TIMING;
  const sharding = shardingConfig({ leaseMs, shardCount: 330 });
  const world = new LargeCluster({ sharding, raft: { ...DEFAULT_RAFT_CONFIG, ...elections } });
  assert.notEqual(world.runUntilWhole(20_000), undefined);
  for (let i = 0; i < NON_VOTERS; i++) world.add('non-voter');
  assert.notEqual(world.runUntilWhole(30_000), undefined);
  world.run(3_000);
  return world;
}

const FAILURES: Readonly<Record<string, (world: LargeCluster, leader: LargeNode) => void>> = {
  'is killed': (_, leader) => leader.kill(),
  'loses its network': (world, leader) => world.network.partition([leader.gossip.host]),
};

describe('O-16: non-voters keep their leases', () => {
  for (const [failure, fail] of Object.entries(FAILURES))
    for (const delayMs of [1_100, 1_300, 1_500, 1_700])
      it(`if the leader ${failure}, and the voters cannot elect another for ${delayMs} ms`, () => {
        const world = form();
        const leader = world.leader as LargeNode;
        const voters = world.nodes.slice(0, -NON_VOTERS).filter((node) => node !== leader);
        fail(world, leader);
        world.run(900);
        for (const voter of voters) voter.pause(delayMs - 900);
        world.run(5_000);
        assert.ok(voters.some(({ cluster }) => cluster.raftStatus?.role === 'leader'));
        const losers = world.nodes.slice(-NON_VOTERS).filter(({ work }) => work.leaseLosses > 0);
        assert.equal(losers.length, 0);
      });
});
