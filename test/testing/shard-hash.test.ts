/** Tests that every node of a cluster maps keys with the hash that the cluster was created with. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type Entities, Entity, entities } from '../../src/entities.ts';
import { type FunkNode, shardOfKey } from '../../src/index.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { expectedShard, SAMPLE_KEYS } from '../support/expected-shard.ts';

/** Starts a cluster, and collects its warnings about the hash. */
async function start(t: TestContext, options: TestClusterOptions): Promise<[TestCluster, string[]]> {
  const warnings: string[] = [];
  const setup = (node: FunkNode): void => {
    assert.throws(() => node.shardOf('a'), { code: 'FUNK_NO_SHARD_MAP' });
    assert.equal(node.shards.hash, undefined);
    node.subscribe((event) => {
      if (event.kind === 'warning' && event.text.includes('hash')) warnings.push(event.text);
    });
    options.setup?.(node);
  };
  const cluster = await startCluster({ ...options, setup });
  t.after(() => cluster.stop());
  return [cluster, warnings];
}

async function resize(cluster: TestCluster, to: number | 'done'): Promise<void> {
  const step = to === 'done' ? ({ kind: 'done' } as const) : ({ kind: 'begin', to } as const);
  await cluster.leader.handle.ask('configureShards', { change: { resize: step } });
  await cluster.advance(2_000);
}

describe("a cluster's hash", () => {
  for (const [shardHash, other] of [
    ['murmur3', 'crc64'],
    ['crc64', 'murmur3'],
  ] as const)
    it(`stays ${shardHash} on nodes with other options, under a new leader, and after a resize`, async (t) => {
      const nodeOptions = (index: number) => (index === 0 ? { shards: 256, shardHash } : undefined);
      const [cluster, warnings] = await start(t, { size: 1, nodeOptions });
      const creator = cluster.leader;
      const nodes = [
        await cluster.add(),
        await cluster.add(),
        await cluster.add({ role: 'non-voter', shardHash: other }),
      ];
      const check = (count: number, of?: { shardCount: number }): void => {
        for (const node of nodes) {
          assert.equal(node.shards.hash, shardHash);
          for (const key of SAMPLE_KEYS) {
            const shard = expectedShard(shardHash, key, count);
            assert.equal(node.shardOf(key, of), shard);
            assert.equal(shardOfKey(node.view().shardMap, key, of), shard);
            if (of === undefined) assert.equal(node.ownerOf(key), nodes.find((one) => one.owns(shard))?.id);
          }
        }
      };
      await cluster.kill(creator);
      await resize(cluster, 64);
      check(256);
      check(64, { shardCount: 64 });
      await resize(cluster, 'done');
      check(64);
      assert.equal(warnings.length, 1, warnings.join('\n'));
      assert.match(warnings.join(), new RegExp(`created with \\(${shardHash}\\), and ignores --shard-hash ${other}`));
    });

  it('is murmur3 by default, so the keys "0" to "49999" use nearly all shards', async (t) => {
    const [{ leader }, warnings] = await start(t, {});
    const used = new Set(Array.from({ length: 50_000 }, (_, i) => leader.shardOf(String(i))));
    // A random hash leaves 67 of 10,000 shards empty on average.
    assert.ok(used.size > 9_880, `${used.size} shards are used`);
    assert.equal(leader.shards.hash, 'murmur3');
    assert.deepEqual(warnings, []);
  });

  it('spreads entities with numeric keys over all nodes, where ownerOf finds them', async (t) => {
    const callers = new Map<FunkNode, (key: string) => Promise<string>>();
    const setup = (node: FunkNode): void => {
      class Probe extends Entity {
        state = 0;
        host(): string {
          return node.id;
        }
      }
      const app: Entities = entities(node, { Probe });
      callers.set(node, (key) => app.get(Probe, key).host());
    };
    const [{ leader }] = await start(t, { nodeOptions: { shards: 256 }, setup });
    const keys = Array.from({ length: 60 }, (_, i) => String(i));
    const hosts = await Promise.all(keys.map(async (key) => await callers.get(leader)?.(key)));
    assert.deepEqual(
      hosts,
      keys.map((key) => leader.ownerOf(key)),
    );
    assert.equal(new Set(hosts).size, 3);
  });
});

it('ownerOf takes a key, and a shard is a type error', async (t) => {
  const [cluster] = await start(t, { size: 1 });
  const node = cluster.leader;
  assert.deepEqual([node.ownerOf('a'), node.ownerOf(7), node.ownerOf(7n)], [node.id, node.id, node.id]);
  // @ts-expect-error the shard's number would be hashed as a key
  node.ownerOf(node.shardOf('a'));
  // @ts-expect-error the same holds for a test cluster
  cluster.ownerOf(node.shardOf('a'));
});
