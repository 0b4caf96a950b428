/** Tests that a node's access control finishes its background writes when the node stops. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { createUserAccess, type LocalStoreAccess } from '../../src/node/local-store-access.ts';
import type { UserAccess } from '../../src/servers/access/user-access.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { RecordingLogger } from '../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../servers/management/fake-auth-store.ts';
import { tempDir } from '../support/temp-dir.ts';

const store = new FakeAuthStore() as unknown as LocalStoreAccess;

/** Closes the access control immediately after `use`, and returns the directory with its files. */
async function closeAfter(use: (access: UserAccess) => void): Promise<string> {
  const dataDir = tempDir('access');
  const config = resolveNodeConfig({ interface: '127.0.0.1', auditFile: join(dataDir, 'audit.json') });
  const closers: (() => Promise<void>)[] = [];
  const access = createUserAccess(store, config, dataDir, {
    identity: undefined,
    logger: new RecordingLogger(),
    handle: new FakeNodeHandle(fakeView({ id: 'n1' })),
    history: undefined,
    onConfirmed: () => undefined,
    closers,
  });
  use(access);
  for (const close of closers) await close();
  return dataDir;
}

it('writes the last audit record', async () => {
  const caller = { address: '127.0.0.1:5', identity: undefined, token: undefined };
  const dataDir = await closeAfter((access) => access.record(caller, 'funk.v1.Node/Drain', undefined));
  assert.match(readFileSync(join(dataDir, 'audit.json'), 'utf8'), /funk\.v1\.Node\/Drain/);
});

it('saves that authentication is enabled', async () => {
  const dataDir = await closeAfter((access) => access.onRead({ ...store.auth, revision: 99, isEnabled: true }));
  assert(existsSync(join(dataDir, 'ENFORCED')));
});
