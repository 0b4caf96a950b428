/**
 * Tests a cluster that is saved with the real `etcdctl`, lost, and restored from the file, as described in
 * docs/guides/recovery.md.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { openBuild } from '../compat/build.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../e2e/support/node-process.ts';
import { funkctlInProcess, funknodeInProcess, kill } from '../e2e/support/program-runs.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { peerOrSkip, runProgram } from './peer.ts';

async function etcdctl(node: NodeProcess, ...words: readonly string[]): Promise<string> {
  const endpoint = await node.endpoint('ep.client');
  const patience = ['--dial-timeout=30s', '--command-timeout=30s'];
  return runProgram('env', ['ETCDCTL_API=3', 'etcdctl', `--endpoints=${endpoint}`, ...patience, ...words]);
}

it('R-5: an etcdctl snapshot restores keys, leases, users and roles', async (test) => {
  if (peerOrSkip(test, 'etcdctl') === undefined) return;
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const file = join(scratch.directory, 'snapshot');
  const fresh = join(scratch.directory, 'fresh');
  const first = scratch.start({ id: 'n1', cluster, args: ['--bootstrap'] });
  await first.operationalUnder({ owners: 1 });
  const lease = /^lease (\w+) granted/.exec(await etcdctl(first, 'lease', 'grant', '600'))?.[1] ?? '';
  await etcdctl(first, 'put', 'door', 'open', `--lease=${lease}`);
  await etcdctl(first, 'role', 'add', 'reader');
  await etcdctl(first, 'user', 'add', 'ann:secret');
  await etcdctl(first, 'user', 'grant-role', 'ann', 'reader');
  const [, address] = /, n1, (\S+), /.exec(await etcdctl(first, 'member', 'list')) ?? [];
  assert.equal(address, `http://${await first.endpoint('ep.raft')}`);
  await etcdctl(first, 'snapshot', 'save', file);
  await kill(first);

  const restored = await funknodeInProcess('restore', file, '--data-dir', fresh, '--replace');
  assert.equal(restored.code, 0, restored.stderr);
  const second = scratch.start({ id: 'n1', cluster, dataDir: fresh });
  await second.operationalUnder({ owners: 1 });
  assert.equal(await etcdctl(second, 'get', 'door'), 'door\nopen\n');
  assert.match(await etcdctl(second, 'lease', 'timetolive', lease, '--keys'), /\(600s\), .*keys\(\[door\]\)/);
  assert.match(await etcdctl(second, 'user', 'get', 'ann'), /Roles: reader/);
});

it('a node without a leader refuses a snapshot, and only funkctl backup --stale leaves a file', async (test) => {
  if (peerOrSkip(test, 'etcdctl') === undefined) return;
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const voter = scratch.start({ id: 'n1', cluster, args: ['--bootstrap'] });
  const args = ['--role', 'non-voter', '--join', await voter.endpoint('ep.serf')];
  const follower = scratch.start({ id: 'n2', cluster, dataDir: null, args });
  await follower.operationalUnder({ owners: 2 });
  await etcdctl(follower, 'put', 'door', 'open');
  await kill(voter);
  const directory = tempDir('snapshots');
  const file = join(directory, 'snapshot');
  await assert.rejects(etcdctl(follower, 'snapshot', 'save', file), /may lack acknowledged writes.*--stale/);
  const refused = await funkctlInProcess(follower, 'backup', file);
  assert.deepEqual([refused.code, /may lack acknowledged writes/.test(refused.stderr)], [1, true], refused.stderr);

  const endpoint = await follower.endpoint('ep.clusterfunk.management');
  await using waiting = new SpawnedProcess(process.execPath, [openBuild(ROOT).funkctl, '-e', endpoint, 'backup', file]);
  await until('funkctl has begun the file', () => readdirSync(directory).length > 0);
  waiting.signal('SIGINT');
  assert.equal(await waiting.exitCode(E2E_TIMEOUT_MS), 1);
  assert.deepEqual(readdirSync(directory), [], waiting.output);
  assert.equal((await funkctlInProcess(follower, 'backup', '--stale', file)).code, 0);
});
