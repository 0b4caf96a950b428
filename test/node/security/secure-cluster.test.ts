import assert from 'node:assert/strict';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { readCredential } from '../../../src/io/tls/credential-file.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { openSecurity } from '../../../src/node/security/open-security.ts';
import { secureOnceLeaderKnown } from '../../../src/node/security/secure-cluster.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../../servers/management/fake-auth-store.ts';
import { tempDir } from '../../support/temp-dir.ts';

const base = tempDir('secure');
const configHome = process.env['XDG_CONFIG_HOME'];
after(() => {
  rmSync(base, { recursive: true, force: true });
  if (configHome === undefined) delete process.env['XDG_CONFIG_HOME'];
  else process.env['XDG_CONFIG_HOME'] = configHome;
});
const config = { ...resolveNodeConfig({ interface: '127.0.0.1' }), secure: true };

/** Resolves with the path of the credential that the log reports. */
async function secured(name: string, store: FakeAuthStore, leader: string | undefined): Promise<string> {
  const { signal } = new AbortController();
  const lines = new RecordingLogger();
  const clock = { logger: lines, now: Date.now };
  const dataDir = join(base, name);
  const security = await openSecurity({
    config,
    nodeId: 'n1' as NodeId,
    dataDir,
    clusterId: undefined,
    configuration: undefined,
    peers: [],
    signal,
    ...clock,
  });
  assert.ok(security !== undefined);
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', ...(leader !== undefined && { leader }) }));
  const logged = new Promise<string>((resolve) => {
    lines.log = (_level, event, fields) => event === 'secured' && resolve(String(fields['credential']));
  });
  const end = secureOnceLeaderKnown({ security, handle, store, ...clock });
  if (leader === undefined) {
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(store.auth.revision, 1);
    handle.change(fakeView({ id: 'n1', leader: 'n1' }));
    handle.emit({ kind: 'leaderChanged', leader: 'n1' as NodeId, term: 2 as never });
  }
  const credential = await logged;
  end();
  return credential;
}

describe('a cluster that is secured from creation', () => {
  it('adds the root user and enables authentication once there is a leader, and saves the credential where funkctl looks', async () => {
    process.env['XDG_CONFIG_HOME'] = join(base, 'config');
    const store = new FakeAuthStore();
    const path = await secured('first', store, undefined);
    assert.equal(path, join(base, 'config/funkctl/demo.json'));
    assert.equal(readCredential(path).user, 'root');
    const { isEnabled, users } = store.auth;
    assert.deepEqual([isEnabled, users.map(({ name, roles }) => [name, roles])], [true, [['root', ['root']]]]);
  });

  it('finishes its setup after a crash, and saves the credential in the data directory if there is no home directory', async () => {
    writeFileSync(join(base, 'file'), '');
    process.env['XDG_CONFIG_HOME'] = join(base, 'file');
    const store = new FakeAuthStore();
    store.change({ kind: 'addUser', user: 'root', passwordHash: '' });
    const path = await secured('second', store, 'n1');
    assert.equal(path, join(base, 'second/tls/root.json'));
    assert.ok(store.auth.isEnabled && readdirSync(join(base, 'second/tls')).includes('root.json'));
  });
});
