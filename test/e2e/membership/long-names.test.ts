/** Tests the longest cluster names and node IDs, which fit everywhere except in mDNS. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FunkNode } from '../../../src/index.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

it('nodes with the longest names form a secured cluster, and can be removed', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName().padEnd(64, 'c');
  const first = scratch.start({ id: 'a'.repeat(64), cluster, env: adminEnvironment(scratch), args: ['--secure'] });
  const { token } = await securedStart(scratch, first);
  const args = ['--join', await first.endpoint('ep.serf'), '--token', token];
  const voter = scratch.start({ id: 'b'.repeat(64), cluster, args });
  const follower = scratch.start({ id: 'c'.repeat(64), cluster, args: [...args, '--role', 'non-voter'] });
  for (const node of [voter, follower]) await node.operationalUnder({ owners: 3 });
  for (const command of [
    ['backup', `${scratch.directory}/backup`],
    ['node', 'rm', follower.id],
  ]) {
    const { code, err } = await funkctlAsAdmin(scratch, first, ...command);
    assert.equal(code, 0, err);
  }
});

it('a node refuses to announce a saved ID that is too long for mDNS', async () => {
  const options = { clusterName: freshClusterName(), interface: '127.0.0.1', dataDir: tempDir('long-id') };
  await using first = new FunkNode({ ...options, bootstrap: true, nodeId: 'n'.repeat(64) });
  await first.start();
  await first.ready({ timeoutMs: E2E_TIMEOUT_MS });
  await first.stop();
  for (const discovery of [{ zeroconf: true }, { serfDiscover: 'lab' }]) {
    await using again = new FunkNode({ ...options, ...discovery });
    await assert.rejects(again.start(), { code: 'FUNK_BAD_CONFIG', message: /the saved node ID "n+" .* mDNS name/ });
  }
});
