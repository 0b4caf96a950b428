/** Tests placement by load (ownership.md PL-10 to PL-13) in a test cluster, with virtual time. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SeededRandom } from '../../src/base/random.ts';
import { type Entities, Entity, entities } from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { shardOfString } from '../../src/model/shard-functions.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';

const SHARDS = 200;

/** Reports a Zipf load with random noise on each shard's owner. `hottest` is the shard with the highest load. */
class Workload {
  hottest = 0;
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
        nodes.find((node) => node.owns(shard))?.reportLoad(shard, 2 * this.#random.next() * this.#loadOf(shard));
      await this.#cluster.advance(1_000);
    }
    return versions.size - 1;
  }

  /** Returns the load of the busiest node, relative to the mean of this many nodes. */
  busiest(nodes: number): number {
    const { shards } = this.#cluster.leader;
    const loads = new Map<string | undefined, number>();
    for (let shard = 0; shard < shards.count; shard++)
      loads.set(shards.ownerOf(shard), (loads.get(shards.ownerOf(shard)) ?? 0) + this.#loadOf(shard));
    return (Math.max(...loads.values()) * nodes) / [...loads.values()].reduce((sum, load) => sum + load);
  }

  #loadOf(shard: number): number {
    return 100 * (1 + ((shard + SHARDS - this.hottest) % SHARDS)) ** -0.8;
  }
}

function ownersOf({ shards }: FunkNode): (string | undefined)[] {
  return Array.from({ length: shards.count }, (_, shard) => shards.ownerOf(shard));
}

it('balances the load of voters and non-voters, and keeps the result when the leader or the nodes change', async () => {
  await using cluster = await startCluster({
    size: 5,
    nodeOptions: (index) => ({ shards: SHARDS, role: index < 3 ? 'voter' : 'non-voter', raftProfile: 'steady' }),
  });
  const load = new Workload(cluster);
  const assertBalanced = (nodes: number): void => assert(load.busiest(nodes) < 1.1, `${load.busiest(nodes)}`);
  assert.equal(await load.run(30), 0, 'it is off by default');
  assert(load.busiest(5) > 1.2);
  await cluster.leader.handle.configureShards({ balance: 'load' });
  await load.run(100);
  assertBalanced(5);
  const { hottest = [], nodes = [] } = cluster.leader.handle.stats().sharding.load ?? {};
  assert.deepEqual([hottest[0]?.shard, hottest[0]?.node, nodes.length], [0, cluster.leader.shards.ownerOf(0), 5]);

  const { commitIndex } = cluster.leader.view();
  await load.run(30);
  assert.equal(cluster.leader.view().commitIndex, commitIndex, 'reports stay out of the log');
  const former = cluster.leader;
  await former.handle.stepDown();
  await cluster.advance(2_000);
  assert.notEqual(cluster.leader, former);
  assert.equal(await load.run(70), 0, 'a new leader has no reason to move shards');

  await cluster.leader.handle.ask('pause', { holder: 'test', reason: 'test', forMs: 3_600_000 });
  load.hottest = 130;
  assert.equal(await load.run(50), 0);
  assert.equal(cluster.leader.handle.stats().sharding.load?.state, 'moves are paused');
  assert(load.busiest(5) > 1.2);
  await cluster.leader.handle.ask('resume', { holder: 'test' });
  await load.run(90);
  assertBalanced(5);

  await cluster.add();
  assertBalanced(6);
  const [victim, before] = [cluster.leader.id, ownersOf(cluster.leader)];
  await cluster.kill(cluster.leader);
  const after = ownersOf(cluster.leader);
  assert(before.every((owner, shard) => (owner === victim) === (owner !== after[shard])), "only the victim's move");
  await load.run(90);
  assertBalanced(5);

  await cluster.leader.handle.configureShards({ resize: { kind: 'begin', to: 150 } });
  await load.run(5);
  await cluster.leader.handle.configureShards({ resize: { kind: 'done' } });
  await load.run(100);
  assert.equal(cluster.leader.shards.count, 150);
  assertBalanced(5);

  await cluster.leader.handle.configureShards({ balance: 'count' });
  await load.run(2);
  assert.equal(ownersOf(cluster.leader).filter((owner) => owner === cluster.leader.id).length, 30);
  assert.equal(cluster.leader.handle.stats().sharding.load, undefined);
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
      [shardOfString('a', SHARDS), 3],
      [shardOfString('b', SHARDS), 1],
    ],
  );
});
