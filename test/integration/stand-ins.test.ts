/** Tests stand-ins using in-process nodes with default data directories. `halt` simulates a crash. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connectManagement } from '../../src/client.ts';
import { type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { mayRunStandIns } from '../../src/config/stand-in-config.ts';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import type { LocalNode } from '../../src/node/local-node.ts';
import { IS_SOAK } from '../budget.ts';
import { E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { directoryOf, hasVoters, kvOf, Machine, viewOf } from './support/machine.ts';
import { itInSoak } from '../support/soak-only.ts';

describe('stand-ins', () => {
  it('recover a write that the surviving voter never received', async () => {
    await using machine = new Machine();
    const stale = await machine.start({ nodeId: 'stale' });
    const [second, third] = await machine.addTwo(stale);
    await stale.halt();
    await kvOf(second).put('order', 'paid', { timeoutMs: E2E_TIMEOUT_MS });
    await Promise.all([second.halt(), third.halt()]);
    const alone = await machine.start({ nodeId: 'stale' });
    await hasVoters(alone, 1);
    assert.equal((await kvOf(alone).get('order', { timeoutMs: E2E_TIMEOUT_MS }))?.text, 'paid');
    const marks = [second, third].map((node) => join(directoryOf(node), 'BORROWED'));
    await until('the directories are released', () => !marks.some(existsSync) || 'borrowed', E2E_TIMEOUT_MS);
  });

  const returns: Readonly<Record<string, (gone: LocalNode) => NodeOptions>> = {
    'its node id': (gone) => ({ nodeId: viewOf(gone).id }),
    'its data directory': (gone) => ({ dataDir: directoryOf(gone) }),
    'no option': () => ({}),
  };
  for (const [how, optionsOf] of Object.entries(returns).slice(IS_SOAK ? 0 : -1))
    it(`hand the directory back to a node that returns with ${how}`, async () => {
      await using machine = new Machine();
      const host = await machine.start();
      const [gone, lost] = await machine.addTwo(host);
      await Promise.all([gone.halt(), lost.halt()]);
      // This leaves one directory to borrow.
      rmSync(directoryOf(lost), { recursive: true });
      await machine.logs(/temporarily running voter/);
      const back = await machine.start(optionsOf(gone));
      assert.deepEqual([viewOf(back).id, viewOf(back).stamp], [viewOf(gone).id, viewOf(gone).stamp]);
      await machine.logs(/another process needs/);
      for (const node of [host, back]) await hasVoters(node, 3);
    });

  itInSoak('report a directory that cannot be opened, leave it untouched, and use the other one', async () => {
    await using machine = new Machine();
    const host = await machine.start();
    const [damaged, intact] = await machine.addTwo(host);
    await Promise.all([damaged.halt(), intact.halt()]);
    rmSync(join(directoryOf(damaged), 'wal'), { recursive: true });
    await machine.logs(/the stand-in for voter \w+ failed: .*contains neither a log nor a snapshot/);
    await hasVoters(host, 1);
    assert.deepEqual(readdirSync(join(directoryOf(damaged), 'quarantine')), []);
  });

  itInSoak('restore the quorum of a secured cluster with the certificates in the directories', async () => {
    await using machine = new Machine();
    const first = await machine.start({ secure: true });
    await machine.logs(/^secured/);
    const credentials = readCredentials().credentials.find(({ clusterName }) => clusterName === machine.clusterName);
    assert.ok(credentials !== undefined);
    const management = viewOf(first).endpoints.get('ep.clusterfunk.management') ?? assert.fail('no management');
    using client = await connectManagement(management, {
      credentials,
      timeoutMs: E2E_TIMEOUT_MS,
      connectTimeoutMs: E2E_TIMEOUT_MS,
    });
    const { token } = await client.createToken({ nodeRole: 'voter' });
    const [second, third] = await machine.addTwo(first, { token });
    await Promise.all([first.halt(), second.halt()]);
    await hasVoters(third, 1);
  });

  it('do not run for an explicit data directory, an in-memory node, or a cluster that must not shrink', () => {
    const mayRun = (options: NodeOptions): boolean => mayRunStandIns(resolveNodeConfig(options));
    assert.ok(mayRun({ zeroconf: true }));
    const others: NodeOptions[] = [
      { dataDir: 'data' },
      { inMemory: true },
      { role: 'non-voter' },
      { minVoters: 3 },
      { bootstrapExpect: 3 },
      { autoJoin: false },
    ];
    assert.deepEqual(others.filter(mayRun), []);
  });
});
