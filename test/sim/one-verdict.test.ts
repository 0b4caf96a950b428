/** Tests when whole nodes report a member as failed, with the default timing. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { nodeIdOf } from '../../src/model/ids.ts';
import { IS_SOAK } from '../budget.ts';
import { LargeCluster, type LargeNode } from './world/large-cluster.ts';

const LEASE_MS = 2_700;
const STEP_MS = 20;

function start(count: number): LargeCluster {
  const world = new LargeCluster();
  while (world.nodes.length < count) world.add('non-voter');
  assert.notEqual(world.runUntilWhole(60_000), undefined);
  world.run(5_000);
  return world;
}

function failedAccordingTo({ cluster }: LargeNode, world: LargeCluster): string[] {
  return cluster.view(world.now).members.flatMap(({ name, status }) => (status === 'failed' ? [name] : []));
}

/** Switches the hosts off, and returns the time until all other members report exactly those as failed. */
function switchOff(world: LargeCluster, victims: readonly LargeNode[]): number {
  const names = victims.map(({ cluster }) => nodeIdOf(cluster.self)).sort();
  for (const victim of victims) {
    world.network.partition([victim.gossip.host]);
    victim.kill();
  }
  const startedAt = world.now;
  const knows = (node: LargeNode): boolean => failedAccordingTo(node, world).sort().join() === names.join();
  while (!world.nodes.every((node) => !node.isUp || knows(node))) {
    assert.ok(world.now - startedAt < 30_000, 'the failure is detected');
    world.run(STEP_MS);
  }
  return world.now - startedAt;
}

function assertNobodyFails(world: LargeCluster, forMs: number): void {
  for (let ms = 0; ms < forMs; ms += 100) {
    world.run(100);
    for (const node of world.nodes) assert.deepEqual(failedAccordingTo(node, world), [], `after ${ms} ms`);
  }
}

const follower = (world: LargeCluster): LargeNode =>
  world.nodes.findLast((node) => node !== world.leader) ?? assert.fail();

for (const count of [3, 15])
  describe(`among ${count} nodes`, () => {
    for (const role of ['a follower', 'the leader'])
      it(`${role} whose host is off has failed when its lease ends`, () => {
        const world = start(count);
        const tookMs = switchOff(world, [role === 'the leader' ? (world.leader ?? assert.fail()) : follower(world)]);
        assert.ok(tookMs > 2_000 && tookMs <= LEASE_MS + STEP_MS, `${tookMs} ms`);
      });

    it('a pause that the timing tolerates fails nobody', () => {
      const world = start(count);
      for (let trial = 0; trial < 4; trial++) {
        follower(world).pause(2_000);
        assertNobodyFails(world, 4_130);
      }
    });

    it('a leader that is cut off condemns nobody', () => {
      const world = start(count);
      const leader = world.leader ?? assert.fail();
      world.network.partition([leader.gossip.host]);
      world.run(4_000);
      assert.deepEqual(failedAccordingTo(leader, world), []);
    });
  });

if (IS_SOAK)
  it('the time does not grow with 100 nodes', (t) => {
    const world = start(100);
    const tookMs = switchOff(world, [follower(world)]);
    t.diagnostic(`${tookMs} ms`);
    assert.ok(tookMs <= LEASE_MS + STEP_MS, `${tookMs} ms`);
  });

it('a third of the nodes fail together when their leases end', () => {
  const world = start(15);
  assert.ok(switchOff(world, world.nodes.slice(10)) <= LEASE_MS + STEP_MS);
});

it('a member without a lease keeps the suspicion timeout', () => {
  const world = start(3);
  const observer = world.add('non-member');
  world.run(5_000);
  assert.ok(switchOff(world, [observer]) > 4_000);
});
