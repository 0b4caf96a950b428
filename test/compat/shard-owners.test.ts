/**
 * Tests that an upgrade alone moves no shard. The only voter owns no shards and is upgraded first, so that this version
 * plans every later map. The owners then restart within `--restart-grace`, so every plan has the same nodes.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectManagement } from '../../src/client.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import type { NodeStatusJson } from './data-sets.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const CASES = [
  { title: 'default settings', settings: [], shares: [3_333, 3_333, 3_333] },
  { title: 'weights and standbys', settings: ['--weight', 'b=2', '--replicas', '1'], shares: [2_500, 5_000, 2_500] },
  { title: 'placement by load', settings: ['--balance', 'load'], shares: [3_333, 3_333, 3_333] },
];

/** Returns the map's version and its runs of shards with one owner, such as `a from 0`. */
async function readMap(node: NodeRun): Promise<{ readonly version: number; readonly ranges: readonly string[] }> {
  using client = await connectManagement(node.management, { timeoutMs: 60_000, connectTimeoutMs: 60_000 });
  const { map } = await client.shardMap();
  assert.ok(map);
  const ranges = map.ownerOf.flatMap((owner, shard) =>
    owner === map.ownerOf[shard - 1] ? [] : `${map.owners[owner]?.nodeId} from ${shard}`,
  );
  return { version: map.version, ranges };
}

async function untilServed(owners: readonly NodeRun[], shares: readonly number[]): Promise<void> {
  for (const [at, node] of owners.entries()) {
    await node.ready();
    await until(`${node.name} serves its share`, async () => {
      const status = await node.json<NodeStatusJson>(['status']).catch(() => undefined);
      return status?.pendingVersion === 0 && [0, 1].includes(status.shardsOwned - (shares[at] ?? 0));
    });
  }
}

for (const { title, settings, shares } of CASES)
  it(`the ranges of a 0.5.0 map keep their owners in an upgrade, with ${title}`, async (t) => {
    const released = releasedBuildOrSkip(t, '0.5.0');
    if (released === undefined) return;
    const common = ['--cluster-name', `owners-${process.pid}`, '--restart-grace', '3m'];
    const leader = await NodeRun.create(released, 'leader', [...common, '--no-shards', '--data-dir', scratchFolder()]);
    const joining = [...common, '--role', 'non-voter', '--in-memory', '--join', leader.gossip];
    const owners = await Promise.all(['a', 'b', 'c'].map((name) => NodeRun.create(released, name, joining)));
    t.after(() => Promise.all([leader, ...owners].map((node) => node.stop('SIGKILL'))));
    leader.start(['--bootstrap']);
    for (const node of owners) node.start();
    for (const node of owners) await node.ready();
    // With a short lease, a stall of a busy machine would move shards too.
    await leader.json(['timing', '--lease', '15s']);
    if (settings.length > 0) await leader.json(['shards', 'set', ...settings]);
    await untilServed(owners, shares);
    const before = await readMap(leader);
    assert.ok(before.ranges.length < 100, `the release has created ${before.ranges.length} ranges`);

    for (const node of [leader, ...owners]) {
      assert.equal(await node.stop(), 0);
      node.build = openBuild(ROOT);
      node.start();
      await node.ready();
      await untilServed(owners, shares);
      assert.deepEqual((await readMap(leader)).ranges, before.ranges, `shards moved when ${node.name} was upgraded`);
    }
    assert.ok((await readMap(leader)).version > before.version, 'the upgraded leader has planned a map');
  });
