/** Tests a standalone etcd that is restored from older data, as described in docs/guides/recovery.md. */
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { assertAbove, issueTokens } from '../e2e/support/issued-tokens.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../e2e/support/node-process.ts';
import { funkctlInProcess, kill } from '../e2e/support/program-runs.ts';
import { EtcdMembers } from './etcd-members.ts';
import { peerOrSkip } from './peer.ts';

it('R-9: --force-new-cluster keeps the keys of a restored etcd, and raises the tokens above the lost ones', async (t) => {
  if (peerOrSkip(t, 'etcd') === undefined || peerOrSkip(t, 'etcdctl') === undefined) return;
  await using scratch = new Scratch();
  await using etcd = await EtcdMembers.start(scratch.directory, 1);
  const cluster = freshClusterName();
  const start = (id: string, ...more: string[]): NodeProcess =>
    scratch.start({ id, cluster, args: ['--etcd-lease=2s', '--etcd-endpoints', etcd.urls.join(), ...more] });
  const data = join(scratch.directory, 'e1');
  const saved = join(scratch.directory, 'saved');
  const copyEtcd = async (from: string, to: string): Promise<void> => {
    await etcd.stop(0);
    rmSync(to, { recursive: true, force: true });
    cpSync(from, to, { recursive: true });
    await etcd.restart(0);
  };
  const forceAndCheck = async (id: string, lost: Awaited<ReturnType<typeof issueTokens>>): Promise<NodeProcess> => {
    const node = start(id, '--force-new-cluster');
    await settled([node]);
    assertAbove(await issueTokens(node), lost);
    assert.match((await funkctlInProcess(node, 'kv', 'get', 'colour')).stdout, /blue/);
    return node;
  };

  const first = start('n1');
  await settled([first]);
  assert.equal((await funkctlInProcess(first, 'kv', 'put', 'colour', 'blue')).code, 0);
  await kill(first);
  await copyEtcd(data, saved);
  const second = start('n1');
  await settled([second]);
  const lost = await issueTokens(second);
  await kill(second);
  await copyEtcd(saved, data);

  const forced = await forceAndCheck('n1', lost);
  const tokens = await issueTokens(forced);
  await kill(forced);
  // This time, the log in etcd starts with a state image.
  await forceAndCheck('n2', tokens);
});
