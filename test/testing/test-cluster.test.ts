/** Tests the nodes of a test cluster, and the faults that a test can inject. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type NodeEvent } from '../../src/index.ts';
import { startCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { budget } from '../budget.ts';

const SHARDS = 60;

async function start(t: TestContext, options: TestClusterOptions = {}): Promise<TestCluster> {
  const cluster = await startCluster({ nodeOptions: { shards: SHARDS }, ...options });
  t.after(() => cluster.stop());
  return cluster;
}

/** Returns the number of shards that each node serves. Fails if two nodes serve the same shard. */
function countServed({ nodes }: TestCluster): number[] {
  const served = nodes.map((node) =>
    Array.from({ length: SHARDS }, (_, shard) => shard).filter((one) => node.owns(one)),
  );
  assert.equal(new Set(served.flat()).size, served.flat().length);
  return served.map(({ length }) => length);
}

function nodeAt({ nodes }: TestCluster, index: number): FunkNode {
  return nodes[index] ?? assert.fail(`no node ${index}`);
}

describe('startCluster', () => {
  it('resolves with three ready FunkNodes that have the production number of shards, and opens no sockets', async (t) => {
    const cluster = await start(t, { nodeOptions: {} });
    assert.deepEqual(
      cluster.nodes.map((node) => [node instanceof FunkNode, node.id, node.state, node.shards.count, node.dataDir]),
      [0, 1, 2].map((index) => [true, `node-${index}`, 'Operational', 10_000, undefined]),
    );
    assert.equal(cluster.leader.view().configuration.voters.length, 3);
    assert.equal(cluster.ownerOf('cart-17').id, nodeAt(cluster, 2).ownerOf('cart-17'));
    assert.deepEqual(
      process.getActiveResourcesInfo().filter((name) => /TCP|UDP/.test(name)),
      [],
    );
  });

  it('calls onAcquire once per node, and waits for it in real time', async (t) => {
    const calls: string[] = [];
    const cluster = await start(t, {
      setup: (node) => ({
        onAcquire: async ({ shards }) => {
          await sleep(20);
          calls.push(`${node.id} ${shards.length}`);
        },
        onRelease: async () => void calls.push('release'),
      }),
    });
    assert.deepEqual(calls.sort(), ['node-0 20', 'node-1 20', 'node-2 20']);
    assert.deepEqual(countServed(cluster), [20, 20, 20]);
  });

  it('accepts per-node options, including every role', async (t) => {
    const roles = ['non-voter', 'voter', 'non-member'] as const;
    const cluster = await start(t, { nodeOptions: (index) => ({ shards: SHARDS, role: roles[index] }) });
    assert.deepEqual(countServed(cluster), [30, 30, 0]);
    await nodeAt(cluster, 2).kv.put('a', 'b');
    await cluster.restart(nodeAt(cluster, 0));
    assert.deepEqual(countServed(cluster), [30, 30, 0]);
  });

  it('isolates two clusters in the same process', async (t) => {
    const [one, other] = await Promise.all([start(t, { size: 1 }), start(t, { size: 2 })]);
    await one.leader.kv.put('a', 'b');
    assert.equal(await other.leader.kv.get('a'), undefined);
    assert.deepEqual([countServed(one), countServed(other)], [[60], [30, 30]]);
  });

  it('starts a large cluster, which survives the loss of its leader', async (t) => {
    const size = budget({ quick: 6, full: 12, long: 30 });
    const cluster = await start(t, { size });
    assert.deepEqual(countServed(cluster), Array(size).fill(SHARDS / size));
    await cluster.kill(cluster.leader);
    assert.equal(
      countServed(cluster).reduce((sum, count) => sum + count),
      SHARDS,
    );
  });

  it('rejects with the cause when onAcquire keeps failing', async () => {
    const setup = () => ({ onAcquire: () => Promise.reject(new Error('no database')) });
    await assert.rejects(startCluster({ size: 1, nodeOptions: { shards: 4 }, setup }), {
      code: 'FUNK_NOT_READY',
      message: /onAcquire has not completed for 4 shards on node-0/,
    });
  });
});

