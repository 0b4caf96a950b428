/** Restarts a node without a leader, after its first attempt to save an access rule has failed. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { connectManagement } from '../../../src/client.ts';
import { FunkNode, type Logger, type NodeOptions } from '../../../src/index.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../support/node-process.ts';
import { addressOf, certificateOf, SecuredCluster, servingListeners } from './support/secured-cluster.ts';

/** Makes writes of a file in the node's data directory fail, until the returned function is called. */
function blockWrites(node: FunkNode, file: string): () => void {
  const temporary = join(node.config.dataDir as string, `${file}.tmp`);
  mkdirSync(temporary);
  return () => rmdirSync(temporary);
}

it('rejects a removed node', async () => {
  await using cluster = new SecuredCluster('the built-in CA');
  const n1 = await cluster.create();
  const [n2, n3] = await Promise.all([cluster.join('n2', n1), cluster.join('n3', n1)]);
  const certificate = certificateOf(n3);
  const valid = certificateOf(n1);
  const unblock = blockWrites(n2, 'REVOKED');
  await n1.handle.removeNode(n3.id);
  await until('n2 rejects n3', async () => (await servingListeners(n2, certificate)).length === 0);
  await until(() => cluster.logged.some((text) => /^failed to write .*REVOKED/u.test(text)));
  unblock();
  await n2.stop();
  await n1.stop();
  const alone = await cluster.restart(n2);
  assert.deepEqual(await servingListeners(alone, certificate), []);
  assert.deepEqual(await servingListeners(alone, valid), ['Raft']);
});

it('reports and retries a failed save of the cluster that a node belongs to', async () => {
  await using cluster = new SecuredCluster('the built-in CA');
  const n1 = await cluster.create();
  const unblock = blockWrites(n1, 'FOLLOWED');
  await cluster.join('n2', n1, { role: 'voter' });
  await until(() => cluster.logged.some((text) => /^failed to write .*FOLLOWED/u.test(text)));
  unblock();
  await until(() => existsSync(join(n1.config.dataDir as string, 'FOLLOWED')));
});

it('requires a login in an unsecured cluster with authentication', async (t) => {
  const events = new Set<string>();
  const logger: Logger = { log: (_level, event) => void events.add(event), child: () => logger };
  const common = { clusterName: freshClusterName(), interface: '127.0.0.1', thread: 'caller', minVoters: 3 } as const;
  const start = async (options: NodeOptions): Promise<FunkNode> => {
    const node = new FunkNode({ ...common, ...options }, { logger });
    t.after(() => node.stop());
    await node.start();
    return node;
  };
  const dataDir = tempDir('n2');
  const n1 = await start({ dataDir: tempDir('n1'), bootstrap: true });
  const n2 = await start({ dataDir, join: addressOf(n1, 'serf') });
  const n3 = await start({ dataDir: tempDir('n3'), join: addressOf(n1, 'serf') });
  await until(() => n2.members.filter(({ raft }) => raft === 'Voter').length === 3);

  const unblock = blockWrites(n2, 'ENFORCED');
  const requests = {
    'user/add': { name: 'root', password: 'correct horse' },
    'user/grant': { user: 'root', role: 'root' },
    enable: {},
  };
  for (const [path, body] of Object.entries(requests)) {
    const request = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(E2E_TIMEOUT_MS) };
    const response = await fetch(`http://${addressOf(n1, 'client')}/v3/auth/${path}`, request);
    assert.equal(response.status, 200, await response.text());
  }
  await until(() => events.has('enforcedNotKept'));
  unblock();
  await Promise.all([n1, n2, n3].map((node) => node.stop()));

  const alone = await start({ dataDir });
  using anonymous = await connectManagement(addressOf(alone, 'clusterfunk.management'), { timeoutMs: E2E_TIMEOUT_MS });
  await assert.rejects(anonymous.sendEvent('deploy'), /requires a certificate/u);
  assert.equal(alone.leader, undefined);
});
