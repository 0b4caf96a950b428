/** Tests how an application learns that it has lost shards (ownership.md section 9). */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type FunkNode, type Ownership, OwnershipEndedError, type ShardLoss } from '../../src/index.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { ShardRouter } from '../../src/routing.ts';
import { until } from '../support/until.ts';

const SHARDS = 12;

async function start(t: TestContext, options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({ nodeOptions: { shards: SHARDS }, ...options });
  t.after(() => cluster.stop());
  return cluster;
}

function listOwned(node: FunkNode, shardCount: number = SHARDS): Ownership[] {
  return Array.from({ length: shardCount }, (_, shard) => node.owns(shard, { shardCount }) ?? []).flat();
}

function listEnds(ownerships: readonly Ownership[]): (string | undefined)[] {
  return ownerships.map(({ signal: { reason } }) => (reason instanceof OwnershipEndedError ? reason.reason : reason));
}

describe("an ownership's signal", () => {
  for (const role of ['leader', 'follower']) {
    it(`is aborted on a ${role} that is cut off, before another node serves the shard`, async (t) => {
      const losses = new Map<string, ShardLoss[]>();
      const cluster = await start(t, {
        setup: ({ id }) => ({ onLost: (loss) => void losses.set(id, [...(losses.get(id) ?? []), loss]) }),
      });
      const node = cluster.nodes.find((one) => (one === cluster.leader) === (role === 'leader')) ?? assert.fail();
      const owned = listOwned(node);
      const servedAtAbort: boolean[] = [];
      for (const { shard, signal } of owned)
        signal.onabort = () => servedAtAbort.push(cluster.nodes.some((one) => one.owns(shard)));
      assert.equal(node.owns(owned[0]?.shard ?? -1), owned[0]);
      losses.clear();
      await cluster.partition(node);
      assert.deepEqual(servedAtAbort, [false, false, false, false]);
      assert.deepEqual(listEnds(owned), Array(4).fill('leaseLost'));
      const shards = owned.map((one) => ({ ...one, shardCount: SHARDS }));
      assert.deepEqual(losses.get(node.id), [{ shards, shardCount: SHARDS, isNext: false, reason: 'leaseLost' }]);
      await cluster.heal();
      assert.deepEqual(listEnds(listOwned(node)), Array(4).fill(undefined));
      assert.equal(losses.get(node.id)?.length, 1);
    });
  }

  it('is aborted at the end of a release, and only for the shards that move', async (t) => {
    let owned: Ownership[] = [];
    const during: unknown[] = [];
    const cluster = await start(t, {
      size: 1,
      setup: () => ({ onRelease: async () => void during.push(...listEnds(owned)) }),
    });
    const node = cluster.leader;
    owned = listOwned(node);
    await cluster.add();
    assert.deepEqual(during, Array(SHARDS).fill(undefined));
    assert.deepEqual(
      listEnds(owned),
      owned.map(({ shard }) => (node.owns(shard) ? undefined : 'released')),
    );
    assert.equal(listOwned(node).length, SHARDS / 2);
  });

  it('is aborted without a release hook, and when the node stops', async (t) => {
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    const owned = listOwned(node);
    await cluster.add();
    await cluster.kill(node);
    assert.deepEqual(listEnds(owned).sort(), [...Array(6).fill('released'), ...Array(6).fill('stopped')]);
  });

  it('is aborted in both sets at the end of a resize', async (t) => {
    const cluster = await start(t, { size: 1 });
    const node = cluster.leader;
    await node.handle.configureShards({ resize: { kind: 'begin', to: 4 } });
    await until(() => listOwned(node, 4).length === 4);
    const older = listOwned(node);
    const newer = listOwned(node, 4);
    assert.equal(node.owns(SHARDS), undefined, 'the new set needs its shard count');
    await node.handle.configureShards({ resize: { kind: 'done' } });
    await until(() => node.shards.count === 4);
    assert.deepEqual([listEnds(older), listEnds(newer)], [Array(SHARDS).fill('released'), Array(4).fill('released')]);
    assert.deepEqual(listEnds(listOwned(node, 4)), Array(4).fill(undefined));
  });
});

describe("onAcquire's signal", () => {
  it('is aborted after the hook has resolved, when the last of its shards must be released', async (t) => {
    const signals: AbortSignal[] = [];
    const cluster = await start(t, {
      size: 1,
      setup: () => ({ onAcquire: async ({ signal }) => void signals.push(signal) }),
    });
    const node = cluster.leader;
    await cluster.add();
    assert.equal(signals[0]?.aborted, false);
    await node.handle.drain();
    assert.deepEqual([signals[0]?.reason.reason, signals[1]?.aborted], ['lost', false]);
  });
});

describe('a resize', () => {
  it("does not make whenIdle wait for the old set's requests when the new set moves", async (t) => {
    const node = (await start(t, { size: 1 })).leader;
    using router = new ShardRouter(node, { service: 'shop' });
    const ask = { shardOf: () => 1, hops: 0, method: 'GET', bytes: 0, until: router.waitUntil(), signal: t.signal };
    assert.equal((await router.place({ ...ask, map: undefined, wantsRedirect: false })).kind, 'here');
    await node.handle.configureShards({ resize: { kind: 'begin', to: 4 } });
    await until(() => listOwned(node, 4).length === 4);
    await router.whenIdle(
      listOwned(node, 4).map(({ shard }) => shard),
      { signal: AbortSignal.timeout(10_000) },
    );
  });
});
