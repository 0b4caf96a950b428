/** Tests entity calls from work that holds a shard, such as a routed request, while that shard is being released. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Entity } from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';
import type { NodeSetup, TestNodeOptions } from '../../src/testing.ts';
import { until } from '../support/until.ts';
import { type EntityCluster, startEntities } from './entity-cluster.ts';

class Counter extends Entity {
  state = { count: 0 };
  add(): number {
    return ++this.state.count;
  }
}

const KEYS = Array.from({ length: 200 }, (_, index) => `book-${index}`);
/** Calls that had to wait for the move would not meet this deadline. */
const SOON = { timeoutMs: 2_000 };

function keyOn({ cluster }: EntityCluster, node: FunkNode): string {
  return KEYS.find((key) => cluster.ownerOf(key) === node) ?? assert.fail('the node owns none of the keys');
}

function hold(node: FunkNode, key: string): () => void {
  return node.owns(node.shardOf(key))?.hold() ?? assert.fail('the node does not serve the shard');
}

function whenReleasing(node: FunkNode, key: string): Promise<unknown> {
  return until(() => node.owns(node.shardOf(key)) === undefined);
}

async function start(
  t: TestContext,
  nodeOptions: TestNodeOptions = {},
): Promise<EntityCluster & { readonly node: FunkNode; readonly key: string }> {
  const all = await startEntities(t, { Counter }, { nodeOptions });
  const node = all.cluster.nodes[1] ?? assert.fail();
  return { ...all, node, key: keyOn(all, node) };
}

describe('an entity whose shard is held during a release', { timeout: 60_000 }, () => {
  for (const earlier of [0, 1])
    it(`serves the routed request that holds it, after ${earlier} earlier calls`, async (t) => {
      const { on, awayFrom, node, key } = await start(t);
      if (earlier > 0) await on(node).get(Counter, key).add();
      const loans = coordination(node, { namespace: 'library' }).queue('loans');
      const router = new ShardRouter(node, { service: 'books' });
      let stopping: Promise<void> | undefined;
      const handle = new HttpRouting(router).fetch(
        () => router.shardOf(key),
        async () => {
          stopping = node.stop();
          await whenReleasing(node, key);
          const count = await on(node).get(Counter, key, SOON).add();
          await loans.put(key);
          return Response.json(count);
        },
      );
      const other = awayFrom(key);
      assert.equal(await (await handle(new Request('http://any/'))).json(), earlier + 1);
      await stopping;
      assert.equal(await on(other).get(Counter, key).add(), earlier + 2);
      assert.equal((await coordination(other, { namespace: 'library' }).queue('loans').counts()).waiting, 1);
    });

  it('serves two holders on different nodes that each call an entity of the other', async (t) => {
    const all = await startEntities(t, { Counter }, { size: 5 });
    const [first = assert.fail(), second = assert.fail()] = all.cluster.nodes.filter(
      (one) => one !== all.cluster.leader,
    );
    const firstKey = keyOn(all, first);
    const secondKey = keyOn(all, second);
    const holds = [hold(first, firstKey), hold(second, secondKey)];
    const drains = [first.handle.ask('drain', {}), second.handle.ask('drain', {})];
    await Promise.all([whenReleasing(first, firstKey), whenReleasing(second, secondKey)]);
    const calls = [
      all.on(first).get(Counter, secondKey, SOON).add(),
      all.on(second).get(Counter, firstKey, SOON).add(),
    ];
    assert.deepEqual(await Promise.all(calls), [1, 1]);
    for (const end of holds) end();
    await Promise.all(drains);
  });

  it('moves as soon as the hold ends, although calls keep arriving, and keeps them in order', async (t) => {
    const { cluster, on, awayFrom, sleep, node, key } = await start(t);
    const counter = on(awayFrom(key)).get(Counter, key);
    const endHold = hold(node, key);
    const calls: Promise<number>[] = [];
    const drain = node.handle.ask('drain', {});
    for (let round = 0; round < 60; round++) {
      calls.push(counter.add());
      if (round === 20) endHold();
      await sleep(20);
    }
    assert.notEqual(cluster.ownerOf(key), node);
    assert.deepEqual(
      await Promise.all(calls),
      calls.map((_, index) => index + 1),
    );
    await drain;
  });

  it('starts no call when the release is about to time out', async (t) => {
    const { cluster, on, node, key } = await start(t, { releaseTimeout: '2s' });
    hold(node, key);
    const drain = node.handle.ask('drain', {});
    await whenReleasing(node, key);
    await cluster.advance(1_300);
    assert.equal(await on(node).get(Counter, key).add(), 1);
    assert.notEqual(cluster.ownerOf(key), node);
    await drain;
  });

  it('stays reachable during the stop, as do the recipes, for a holder that has lost its lease', async (t) => {
    const { cluster, on, sleep, node, key } = await start(t);
    const loans = coordination(node, { namespace: 'library' }).queue('loans');
    const endHold = hold(node, key);
    await cluster.pause(node);
    await cluster.resume(node);
    const stopping = node.stop();
    await until(() => node.state === 'Stopping');
    await sleep(1_000);
    assert.equal(await on(node).get(Counter, key).add(), 1);
    await loans.put(key);
    endHold();
    await stopping;
  });
});

