/** Tests with real processes that tools, clients and recovered clusters all use the cluster's hash. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { connectManagement, openClusterReader, ownShards, shardOfKey } from '../../../src/client.ts';
import { FunkNode } from '../../../src/index.ts';
import { HttpRouting, ShardRouter } from '../../../src/routing.ts';
import { type Build, openBuild } from '../../compat/build.ts';
import { NodeRun, run, scratchFolder } from '../../compat/program-runs.ts';
import { EtcdMembers } from '../../peers/etcd-members.ts';
import { skipWithout } from '../../peers/peer.ts';
import { expectedShard, SAMPLE_KEYS } from '../../support/expected-shard.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';

const WAIT_MS = 120_000;
const CLUSTER = `hash-${process.pid}`;
const SHARDS = ['--shards', '256'];
const CRC64 = ['--shard-hash', 'crc64'];
const build: Build = openBuild(ROOT);

async function startNode(
  t: TestContext,
  name: string,
  args: readonly string[],
  dataDir = scratchFolder(),
): Promise<NodeRun> {
  const node = await NodeRun.create(build, name, [
    '--cluster-name',
    CLUSTER,
    '--raft-profile',
    'steady',
    '--data-dir',
    dataDir,
  ]);
  t.after(() => node.stop('SIGKILL'));
  node.start(args);
  await node.ready();
  return node;
}

async function assertHash(node: NodeRun, hash: 'crc64' | 'murmur3', count = 256): Promise<void> {
  for (const [key, type, flags] of [
    ['12345', 'text', []],
    [12_345, 'integer', ['--integer']],
  ] as const) {
    const { shard, keyType, shardHash } = await node.json<Record<string, unknown>>(['owner', ...flags, '12345']);
    assert.deepEqual([shard, keyType, shardHash], [expectedShard(hash, key, count), type, hash]);
  }
}

async function runOffline(...args: readonly string[]): Promise<void> {
  const { code, err } = await run(build.funknode, args);
  assert.equal(code, 0, err);
}

it('funkctl finds integer keys in a crc64 cluster, and warns about a badly filled count', async (t) => {
  const node = await startNode(t, 'a', ['--bootstrap', ...CRC64]);
  await assertHash(node, 'crc64', 10_000);
  assert.match((await node.ctl(['owner', '12345'])).out, /crc64, text key \(add --integer/);
  assert.match((await node.ctl(['owner', '--integer', '1.5'])).err, /"1.5" is not a whole number/);
  assert.doesNotMatch(node.log, /--shard-hash/);
  const { code, err } = await node.ctl(['shards', 'resize', '256']);
  assert.equal(code, 0);
  assert.match(err, /Warning: .*Resize to 251 shards/);
});

it('readers, attached applications, embedded nodes and routers use murmur3 by default, and never guess', async (t) => {
  const first = await startNode(t, 'a', ['--bootstrap', ...SHARDS]);
  await using reader = openClusterReader(first.management);
  assert.throws(() => reader.shardOf('a'), { code: 'FUNK_NO_SHARD_MAP' });
  await reader.ready({ signal: AbortSignal.timeout(WAIT_MS) });
  assert.equal(reader.shardOf('a'), expectedShard('murmur3', 'a', 256));
  await using attached = await ownShards(first.management);
  assert.equal(attached.shardOf('a'), expectedShard('murmur3', 'a', 256));

  const options = { clusterName: CLUSTER, interface: '127.0.0.1', inMemory: true, join: first.gossip };
  await using node = new FunkNode({ ...options, role: 'non-voter', raftProfile: 'steady' });
  await node.start();
  using router = new ShardRouter(node, { service: 'web' });
  // The reader gets this map as a delta.
  const hasMap = (): boolean => reader.shardMap?.owners.length === 2 && router.shardCount > 0;
  await until('both nodes own shards', hasMap, WAIT_MS);
  for (const source of [reader, attached, node, router])
    for (const key of SAMPLE_KEYS) assert.equal(source.shardOf(key), expectedShard('murmur3', key, 256));
  using client = await connectManagement(first.management);
  for (const map of [reader.shardMap, node.view().shardMap, (await client.shardMap()).map])
    for (const key of SAMPLE_KEYS) assert.equal(shardOfKey(map, key), expectedShard('murmur3', key, 256));
  assert.match((await first.ctl(['shards', 'settings'])).out, /Shard hash:? +murmur3/);
  assert.equal((await first.ctl(['shards', 'resize', '64'])).err, '');
  await until('the resize is done', async () => (await first.ctl(['shards', 'resize', '--done'])).code === 0, WAIT_MS);
  await until('the node has the new map', () => node.shards.count === 64, WAIT_MS);
  const view = t.mock.method(node.handle, 'view');
  assert.equal(node.shardOf('a'), expectedShard('murmur3', 'a', 64));
  assert.equal(view.mock.callCount(), 0, "shardOf does not wait for the node's thread");
});

it('a routed request that arrives before the first map waits for the hash', async () => {
  const options = { clusterName: CLUSTER, interface: '127.0.0.1', inMemory: true, shardHash: 'crc64' } as const;
  await using node = new FunkNode({ ...options, bootstrapExpect: 2, zeroconf: true, raftProfile: 'steady' });
  await node.start();
  using router = new ShardRouter(node, { service: 'web', waitMsMax: WAIT_MS });
  assert.throws(() => router.shardOf('ada'), { code: 'FUNK_NO_SHARD_MAP' });
  const serve = new HttpRouting(router).fetch(
    () => router.shardOf('ada'),
    (_request, ownership) => Response.json(ownership?.shard),
  );
  const response = serve(new Request('http://any/'));
  await using other = new FunkNode({
    ...options,
    bootstrapExpect: 2,
    zeroconf: true,
    raftProfile: 'steady',
    noShards: true,
  });
  await other.start();
  assert.equal(await (await response).json(), expectedShard('crc64', 'ada', 10_000));
});

for (const [hash, option] of [
  ['murmur3', []],
  ['crc64', CRC64],
] as const) {
  it(`${hash} survives a restart, a recovery, a restore and a snapshot transfer, without the option`, async (t) => {
    const dataDir = scratchFolder();
    const restoredDir = scratchFolder();
    const importedDir = scratchFolder();
    const backup = join(scratchFolder(), 'backup');
    const node = await startNode(t, 'a', ['--bootstrap', ...SHARDS, ...option], dataDir);
    await node.json(['backup', backup]);
    for (const recovers of [false, true]) {
      await node.stop();
      if (recovers) await runOffline('recover', 'force-new-cluster', dataDir, '--yes');
      node.start();
      await node.ready();
      await assertHash(node, hash);
    }
    await node.stop();

    const refused = await run(build.funknode, ['restore', backup, '--data-dir', restoredDir, ...CRC64]);
    assert.match(refused.err, /keeps its cluster's hash/);
    await runOffline('restore', backup, '--data-dir', restoredDir, '--replace');
    const restored = await startNode(t, 'a', [], restoredDir);
    await assertHash(restored, hash);
    // A restored log starts with a snapshot, so this node never sees the creation entry.
    const joined = await startNode(t, 'b', ['--join', restored.gossip]);
    await assertHash(joined, hash);
    for (const { log } of [node, restored, joined]) assert.doesNotMatch(log, /shard.hash/);

    await runOffline('backup', 'to-etcd', backup, `${backup}.db`);
    const settings = ['--node-id', 'c', '--cluster-name', CLUSTER, ...option];
    await runOffline('restore', `${backup}.db`, '--data-dir', importedDir, ...settings);
    await assertHash(await startNode(t, 'c', [], importedDir), hash, 10_000);
  });

  it(`a standalone etcd keeps ${hash}`, { skip: skipWithout('etcd') }, async (t) => {
    await using etcd = await EtcdMembers.start(scratchFolder(), 1);
    const backend = ['--etcd-endpoints', etcd.urls.join()];
    await (await startNode(t, 'a', [...backend, ...SHARDS, ...option])).stop();
    const node = await startNode(t, 'b', backend);
    await assertHash(node, hash);
    assert.equal((await node.ctl(['backup', join(scratchFolder(), 'backup')])).code, 0);
  });
}
