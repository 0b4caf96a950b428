/**
 * Runs the real `etcdctl` against a three-node cluster. A write to one node is visible on the others, and a user that
 * one node admits is admitted by all.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freshClusterName, Scratch, settled } from '../e2e/support/node-process.ts';
import { peerOrSkip, runProgram } from './peer.ts';

it('etcdctl writes to one node, reads from another, and locks through all of them', async (test) => {
  if (peerOrSkip(test, 'etcdctl') === undefined) return;
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const nodes = ['n1', 'n2', 'n3'].map((id) => scratch.start({ id, cluster, args: ['--zeroconf'] }));
  await settled(nodes, { voters: 3 });
  const at = await Promise.all(nodes.map((node) => node.endpoint('ep.client')));
  const etcdctl = (endpoints: string, ...words: readonly string[]): Promise<string> =>
    runProgram('env', ['ETCDCTL_API=3', 'etcdctl', `--endpoints=${endpoints}`, '--command-timeout=20s', ...words]);
  for (const [place, endpoint] of at.entries()) {
    assert.equal(await etcdctl(endpoint, 'put', 'shop/door', `open ${place}`), 'OK\n');
    const next = at[(place + 1) % at.length] as string;
    assert.equal(await etcdctl(next, 'get', 'shop/', '--prefix'), `shop/door\nopen ${place}\n`);
  }
  assert.equal(await etcdctl(at.join(), 'lock', 'till', 'echo', 'inside'), 'inside\n');
  // The Lock service shares the same queue, so a later client waits even on another node.
  const lock = async (path: string, request: object): Promise<{ readonly key?: string }> => {
    const answer = await fetch(`http://${at[2]}/v3/lock/${path}`, { method: 'POST', body: JSON.stringify(request) });
    const text = await answer.text();
    assert.equal(answer.status, 200, text);
    return JSON.parse(text) as { readonly key?: string };
  };
  const { key } = await lock('lock', { name: btoa('till') });
  const steps: string[] = [];
  const second = etcdctl(at[0] as string, 'lock', 'till', 'echo', 'second').then((text) => steps.push(text));
  const isWaiting = async (): Promise<boolean> =>
    (await etcdctl(at[1] as string, 'get', 'till/', '--prefix', '--keys-only')).trim().split(/\s+/).length === 2;
  while (!(await isWaiting())) assert.deepEqual(steps, []);
  steps.push('unlocked');
  await lock('unlock', { key });
  await second;
  assert.deepEqual(steps, ['unlocked', 'second\n']);
  assert.equal((await etcdctl(at[1] as string, 'member', 'list')).trim().split('\n').length, nodes.length);

  for (const words of [
    'user add root:secret',
    'user grant-role root root',
    'role add shop',
    'role grant-permission --prefix=true shop read shop/',
    'user add ann:pass',
    'user grant-role ann shop',
    'auth enable',
  ])
    await etcdctl(at[0] as string, ...words.split(' '));
  const ann = ['--user=ann:pass', '--dial-timeout=20s'];
  for (const endpoint of at) assert.match(await etcdctl(endpoint, ...ann, 'get', 'shop/door'), /^shop\/door\nopen/);
  await assert.rejects(etcdctl(at[1] as string, ...ann, 'put', 'shop/door', 'shut'), /permission denied/);
  await assert.rejects(etcdctl(at[2] as string, 'get', 'shop/door'), /user name is empty/);
});