describe('an entity whose shard waits for a request on another shard', { timeout: 60_000 }, () => {
  for (const reason of ['whenIdle', 'handOver'])
    it(`serves that request, if onRelease uses ${reason}`, async (t) => {
      const routers = new Map<FunkNode, ShardRouter>();
      const hooks: NodeSetup = (one) => {
        const own = new ShardRouter(one, { service: 'books' });
        routers.set(one, own);
        return {
          onRelease: async (shards, _deadlineMs, { handOver }) => {
            if (reason === 'whenIdle') await own.whenIdle(shards);
            else for (const shard of shards) handOver(shard, Uint8Array.of(1));
          },
        };
      };
      const all = await startEntities(t, { Counter }, { hooks });
      const { cluster, on, sleep } = all;
      const node = cluster.nodes[1] ?? assert.fail();
      const router = routers.get(node) ?? assert.fail();
      const key = keyOn(all, node);
      const isElsewhere = (one: string): boolean => node.shardOf(one) !== node.shardOf(key);
      const otherKey = KEYS.find((one) => cluster.ownerOf(one) === node && isElsewhere(one)) ?? assert.fail();
      const counter = on(node).get(Counter, otherKey, SOON);
      let drain: Promise<unknown> | undefined;
      const handle = new HttpRouting(router).fetch(
        () => router.shardOf(key),
        async () => {
          drain = node.handle.ask('drain', {});
          await whenReleasing(node, key);
          await sleep(150);
          return Response.json(await counter.add());
        },
      );
      assert.equal(await (await handle(new Request('http://any/'))).json(), 1);
      // A steady flow of calls must neither prolong the release nor change its order.
      const calls: Promise<number>[] = [];
      while (cluster.ownerOf(otherKey) === node && calls.length < 100) {
        calls.push(counter.add());
        await sleep(10);
      }
      assert.notEqual(cluster.ownerOf(otherKey), node);
      assert.deepEqual(
        await Promise.all(calls),
        calls.map((_, index) => index + 2),
      );
      await drain;
    });
});

describe('an entity on a stopping node whose shards do not move', { timeout: 60_000 }, () => {
  it('does not delay the stop for a hold that was never ended after a lost lease', async (t) => {
    const { cluster, node, key } = await start(t, { restartGrace: '20s' });
    hold(node, key);
    await cluster.pause(node);
    await cluster.resume(node);
    await cluster.advance(15_000);
    const startedAt = node.now();
    await node.stop();
    assert.ok(node.now() - startedAt < 2_000, `${node.now() - startedAt} ms of cluster time`);
  });

  for (const options of [{ size: 1 }, { size: 3, nodeOptions: { restartGrace: '20s' } }] as const)
    it(`serves a holder that is in progress, with ${JSON.stringify(options)}`, async (t) => {
      const all = await startEntities(t, { Counter }, options);
      const node = all.cluster.nodes.at(-1) ?? assert.fail();
      const key = keyOn(all, node);
      const endHold = hold(node, key);
      const stopping = node.stop();
      await all.sleep(700);
      assert.equal(await all.on(node).get(Counter, key, SOON).add(), 1);
      endHold();
      await stopping;
    });
});

describe('a job that outlasts the handover of its stopping node', { timeout: 120_000, concurrency: true }, () => {
  for (const role of ['Leader', 'Follower'])
    for (const others of ['keep running', 'stop too', 'stop later'])
      it(`calls entities on a ${role.toLowerCase()}, if the other nodes ${others}`, async (t) => {
        const { cluster, on } = await startEntities(t, { Counter });
        const options = { namespace: 'library', stopTimeoutMs: 60_000 };
        const node = cluster.nodes.find((one) => one.role === role) ?? assert.fail();
        const rest = cluster.nodes.filter((one) => one !== node);
        for (const one of rest) coordination(one, options);
        const loans = coordination(node, options).queue('loans');
        await loans.put('book');
        const item = await loans.take();
        const stops = [node.stop()];
        if (others === 'stop later') await cluster.advance(1_000);
        if (others !== 'keep running') stops.push(...rest.map((one) => one.stop()));
        for (let count = 1; count <= 10; count++) {
          const calls = Promise.all(KEYS.slice(0, 10).map((key) => on(node).get(Counter, key).add()));
          const [counts] = await Promise.all([calls, cluster.advance(1_000)]);
          assert.deepEqual(new Set(counts), new Set([count]));
        }
        await item.done();
        await Promise.all(stops);
      });
});

describe('the end of a resize', { timeout: 60_000 }, () => {
  class Relay extends Entity {
    add(key: string): Promise<number> {
      return this.entities.get(Counter, key).add();
    }
  }
  for (const [how, code, limitMs] of [
    ['direct', 'FUNK_TIMED_OUT', 1_500],
    ['nested', 'FUNK_OUTCOME_UNKNOWN', 2_000],
  ] as const)
    it(`fails a holder's ${how} call to another shard early, and only delays the calls of other nodes`, async (t) => {
      const all = await startEntities(t, { Counter, Relay });
      const { cluster, on } = all;
      const [other = assert.fail(), node = assert.fail()] = cluster.nodes;
      await cluster.leader.handle.configureShards({ resize: { kind: 'begin', to: 50 } });
      await cluster.advance(2_000);
      const [key, otherKey] = [keyOn(all, node), keyOn(all, other)];
      const endHold = hold(node, key);
      await cluster.leader.handle.configureShards({ resize: { kind: 'done' } });
      await Promise.all([whenReleasing(node, key), whenReleasing(other, otherKey)]);
      const startedAt = node.now();
      const bystander = on(other).get(Counter, otherKey).add();
      const call = how === 'direct' ? on(node).get(Counter, otherKey).add() : on(node).get(Relay, key).add(otherKey);
      await assert.rejects(call.finally(endHold), { code, message: /end of a resize/ });
      await bystander;
      assert.ok(node.now() - startedAt < limitMs, `${node.now() - startedAt} ms of cluster time`);
      assert.equal(other.shards.count, 50);
    });
});
