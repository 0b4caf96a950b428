/** Tests the state that `onRelease` hands over for a shard whose cache is still being changed. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import type { FunkNode, Ownership } from '../../src/index.ts';
import { startCluster } from '../../src/testing.ts';
import { until } from '../support/until.ts';

const SHARDS: readonly number[] = Array.from({ length: 12 }, (_, shard) => shard);

interface Service {
  readonly node: FunkNode;
  /** Two of the node's shards. */
  readonly owned: readonly [Ownership, Ownership];
  /** The node's own cache. */
  readonly cache: Map<number, string>;
  countServed(): number;
  /** Returns what the shard's current owner has cached. */
  read(shard: number): string | undefined;
}

async function start(t: TestContext, releaseTimeout = 30_000): Promise<Service> {
  const caches = new Map<string, Map<number, string>>();
  const cluster = await startCluster({
    nodeOptions: { shards: SHARDS.length, releaseTimeout },
    setup: ({ id }) => {
      const cache = new Map<number, string>();
      caches.set(id, cache);
      return {
        onAcquire: async ({ shards }) => {
          for (const { shard, state } of shards) cache.set(shard, state ? Buffer.from(state).toString() : 'loaded');
        },
        onRelease: async (shards, _deadline, { handOver }) => {
          for (const shard of shards) {
            if (cache.has(shard)) handOver(shard, Buffer.from(cache.get(shard) ?? ''));
            cache.delete(shard);
          }
        },
      };
    },
  });
  t.after(() => cluster.stop());
  const node = cluster.nodes.find((one) => one !== cluster.leader) as FunkNode;
  const [first = assert.fail(), second = assert.fail()] = SHARDS.flatMap((shard) => node.owns(shard) ?? []);
  const ownerOf = (shard: number): FunkNode | undefined => cluster.nodes.find((one) => one.owns(shard));
  return {
    node,
    owned: [first, second],
    cache: caches.get(node.id) ?? assert.fail(),
    countServed: () => SHARDS.filter(ownerOf).length,
    read: (shard) => caches.get(ownerOf(shard)?.id ?? '')?.get(shard),
  };
}

it('includes what the work under a hold changes after the release has begun', async (t) => {
  const { node, owned, cache, read, countServed } = await start(t);
  const holds = owned.map((ownership) => ({ shard: ownership.shard, end: ownership.hold() }));
  const stopped = node.stop();
  for (const { shard, end } of holds) {
    const from = node.now();
    await until(() => node.now() > from + 250);
    assert.equal(cache.get(shard), 'loaded');
    cache.set(shard, `changed ${shard}`);
    end();
  }
  await stopped;
  await until(() => countServed() === SHARDS.length);
  assert.deepEqual(
    holds.map(({ shard }) => read(shard)),
    holds.map(({ shard }) => `changed ${shard}`),
  );
  assert.equal(cache.size, 0);
});

it('is omitted if the work finishes only after the hook has run', async (t) => {
  const { node, owned, cache, read, countServed } = await start(t);
  const [{ shard, hold }, other] = owned;
  const end = hold();
  cache.set(shard, 'outdated').set(other.shard, 'current');
  const from = node.now();
  const stopped = node.stop();
  await until(() => !cache.has(shard));
  assert.ok(node.now() - from >= 1_000);
  end();
  await stopped;
  await until(() => countServed() === SHARDS.length);
  assert.deepEqual([read(shard), read(other.shard)], ['loaded', 'current']);
});

it('is omitted if one request finishes after the hook, while a long poll stays open', async (t) => {
  const { node, owned, cache, read, countServed } = await start(t, 3_000);
  const [{ shard, hold }] = owned;
  const [end] = [hold(), hold()];
  cache.set(shard, 'outdated');
  const stopped = node.stop();
  await until(() => !cache.has(shard));
  end?.();
  await stopped;
  await until(() => countServed() === SHARDS.length);
  assert.equal(read(shard), 'loaded');
});
