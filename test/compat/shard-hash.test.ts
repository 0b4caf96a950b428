/** Tests how version 0.5.0, which only has crc64, behaves in clusters that this version has created. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { type Build, openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const WAIT_MS = 120_000;
/** Without this, older nodes cannot read a new cluster's log. */
const LOW_TOKENS = '--raise-tokens=false';

async function start(t: TestContext, build: Build, name: string, args: readonly string[]): Promise<NodeRun> {
  const common = ['--cluster-name', `hash-${process.pid}`, '--raft-profile', 'steady', '--data-dir', scratchFolder()];
  const node = await NodeRun.create(build, name, common);
  t.after(() => node.stop('SIGKILL'));
  node.start(args);
  return node;
}

async function ownersAt(node: NodeRun): Promise<string> {
  return (await node.json<{ owners: { nodeId: string }[] }>(['shards'])).owners.map(({ nodeId }) => nodeId).join();
}

for (const role of ['voter', 'non-voter'])
  it(`a ${role} of 0.5.0 takes no shards in a murmur3 cluster until it is upgraded`, async (t) => {
    const released = releasedBuildOrSkip(t, '0.5.0');
    if (released === undefined) return;
    const fresh = await start(t, openBuild(ROOT), 'new', ['--bootstrap', LOW_TOKENS]);
    await fresh.ready();
    const args = ['--join', fresh.gossip, '--role', role];
    const old = await start(t, released, 'old', args);
    await until('the leader gives the reason', () => /node old .*0\.6\.0/.test(fresh.log), WAIT_MS);
    await until('the older node names the version', () => old.log.includes('0.6.0'), WAIT_MS);
    assert.match((await fresh.ctl(['status'])).out, /murmur3: on; .* 0\.6\.0 or newer: old/);
    assert.equal(await ownersAt(fresh), 'new');

    await old.stop();
    old.build = fresh.build;
    old.start(args);
    await until('the upgraded node has shards', async () => (await ownersAt(fresh)) === 'new,old', WAIT_MS);
  });

it('a cluster that was created with --shard-hash crc64 can be downgraded', async (t) => {
  const released = releasedBuildOrSkip(t, '0.5.0');
  if (released === undefined) return;
  const fresh = await start(t, openBuild(ROOT), 'new', ['--bootstrap', '--shard-hash', 'crc64', LOW_TOKENS]);
  await fresh.ready();
  const old = await start(t, released, 'old', ['--join', fresh.gossip]);
  await until('the older node has shards', async () => (await ownersAt(fresh)) === 'new,old', WAIT_MS);
  assert.doesNotMatch((await fresh.ctl(['status'])).out, /murmur3/);

  await old.stop();
  await fresh.stop();
  fresh.build = released;
  fresh.start();
  await fresh.ready();
});