describe('TestCluster', () => {
  it('kill moves the shards without onRelease and raises their tokens, and restart keeps the ID and data', async (t) => {
    const released: string[] = [];
    const cluster = await start(t, { setup: (node) => ({ onRelease: async () => void released.push(node.id) }) });
    const victim = cluster.leader;
    const shard = [0, 1, 2, 20, 40].find((one) => victim.owns(one)) ?? assert.fail();
    const before = victim.owns(shard)?.epoch ?? assert.fail();
    const events: NodeEvent[] = [];
    victim.subscribe((event) => events.push(event));
    await victim.kv.put('a', 'b');
    await cluster.kill(victim);
    assert.deepEqual([countServed(cluster), released], [[0, 30, 30], []]);
    assert.deepEqual(events.at(-1), { kind: 'stopped', reason: 'killed by the test', exitCode: 137 });
    assert.ok(cluster.nodes.some((node) => (node.owns(shard)?.epoch ?? 0) > before));
    assert.equal(cluster.leader.members.find(({ name }) => name === victim.id)?.status, 'failed');
    await assert.rejects(victim.kv.get('a'), { code: 'FUNK_STOPPED' });

    const restarted = await cluster.restart(victim);
    assert.deepEqual([restarted.id, restarted.view().stamp], [victim.id, victim.view().stamp]);
    assert.deepEqual(countServed(cluster), [20, 20, 20]);
  });

  it('keeps the keys when all nodes are killed and restarted', async (t) => {
    const cluster = await start(t);
    await cluster.leader.kv.put('a', 'b');
    await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
    assert.throws(() => cluster.leader, { code: 'FUNK_NOT_READY', message: 'the test cluster has no leader' });
    for (const node of cluster.nodes) await cluster.restart(node);
    assert.equal((await cluster.leader.kv.get('a'))?.text, 'b');
    assert.deepEqual(countServed(cluster), [20, 20, 20]);
  });

  it('pause freezes a node and its calls until resume', async (t) => {
    const cluster = await start(t);
    const node = nodeAt(cluster, 1);
    const seen: string[] = [];
    node.subscribe(({ kind }) => seen.push(kind));
    const pausing = cluster.pause(node);
    const reading = node.kv.get('a', { timeoutMs: 60_000 }).then(() => seen.push('read'));
    await pausing;
    assert.deepEqual([countServed(cluster), seen.length], [[30, 0, 30], 0]);
    await cluster.resume(node);
    await reading;
    assert.ok(seen.includes('leaseLost'));
    assert.deepEqual(countServed(cluster), [20, 20, 20]);
  });

  it('partition stops the minority and fails its writes until heal', async (t) => {
    const cluster = await start(t);
    const node = cluster.leader;
    await cluster.partition(node);
    assert.deepEqual(countServed(cluster), [0, 30, 30]);
    const refused = assert.rejects(node.kv.put('a', 'b', { timeoutMs: 1_000 }), { code: 'FUNK_NO_LEADER' });
    await cluster.advance(1_000);
    await refused;
    await cluster.partition([nodeAt(cluster, 1)]);
    assert.deepEqual(countServed(cluster), [0, 0, 0]);
    await cluster.heal();
    assert.deepEqual(countServed(cluster), [20, 20, 20]);
  });

  it('hands shard state over when a node is added, and when one stops gracefully', async (t) => {
    const received: string[] = [];
    const cluster = await start(t, {
      setup: (node) => ({
        onRelease: async (shards, _deadline, { handOver }) => {
          await sleep(5);
          for (const shard of shards) handOver(shard, Buffer.from(node.id));
        },
        onAcquire: async ({ shards }) =>
          void received.push(...shards.flatMap(({ state }) => (state ? [Buffer.from(state).toString()] : []))),
      }),
      nodeOptions: { shards: SHARDS, ackTimeout: '30s' },
    });
    const added = await cluster.add({ tag: { zone: 'b' } });
    assert.deepEqual([countServed(cluster), received.splice(0).length], [[15, 15, 15, 15], 15]);
    assert.equal(cluster.leader.members.find(({ name }) => name === added.id)?.tags.get('zone'), 'b');
    await added.stop();
    assert.deepEqual([countServed(cluster), received], [[20, 20, 20, 0], Array(15).fill('node-3')]);
  });

  it('resolves only once a node that stops next would hand over its shards', async (t) => {
    const released: number[] = [];
    const cluster = await start(t, { setup: () => ({ onRelease: async ({ length }) => void released.push(length) }) });
    await nodeAt(cluster, 1).stop();
    assert.deepEqual([countServed(cluster), released], [[30, 0, 30], [20]]);
  });

  it('settles with the preferred leader, and after the application has removed or drained a node', async (t) => {
    const cluster = await start(t, {
      nodeOptions: (index) => ({ shards: SHARDS, leaderPriority: index === 1 ? 1 : 0 }),
    });
    assert.equal(cluster.leader.id, 'node-1');
    await cluster.leader.handle.removeNode(nodeAt(cluster, 2).id);
    await cluster.heal();
    assert.deepEqual(countServed(cluster), [30, 30, 0]);
    await nodeAt(cluster, 0).handle.drain();
    await cluster.heal();
    assert.deepEqual(countServed(cluster), [0, 60, 0]);
  });

  it('loses no lease while the event loop is blocked for longer than the lease', async (t) => {
    const cluster = await start(t, { nodeOptions: { shards: SHARDS, lease: 300 } });
    const events: string[] = [];
    for (const node of cluster.nodes) node.subscribe(({ kind }) => events.push(kind));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    await sleep(1);
    await cluster.advance(500);
    assert.deepEqual([countServed(cluster), events.includes('leaseLost')], [[20, 20, 20], false]);
  });

  it('settles pending calls when it is stopped', async (t) => {
    const cluster = await start(t);
    const node = nodeAt(cluster, 1);
    const pausing = cluster.pause(node);
    const failed = assert.rejects(node.kv.put('a', 'b'), { code: /^FUNK_/ });
    await Promise.all([cluster.stop(), pausing, failed, node.stop(), cluster.stop()]);
    assert.deepEqual(countServed(cluster), [0, 0, 0]);
    await assert.rejects(cluster.heal(), { code: 'FUNK_NOT_RUNNING', message: 'the test cluster has been stopped' });
  });
});

