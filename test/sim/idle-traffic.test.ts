/** Counts the messages of an idle cluster with a long lease, and checks that its leases survive failures. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import { LargeCluster, type LargeNode, measureWork, type Work } from './world/large-cluster.ts';

const NON_VOTERS = 9;
/** With this lease, non-voters renew every 270 to 300 ms. */
const LEASE_MS = 1_500;
const RENEWALS_PER_SECOND = 1_000 / 270;

function form(): LargeCluster {
  const sharding = shardingConfig({ leaseMs: LEASE_MS, shardCount: 48 });
  const world = new LargeCluster({ sharding, isTimingAdaptive: false });
  for (let i = 0; i < NON_VOTERS; i++) world.add('non-voter');
  assert.notEqual(world.runUntilWhole(20_000), undefined);
  world.run(1_000);
  return world;
}

const leaseLosses = (nodes: readonly LargeNode[]): number =>
  nodes.reduce((sum, node) => sum + node.work.leaseLosses, 0);

describe('an idle cluster with a long lease', () => {
  it('O-16: exchanges one unconfirmed message in each direction per renewal, and sends no probes', () => {
    const world = form();
    const works = measureWork(world, 4_000);
    let messages = 0;
    for (const node of world.nodes.slice(3)) {
      const { peerMessages, confirmedMessages, probes } = works.get(node) as Work;
      assert.ok(peerMessages >= 3 && peerMessages <= RENEWALS_PER_SECOND + 0.25, `${peerMessages} messages per second`);
      assert.deepEqual([confirmedMessages, probes], [0, 0]);
      messages += peerMessages;
    }
    let responses = 0;
    for (const node of world.nodes.slice(0, 3)) {
      const { peerMessages, followerMessages } = works.get(node) as Work;
      responses += followerMessages;
      const toVoters = peerMessages - followerMessages;
      if (node !== world.leader) assert.ok(toVoters <= 21, `a voter sends ${toVoters} messages for 20 heartbeats`);
    }
    assert.ok(Math.abs(responses - messages) <= 2, `${responses} responses to ${messages} messages`);
  });

  for (const victim of ['leader', 'voter'] as const) {
    it(`O-16: keeps every lease when a ${victim} fails without closing its connections`, () => {
      const world = form();
      const node = world.nodes.find((one) => (one === world.leader) === (victim === 'leader')) as LargeNode;
      const others = world.nodes.filter((one) => one !== node);
      const before = leaseLosses(others);
      world.network.partition([node.gossip.host]);
      node.kill();
      const tookMs = world.runUntilWhole(LEASE_MS + 200);
      assert.notEqual(tookMs, undefined);
      world.run(2 * LEASE_MS);
      assert.equal(leaseLosses(others), before);
    });
  }

  it('C-19: keeps the leases of non-voters whose voter is cut off from the other voters', () => {
    const world = form();
    const before = leaseLosses(world.nodes.slice(3));
    const voter = world.nodes.find((one) => one !== world.leader) as LargeNode;
    voter.isCutFrom = (host) => world.nodes.slice(0, 3).some(({ gossip }) => gossip.host === host);
    world.run(3 * LEASE_MS);
    assert.equal(voter.work.leaseLosses > 0, true);
    assert.equal(leaseLosses(world.nodes.slice(3)), before);
  });
});
