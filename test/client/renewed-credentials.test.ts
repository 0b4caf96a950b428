/** Tests clients that use a credential from `funkctl login` while the credential file and the cluster's CA change. */
import assert from 'node:assert/strict';
import { readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { CallRefusedError, connectKv, connectManagement, openClusterReader, readCredential } from '../../src/client.ts';
import { FILE_CHECK_INTERVAL_MS, RenewedCredential } from '../../src/client/renewed-credential.ts';
import { credentialExpiry } from '../../src/client/login.ts';
import { signerOf } from '../../src/io/tls/ca-rotation.ts';
import { writeCredential } from '../../src/io/tls/credential-file.ts';
import type { TlsMaterial } from '../../src/io/tls/tls-identity.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';
import { serve } from '../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../servers/management/fake-auth-store.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

/** Generous timeouts for busy machines. */
const LONG_TIMEOUTS = { timeoutMs: 100_000, connectTimeoutMs: 100_000 };
const ours = new TestAuthority();
const folder = tempDir('renewed-credentials');
const path = join(folder, 'shop.json');
const identity = ours.node('n1');
const store = new FakeAuthStore();
store.change({ kind: 'addUser', user: 'root', passwordHash: '' });
const issuer = { authority: ours.authority, clusterName: 'shop', gossipKeys: [], isRemoved: () => false };
const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { store, identity, issuer });
after(async () => {
  await node.server.close();
});

function keep(material: TlsMaterial): void {
  writeCredential({ ...material, clusterName: 'shop', user: 'root', endpoints: [node.address] }, path);
}

/** Retries a call until the client has picked up the new file. */
async function untilDone(call: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await call();
      return;
    } catch (error) {
      assert.ok(error instanceof CallRefusedError, String(error));
    }
  }
}

it('a reader without credentials fails with a clear error instead of waiting forever for a secured cluster', async () => {
  await using reader = openClusterReader(node.address);
  await assert.rejects(reader.ready(), /secured cluster, but the client has no credentials/);
});

it('a client whose clock is far behind gets an error that says to set the clock', async () => {
  const late = ours.node('n2', 'voter', { now: Date.now() + 3 * 86_400_000 });
  const { server, address } = await serve(new FakeNodeHandle(fakeView({ id: 'n2' })), {
    store,
    identity: late,
    issuer,
  });
  const { material: credentials } = ours.user('root');
  await assert.rejects(
    connectManagement(address, { ...LONG_TIMEOUTS, credentials }),
    /not valid yet according to this machine's clock, .* correct the clock on one of the two machines/,
  );
  await server.close();
});

describe('the credentials of a long-running client', { timeout: 120_000 }, () => {
  it('are renewed while the client is in use', async () => {
    keep(ours.user('root', { lifetimeMs: 3_600_000 }).material);
    using client = await connectManagement(node.address, { ...LONG_TIMEOUTS, credentials: readCredential(path) });
    while (credentialExpiry(readCredential(path)).endsAt < Date.now() + 86_400_000) await client.status();
    await client.status();
  });

  it('cause a warning weeks ahead if no node can renew them', async (t) => {
    const refusing = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { store, identity });
    t.after(() => refusing.server.close());
    const { material } = ours.user('root', { now: Date.now() - 65 * 86_400_000 });
    const credentials = {
      ...material,
      clusterName: 'shop',
      user: 'root',
      endpoints: [],
      path: join(folder, 'old.json'),
    };
    const warning = new Promise((resolve) => t.mock.method(process, 'emitWarning', resolve));
    await using reader = openClusterReader(refusing.address, { credentials });
    await reader.ready();
    assert.match(String(await warning), /credential for root in .* is valid only until .* cannot be renewed/);
  });

  it('are read again after a failed read, even if the file’s size and time stay the same', async () => {
    const [old, next] = [ours.user('root').material, ours.user('root').material];
    keep(old);
    const credential = new RenewedCredential(readCredential(path));
    keep(next);
    const content = readFileSync(path);
    const overwrite = (bytes: Buffer): void => {
      writeFileSync(path, bytes);
      utimesSync(path, 1, 1);
    };
    overwrite(Buffer.alloc(content.length));
    assert.equal(credential.value.certificate, old.certificate);
    overwrite(content);
    await until('the file is read again', () => credential.value.certificate === next.certificate || 'unchanged');
  });

  it('are renewed when the CA is rotated', async () => {
    keep(ours.user('root').material);
    const next = ours.next();
    const { material } = next.node('n1');
    identity.replace({ ...material, authorities: [ours.authority.certificate, next.authority.certificate] });
    issuer.authority = next.authority;
    using client = await connectManagement(node.address, { ...LONG_TIMEOUTS, credentials: readCredential(path) });
    while (signerOf(readCredential(path).certificate, [next.authority.certificate]) === undefined)
      await client.status();
  });

  it('are reloaded from their file, and are reported as no longer valid until it is updated', async () => {
    keep(ours.user('root').material);
    identity.replace(ours.node('n1').material);
    const credentials = readCredential(path);
    using client = await connectManagement(node.address, { ...LONG_TIMEOUTS, credentials });
    await using kv = connectKv(node.address, { credentials });
    await Promise.all([client.status(), kv.put('a', '1')]);
    const next = new TestAuthority(ours.domain);
    identity.replace(next.node('n1').material);
    const isClear = (error: unknown): boolean =>
      error instanceof CallRefusedError &&
      /rotated its certificate authority.* in .*shop\.json .*log in again/.test(error.message);
    // The timeout is much longer than the call needs.
    await assert.rejects(kv.get('a', { timeoutMs: 100_000 }), isClear);
    await assert.rejects(client.status(), isClear);
    await assert.rejects(connectManagement(node.address, { ...LONG_TIMEOUTS, credentials }), isClear);
    // A call that began with the old credential still gets the explanation after the client has read the new one.
    const overtaken = client.status();
    keep(next.user('root').material);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * FILE_CHECK_INTERVAL_MS);
    await assert.rejects(overtaken, isClear);
    await untilDone(() => kv.get('a'));
    await untilDone(() => client.status());
  });
});