describe('argument validation in a test cluster', () => {
  it('rejects bad options, and names them', async () => {
    const cases: readonly (readonly [unknown, RegExp])[] = [
      [3, /options must be an object, not 3/],
      [null, /options must be an object, not null/],
      [{ size: 0 }, /options.size must be a whole number from 1 to 100, not 0/],
      [{ size: 1.5 }, /options.size must be a whole number from 1 to 100, not 1.5/],
      [{ size: 1_000 }, /options.size must be a whole number from 1 to 100, not 1000/],
      [{ nodeOptions: async () => ({ shards: 3 }) }, /options.nodeOptions must not be async/],
      [{ nodeOptions: { noShards: true } }, /at least one node without noShards/],
      [{ nodes: 3 }, /options.nodes is not a test cluster option; the options are size/],
      [{ shards: 3 }, /pass it in options.nodeOptions/],
      [{ nodeOptions: { zeroconf: true } }, /nodeOptions.zeroconf is not supported in a test cluster/],
      [{ nodeOptions: () => 'x' }, /nodeOptions must be an object/],
      [{ nodeOptions: { shards: -1 } }, /shards: /],
      [{ nodeOptions: { nodeId: 'a' } }, /two nodes have the nodeId "a"/],
      [{ nodeOptions: (index: number) => ({ clusterName: `c${index}` }) }, /the same clusterName/],
      [{ nodeOptions: { role: 'non-voter' } }, /at least one node with the voter role/],
      [{ setup: async () => undefined }, /options.setup must not be async/],
      [{ setup: () => ({ onAcquire: 1 }) }, /options.setup.onAcquire must be a function/],
      [{ setup: (node: FunkNode) => void (node.id === 'node-2' && assert.fail('my mistake')) }, /my mistake/],
    ];
    for (const [options, message] of cases) await assert.rejects(startCluster(options as TestClusterOptions), message);
  });

  it('allows add and restart to be retried after setup has thrown', async (t) => {
    let isBroken = false;
    const cluster = await start(t, { size: 1, setup: () => void (isBroken && assert.fail('my mistake')) });
    const node = nodeAt(cluster, 0);
    isBroken = true;
    await assert.rejects(cluster.add(), /my mistake/);
    await assert.rejects(cluster.restart(node), /my mistake/);
    assert.deepEqual([cluster.nodes.length, cluster.nodes[0] === node], [1, true]);
    isBroken = false;
    await cluster.restart(node);
    assert.equal((await cluster.add({ shards: undefined })).config.shards, SHARDS);
    assert.deepEqual(countServed(cluster), [SHARDS / 2, SHARDS / 2]);
  });

  it('rejects nodes that a method cannot act on', async (t) => {
    const cluster = await start(t, { size: 1 });
    const node = nodeAt(cluster, 0);
    await assert.rejects(cluster.kill('node-0' as never), /node must be a FunkNode from cluster.nodes, not "node-0"/);
    await assert.rejects(
      cluster.pause(new FunkNode({ interface: '127.0.0.1' })),
      /does not belong to this test cluster/,
    );
    await assert.rejects(cluster.partition([]), /nodes must not be empty/);
    await assert.rejects(cluster.partition([node, undefined as never]), /nodes\[1\] must be a FunkNode/);
    await assert.rejects(cluster.resume(node), /node-0 is not paused/);
    await assert.rejects(cluster.advance(-1), /ms must be a whole number from 0 to 31622400000/);
    await assert.rejects(cluster.advance(Number.NaN), /ms must be a whole number from 0 to 31622400000, not NaN/);
    await assert.rejects(cluster.partition(node, node as never), /pass several nodes as an array/);
    await assert.rejects(cluster.add({ dataDir: 'x' } as never), /options.dataDir is not supported/);
    await cluster.kill(node);
    await assert.rejects(cluster.kill(node), /node-0 is not running/);
    await assert.rejects(node.ready(), /the node has stopped: killed by the test/);
    await cluster.restart(node);
    await assert.rejects(cluster.kill(node), /node-0 has been restarted/);
  });
});
