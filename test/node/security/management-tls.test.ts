import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connectManagement, portKindAt } from '../../../src/client.ts';
import { TAG_EP_MANAGEMENT, TAG_EP_RAFT } from '../../../src/model/tags.ts';
import { FunkNode } from '../../../src/node/library/funk-node.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';

test('with --tls, a certificate and a key, management speaks TLS, and the other ports do not', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'funk-tls-'));
  const ours = new TestAuthority();
  const { certificate, key } = ours.node('n1').material;
  const [certFile, keyFile] = [join(folder, 'tls.crt'), join(folder, 'tls.key')];
  writeFileSync(certFile, certificate + ours.authority.certificate);
  writeFileSync(keyFile, key);
  const options = { interface: '127.0.0.1', inMemory: true, bootstrap: true, thread: 'caller' } as const;
  const ports = { raftEndpoint: ':0', managementEndpoint: ':0', serfEndpoint: ':0', clientEndpoint: ':0' };
  try {
    await using node = new FunkNode({ ...options, ...ports, nodeId: 'n1', tls: true, certFile, keyFile });
    await node.start();
    await node.ready({ timeoutMs: 60_000 });
    const { endpoints } = node.view();
    const at = endpoints.get(TAG_EP_MANAGEMENT);
    assert(at !== undefined);
    await assert.rejects(connectManagement(at, { connectTimeoutMs: 2_000 }));
    const credentials = { authorities: [ours.authority.certificate], domain: undefined };
    using client = await connectManagement(at, { credentials, timeoutMs: 60_000 });
    assert.equal((await client.status()).status.nodeId, 'n1');
    const raft = endpoints.get(TAG_EP_RAFT);
    assert.equal(raft && (await portKindAt(raft)), 'raft');
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
