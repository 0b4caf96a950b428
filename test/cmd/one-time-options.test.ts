/** Tests the command-line options that perform a one-time action, and the errors that they report when they cannot. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { forceOnce } from '../../cmd/funknode/commands/forced-start.ts';
import { requestUpgrade } from '../../cmd/funknode/commands/upgrade.ts';
import { ConfigError, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { openDataDirectory } from '../../src/io/storage/data-directory.ts';
import { runningProcess } from '../../src/offline.ts';
import { tempDir } from '../support/temp-dir.ts';
import { skipOnWindows } from '../tools/platform-needs.ts';

const root = tempDir('once');

async function refusal(work: Promise<unknown>): Promise<string> {
  const error: unknown = await work.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  assert(error instanceof ConfigError, String(error));
  return error.message;
}

describe('--signal-upgrade', () => {
  it("finds the process through the data directory's lock, not the PID in the lock file", async () => {
    const folder = join(root, 'locked');
    assert.equal(await runningProcess(folder), undefined);
    const data = await openDataDirectory(folder);
    assert.equal(await runningProcess(folder), process.pid);
    await data.release();
    assert.equal(await runningProcess(folder), undefined);
  });

  it('fails if no node is running on the data directory', { skip: skipOnWindows('SIGUSR2') }, async () => {
    const folder = join(root, 'unlocked');
    await (await openDataDirectory(folder)).release();
    const config = resolveNodeConfig({ interface: '127.0.0.1', dataDir: folder, bootstrap: true });
    assert.match(await refusal(requestUpgrade(config)), /^signal-upgrade: no running node is using .*unlocked$/);
  });

  it('requires --data-dir if several nodes are running', { skip: skipOnWindows('SIGUSR2') }, async () => {
    const folders = ['1', '2'].map((slot) => join(root, 'state/funknode/shop', slot));
    const open = await Promise.all(folders.map((folder) => openDataDirectory(folder)));
    const config = resolveNodeConfig({ interface: '127.0.0.1', bootstrap: true });
    const said = await refusal(requestUpgrade({ ...config, dataRoot: join(root, 'state') }));
    assert.match(said, /several nodes .* in .*1, .*2: .*--data-dir/);
    await Promise.all(open.map((data) => data.release()));
  });
});

describe('--force-new-cluster', () => {
  const force = (options: NodeOptions): Promise<void> =>
    forceOnce(resolveNodeConfig({ interface: '127.0.0.1', ...options }));

  it("requires a voter's data directory", async () => {
    assert.match(await refusal(force({ bootstrap: true })), /specify --data-dir/);
    assert.match(await refusal(force({ role: 'non-voter', join: 'a' })), /this node is a non-voter/);
  });

  it('is refused the second time with a standalone etcd, which may have been restored again', async () => {
    const dataDir = join(root, 'forced-etcd');
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, 'FORCED'), '');
    const refused = await refusal(force({ dataDir, etcdEndpoints: 'http://127.0.0.1:1' }));
    assert.match(refused, /already been applied: remove it, or delete .*FORCED if etcd has been restored again/);
  });

  it('has no effect the second time, or on an empty directory', async () => {
    const folder = join(root, 'forced');
    mkdirSync(folder);
    await force({ dataDir: folder, bootstrap: true });
    writeFileSync(join(folder, 'FORCED'), '');
    writeFileSync(join(folder, 'CLUSTER'), 'it would be read, and is no record of a cluster');
    await force({ dataDir: folder, bootstrap: true });
  });
});
