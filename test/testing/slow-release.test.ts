/** Tests slow releases and holds with complete nodes and default options (ownership.md O-30 to O-32). */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type FunkNode, resolveNodeConfig } from '../../src/index.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { until } from '../support/until.ts';

const SHARDS = 12;

async function start(t: TestContext, options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startCluster({ nodeOptions: { shards: SHARDS }, ...options });
  t.after(() => cluster.stop());
  return cluster;
}

function listOwned(node: FunkNode): number[] {
  return Array.from({ length: SHARDS }, (_, shard) => shard).filter((shard) => node.owns(shard));
}

describe('a slow release', () => {
  it('has 30 s by default, even if ackTimeout is set', () => {
    const timeouts = [{}, { ackTimeout: 500 }, { ackTimeout: 500, releaseTimeout: '1m' }, { releaseTimeout: 0 }].map(
      (options) => resolveNodeConfig({ interface: '127.0.0.1', ...options }).releaseTimeoutMs,
    );
    assert.deepEqual(timeouts, [30_000, 30_000, 60_000, 0]);
  });

  it('delays only its own shards, keeps the node ready, and hands over all state', async (t) => {
    let finish = (): void => undefined;
    const finished = new Promise<void>((resolve) => {
      finish = resolve;
    });
    const calls: string[] = [];
    const states: string[] = [];
    const cluster = await start(t, {
      setup: ({ id }) => ({
        onRelease: async (shards, _deadline, { handOver }) => {
          calls.push(id);
          if (id === 'node-1') await finished;
          for (const shard of shards) handOver(shard, Buffer.from(id));
        },
        onAcquire: async ({ shards }) =>
          void states.push(...shards.flatMap(({ state }) => (state ? [Buffer.from(state).toString()] : []))),
        onLost: ({ reason }) => void calls.push(reason),
      }),
    });
    t.after(finish);
    const slow = cluster.nodes[1] as FunkNode;
    const adding = cluster.add();
    const count = (): string => cluster.nodes.map((node) => listOwned(node).length).join();
    await until(
      () => count() === '3,3,3,2' && slow.view().pendingVersion !== undefined && slow.state === 'Operational',
    );
    finish();
    await adding;
    const ids = ['node-0', 'node-1', 'node-2'];
    assert.deepEqual([count(), calls.sort(), states.sort()], ['3,3,3,3', ids, ids]);
  });

  it('extends a graceful stop while a shard is held, and moves the other shards meanwhile', async (t) => {
    const cluster = await start(t, {});
    const node = cluster.nodes.find((one) => one !== cluster.leader) as FunkNode;
    const ownership = node.owns(listOwned(node)[0] as number) ?? assert.fail();
    const endHold = ownership.hold();
    const startedAt = node.now();
    const stopped = node.stop();
    await until(() => node.now() > startedAt + 1_800);
    assert.deepEqual([ownership.signal.aborted, node.view().holdsLease], [false, true]);
    assert.equal(cluster.nodes.flatMap(listOwned).length, SHARDS - 1);
    endHold();
    await stopped;
    assert.deepEqual([ownership.signal.reason.reason, cluster.nodes.flatMap(listOwned).length], ['released', SHARDS]);
  });

  it('abandons a hold before it would cost the lease', async (t) => {
    const cluster = await start(t, { size: 1, nodeOptions: { shards: SHARDS, releaseTimeout: 600 } });
    const node = cluster.leader;
    // The second node gets this shard.
    const ownership = node.owns(1) ?? assert.fail();
    ownership.hold();
    await cluster.add();
    assert.deepEqual(
      [ownership.signal.reason.reason, node.handle.stats().sharding.acknowledgementsOverdue],
      ['released', 0],
    );
  });
});
