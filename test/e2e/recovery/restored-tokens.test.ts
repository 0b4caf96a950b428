/**
 * Tests that lock tokens and shard epochs keep increasing however a cluster is restored or forced. See raft.md I-29.
 */
import assert from 'node:assert/strict';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { assertAbove, type IssuedTokens, issueTokens } from '../support/issued-tokens.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { funkctlInProcess, funknodeInProcess, kill } from '../support/program-runs.ts';

it('I-29: a cluster issues higher tokens after each restore of the same backup, and after a forced start from an old copy', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const place = (name: string): string => join(scratch.directory, name);
  const start = (id: string, folder: string, ...args: string[]): NodeProcess =>
    scratch.start({ id, cluster, dataDir: place(folder), args });
  const restore = async (folder: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await funknodeInProcess(
      'restore',
      place('backup'),
      '--data-dir',
      place(folder),
      '--replace',
      ...args,
    );
    assert.equal(code, 0, stderr);
    return stdout;
  };

  const original = start('n1', 'original', '--bootstrap');
  await settled([original]);
  assert.equal((await funkctlInProcess(original, 'backup', place('backup'))).code, 0);
  let last: IssuedTokens = await issueTokens(original);
  await kill(original);
  const expectHigherTokens = async (...nodes: [NodeProcess, ...NodeProcess[]]): Promise<void> => {
    await settled(nodes);
    const tokens = await issueTokens(nodes[0]);
    assertAbove(tokens, last);
    last = tokens;
    await Promise.all(nodes.map(kill));
  };

  await restore('once');
  cpSync(place('once'), place('copy'), { recursive: true });
  await expectHigherTokens(start('n1', 'once', '--zeroconf'));
  await restore('twice');
  await expectHigherTokens(start('n1', 'twice', '--zeroconf'));
  await expectHigherTokens(start('n1', 'copy', '--zeroconf', '--force-new-cluster'));

  writeFileSync(place('peers.json'), '["n3", "n2", "n1"]');
  const together = (id: string): Promise<string> => restore(id, '--node-id', id, '--peers', place('peers.json'));
  assert.match(await together('n3'), /it will wait for n1, .*first leader/);
  assert.match(await together('n1'), /log starts at index \d{13,} .*revisions start at \d{14,}/);
  await together('n2');
  const n2 = start('n2', 'n2', '--zeroconf');
  const n3 = start('n3', 'n3', '--zeroconf');
  await n2.waitFor('that it waits for a leader', ({ event }) => event === 'waiting');
  await expectHigherTokens(n2, n3, start('n1', 'n1', '--zeroconf'));

  const refused = await funknodeInProcess('restore', place('backup'), '--data-dir', place('x'), '--token-floor', '12');
  assert.deepEqual([refused.code, /"12" is not a timestamp with a time zone/.test(refused.stderr)], [78, true]);
});

it('a cluster that is created again issues higher tokens, and survives a restart', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  let last: IssuedTokens | undefined;
  for (const folder of ['first', 'second', 'second']) {
    const dataDir = join(scratch.directory, folder);
    const node = scratch.start({ id: 'n1', cluster, dataDir, args: ['--zeroconf'] });
    await settled([node]);
    const tokens = await issueTokens(node);
    if (last !== undefined) assertAbove(tokens, last);
    last = tokens;
    await kill(node);
  }
});
