/** Tests placement by load (ownership.md PL-10 to PL-13) in a test cluster, with virtual time. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SeededRandom } from '../../src/base/random.ts';
import { type Entities, Entity, entities } from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';

const SHARDS = 200;

/** Reports a Zipf load with random noise on each shard's owner. */
class Workload {
  readonly #cluster: TestCluster;
  readonly #random: SeededRandom = new SeededRandom(1);

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  /** Runs the load, and returns the number of shard maps that were committed in the meantime. */
  async run(seconds: number): Promise<number> {
    const versions = new Set<number | undefined>();
    for (let second = 0; second < seconds; second++) {
      const { leader, nodes } = this.#cluster;
      versions.add(leader.view().shardMap?.version);
      for (let shard = 0; shard < leader.shards.count; shard++)
        nodes.find((node) => node.owns(shard))?.reportLoad(shard, (0.5 + this.#random.next()) * this.#loadOf(shard));
      await this.#cluster.advance(1_000);
    }
    return versions.size - 1;
  }

  /** Returns the load of the busiest node, relative to the mean. */
  busiest(): number {
    const { shards } = this.#cluster.leader;
    const loads = new Map<string | undefined, number>();
    for (let shard = 0; shard < shards.count; shard++)
      loads.set(shards.ownerOf(shard), (loads.get(shards.ownerOf(shard)) ?? 0) + this.#loadOf(shard));
    return (Math.max(...loads.values()) * loads.size) / [...loads.values()].reduce((sum, load) => sum + load);
  }

  #loadOf(shard: number): number {
    // Neighboring shards are on different nodes, so the hot ones are 13 apart, which puts several on one node.
    return 100 * (1 + ((shard * 77) % SHARDS)) ** -0.8;
  }
}

function ownersOf({ shards }: FunkNode): (string | undefined)[] {
  return Array.from({ length: shards.count }, (_, shard) => shards.ownerOf(shard));
}

it('balances the load of voters and non-voters, and keeps the result when the leader changes or dies', async () => {
  await using cluster = await startCluster({
    size: 4,
    nodeOptions: (index) => ({ shards: SHARDS, role: index < 3 ? 'voter' : 'non-voter', raftProfile: 'steady' }),
  });
  const load = new Workload(cluster);
  assert.equal(await load.run(8), 0);
  assert.equal(cluster.leader.handle.stats().sharding.load, undefined, 'it is off by default');
  assert(load.busiest() > 1.2);
  await cluster.leader.handle.configureShards({ balance: 'load' });
  await cluster.advance(500);
  const { commitIndex } = cluster.leader.view();
  await load.run(20);
  assert.equal(cluster.leader.view().commitIndex, commitIndex, 'reports stay out of the log');
  await load.run(15);
  assert(load.busiest() < 1.1, `${load.busiest()}`);
  const { hottest = [], nodes = [] } = cluster.leader.handle.stats().sharding.load ?? {};
  assert.deepEqual([hottest[0]?.shard, hottest[0]?.node], [0, cluster.leader.shards.ownerOf(0)]);
  assert.equal(nodes.filter((node) => node.load > 100).length, 4);

  const former = cluster.leader;
  await former.handle.stepDown();
  await cluster.advance(2_000);
  assert.notEqual(cluster.leader, former);
  assert.equal(await load.run(30), 0, 'a new leader has no reason to move shards');

  const victim = cluster.leader.id;
  const before = ownersOf(cluster.leader);
  await cluster.kill(cluster.leader);
  const after = ownersOf(cluster.leader);
  assert(before.every((owner, shard) => (owner === victim) === (owner !== after[shard])));
});

class Cart extends Entity {
  look(): void {}
}

it('counts the calls of entities, and rejects loads that are not numbers in range', async () => {
  const apps: Entities[] = [];
  await using cluster = await startCluster({
    size: 2,
    nodeOptions: { shards: SHARDS, raftProfile: 'steady' },
    setup: (node) => void apps.push(entities(node, { Cart })),
  });
  const { leader } = cluster;
  await leader.handle.configureShards({ balance: 'load' });
  for (const load of [Number.NaN, -1, Number.POSITIVE_INFINITY, 1e13, '1' as never])
    assert.throws(() => leader.reportLoad(1, load), /load must be a number from 0 to 1e12/);
  assert.throws(() => leader.reportLoad(1.5), { code: 'FUNK_INVALID_ARGUMENT' });
  for (let second = 0; second < 15; second++) {
    for (const shard of [SHARDS, 65_536 + 1]) leader.reportLoad(shard, 1_000);
    for (const id of ['a', 'a', 'a', 'b']) await apps[0]?.get(Cart, id).look();
    await cluster.advance(1_000);
  }
  const hottest = leader.handle.stats().sharding.load?.hottest ?? [];
  assert.deepEqual(
    hottest.map(({ shard, load }) => [shard, Math.round(load)]),
    [
      [cluster.leader.shardOf('a'), 3],
      [cluster.leader.shardOf('b'), 1],
    ],
  );
});
