/** Tests how real nodes of a release that is too old for a rolling upgrade meet this version. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { type Build, openBuild } from './build.ts';
import type { NodeStatusJson } from './data-sets.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const WAIT_MS = 120_000;
const OLD_RELEASE = '0.10.0';
const REFUSAL = /runs a version of funknode older than 0\.11\.0/;

async function start(t: TestContext, build: Build, name: string, args: readonly string[]): Promise<NodeRun> {
  const node = await NodeRun.create(build, name, [
    '--cluster-name',
    `old-${process.pid}`,
    '--data-dir',
    scratchFolder(),
  ]);
  t.after(() => node.stop('SIGKILL'));
  node.start(args);
  return node;
}

async function ownersAt(node: NodeRun): Promise<string> {
  return (await node.json<{ owners: { nodeId: string }[] }>(['shards'])).owners.map(({ nodeId }) => nodeId).join();
}

async function upgrade(node: NodeRun, args: readonly string[]): Promise<void> {
  await node.stop();
  node.build = openBuild(ROOT);
  node.start(args);
}

for (const role of ['voter', 'non-voter'])
  it(`a ${role} of ${OLD_RELEASE} is refused until it is upgraded, and both sides say why`, async (t) => {
    const released = releasedBuildOrSkip(t, OLD_RELEASE);
    if (released === undefined) return;
    // With these options, the log has nothing that the old node could not read.
    const fresh = await start(t, openBuild(ROOT), 'new', [
      '--bootstrap',
      '--raise-tokens=false',
      '--shard-hash',
      'crc64',
    ]);
    await fresh.ready();
    const args = ['--join', fresh.gossip, '--role', role];
    const old = await start(t, released, 'old', args);
    await until('the leader gives the reason', () => REFUSAL.test(fresh.log) || fresh.log, WAIT_MS);
    await until('the old node names the version', () => old.log.includes('0.11.0') || old.log, WAIT_MS);
    assert.equal(await ownersAt(fresh), 'new');

    await upgrade(old, args);
    await until('the upgraded node has shards', async () => (await ownersAt(fresh)) === 'new,old', WAIT_MS);
  });

it(`a cluster of ${OLD_RELEASE} continues without an upgraded node, and keeps its keys when all are upgraded`, async (t) => {
  const released = releasedBuildOrSkip(t, OLD_RELEASE);
  if (released === undefined) return;
  const size = ['--min-voters', '3'];
  const a = await start(t, released, 'a', ['--bootstrap', ...size]);
  const args = ['--join', a.gossip, ...size];
  const [b, c] = [await start(t, released, 'b', args), await start(t, released, 'c', args)];
  await c.ready();
  await until('three vote', async () => (await c.json<NodeStatusJson>(['status'])).voterCount === 3, WAIT_MS);

  await upgrade(c, args);
  await until('the upgraded node gives the reason', () => REFUSAL.test(c.log) || c.log, WAIT_MS);
  await until('the others write', async () => (await a.ctl(['kv', 'put', 'color', 'green'])).code === 0, WAIT_MS);
  assert.equal((await c.json<{ leaderId: string }>(['status'])).leaderId, '');

  await Promise.all([a, b].map((node) => upgrade(node, args)));
  await c.ready();
  assert.match((await c.ctl(['kv', 'get', 'color'])).out, /green/);
});
