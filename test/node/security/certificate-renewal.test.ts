import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { IdentityDirectory } from '../../../src/io/tls/identity-directory.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { CertificateRenewal } from '../../../src/node/security/certificate-renewal.ts';
import { openSecurity } from '../../../src/node/security/open-security.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { tempDir } from '../../support/temp-dir.ts';

const dataDir = tempDir('renewal');
const config = { ...resolveNodeConfig({ interface: '127.0.0.1' }), secure: true };
const clock = { logger: new RecordingLogger(), now: Date.now };

describe('a voter’s certificate', () => {
  it('is renewed with a new key and saved each time that half of its lifetime has passed', async () => {
    const { signal } = new AbortController();
    const start = {
      config,
      nodeId: 'n1' as NodeId,
      dataDir,
      clusterId: undefined,
      configuration: undefined,
      peers: [],
      signal,
      ...clock,
    };
    const security = await openSecurity(start);
    assert.ok(security !== undefined);
    const { identity } = security;
    const first = identity.material;
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    using renewal = new CertificateRenewal({ security, handle, config: () => config, lifetimeMs: 1_000, ...clock });
    const patience = setTimeout(() => assert.fail('it was not renewed'), 60_000);
    const renewedTwice = new Promise<void>((resolve) => {
      let count = 0;
      identity.onChange(() => {
        count += 1;
        if (count === 2) resolve();
      });
    });
    await renewal.renew();
    await renewedTwice;
    clearTimeout(patience);
    const { material } = identity;
    assert.notEqual(material.key, first.key);
    assert.ok(Date.parse(new X509Certificate(material.certificate).validTo) < Date.now() + 2_000);
    assert.deepEqual(new IdentityDirectory(dataDir).read()?.material, material);
  });

  it('is renewed at the start if it lacks a name in --console-name', async (t) => {
    const security = await openSecurity({
      config,
      nodeId: 'n1' as NodeId,
      dataDir: tempDir('renamed'),
      clusterId: undefined,
      configuration: undefined,
      peers: [],
      signal: new AbortController().signal,
      ...clock,
    });
    assert.ok(security !== undefined);
    const named = { ...config, consoleName: ['ops.example.com'] };
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    t.mock.timers.enable({ apis: ['setTimeout'] });
    using _renewal = new CertificateRenewal({ security, handle, config: () => named, ...clock });
    t.mock.timers.tick(30_000);
    await new Promise(setImmediate);
    const certificate = new X509Certificate(security.identity.material.certificate);
    assert.equal(certificate.checkHost('ops.example.com'), 'ops.example.com');
  });
});
