/** Tests what the removal of a node does to its certificate across restarts, readmissions and shared certificates. */
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, it } from 'node:test';
import { connectManagement } from '../../../src/client.ts';
import type { FunkNode } from '../../../src/index.ts';
import type { Issued } from '../../io/tls/openssl-authority.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { type ClientCertificate, LISTENERS } from './support/listener-probes.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { addressOf, certificateOf, SecuredCluster, servingListeners } from './support/secured-cluster.ts';

const CALL = { timeoutMs: E2E_TIMEOUT_MS };
const ALL = LISTENERS.map(({ name }) => name);
const OPTIONS = { skip: skipWithout('openssl') };

/** A node publishes its entity port only if it owns shards, so this waits for that too. */
function untilServedBy(listeners: readonly string[], node: FunkNode, certificate: ClientCertificate): Promise<void> {
  return until(
    `${node.id} serves the certificate on [${listeners.join()}]`,
    async () => {
      const serving = await servingListeners(node, certificate);
      return serving.join() === listeners.join() || `[${serving.join()}]`;
    },
    E2E_TIMEOUT_MS,
  );
}

function install(from: Issued, to: Issued): void {
  copyFileSync(from.certFile, to.certFile);
  copyFileSync(from.keyFile, to.keyFile);
}

for (const kind of ['the built-in CA', 'an own CA'] as const)
  describe(`with ${kind}`, OPTIONS, () => {
    it('a removed node is told why, stays out after a restart, and returns with "node add"', async () => {
      await using cluster = new SecuredCluster(kind);
      const n1 = await cluster.create();
      const [web, first] = await Promise.all([
        cluster.start('web', n1, { role: 'non-member' }),
        cluster.join('n2', n1),
      ]);
      const admin = await cluster.admin(n1);
      const certificate = certificateOf(first);
      await admin.removeNode('n2');
      await assert.rejects(first.kv.put('k', 'v', { timeoutMs: 1_000 }));
      await untilServedBy([], web, certificate);
      await admin.addNode('n2');
      await until('n2 writes', () => first.kv.put('k', 'v').then(() => true, String));
      await until(() => n1.view().shardMap?.owners.length === 2);

      await admin.removeNode('n2');
      await first.stop();
      if (kind === 'the built-in CA') await assert.rejects(admin.addNode('n2'), /no live gossip member/);
      cluster.logged.length = 0;
      const second = await cluster.restart(first);
      await until(() => cluster.logged.some((text) => text.includes('n2 was removed from the cluster by root')));
      assert.deepEqual(await servingListeners(n1, certificate), []);
      await admin.addNode('n2');
      await second.ready(CALL);
      assert((await servingListeners(n1, certificate)).includes('entities'));
    });

    it('readmitting a node does not readmit an earlier node with the same ID', async () => {
      await using cluster = new SecuredCluster(kind);
      const n1 = await cluster.create();
      const first = await cluster.join('n2', n1);
      const certificate = certificateOf(first);
      await n1.handle.removeNode(first.id);
      await first.stop();
      await until(() => n1.members.every(({ isRemoved }) => isRemoved !== true));
      const second = await cluster.join('n2', n1);
      await n1.handle.removeNode(second.id);
      await n1.handle.addNode(second.id);
      assert((await servingListeners(n1, certificateOf(second))).includes('entities'));
      assert.deepEqual(await servingListeners(n1, certificate), []);
    });

    it('a node that has lost its leader serves a backup to root, but only its status to another user', async () => {
      await using cluster = new SecuredCluster(kind);
      const n1 = await cluster.create();
      const { cert: certificate, key } = await cluster.addUser('ann', n1);
      const n2 = await cluster.join('n2', n1);
      await n1.stop();
      await until(() => n2.leader === undefined);
      const credentials = { authorities: n2.tls?.ca ?? [], certificate: String(certificate), key: String(key) };
      using client = await connectManagement(addressOf(n2, 'clusterfunk.management'), { credentials });
      assert.equal((await client.status()).status.nodeId, 'n2');
      await assert.rejects(Readable.from(client.backup({ stale: true })).toArray(), { reason: 'FUNK_NO_LEADER' });
      let bytes = 0;
      for await (const piece of (await cluster.admin(n2)).backup({ stale: true })) bytes += piece.length;
      assert(bytes > 0);
    });

    it('a voter without a leader remembers a removal, and accepts a readmission that it has missed', async () => {
      await using cluster = new SecuredCluster(kind);
      const voter = { role: 'voter', minVoters: 3, voters: 5, raftProfile: 'steady' } as const;
      const n1 = await cluster.create({ ...voter, leaderPriority: 1 });
      const [n2, n3] = await Promise.all([cluster.join('n2', n1, voter), cluster.join('n3', n1, voter)]);
      await until(() => n1.members.filter(({ raft }) => raft === 'Voter').length === 3);
      const n4 = await cluster.join('n4', n1, voter);
      const admin = await cluster.admin(n1);
      const certificate = certificateOf(n4);
      await admin.removeNode('n4');
      await untilServedBy([], n2, certificate);
      await Promise.all([n1, n2, n3].map((node) => node.stop()));

      const alone = await cluster.restart(n2);
      assert.deepEqual(await servingListeners(alone, certificate), []);
      assert.equal(alone.leader, undefined);
      await alone.stop();

      const [again1, again3] = await Promise.all([cluster.restart(n1), cluster.restart(n3)]);
      await until(() => again1.leader !== undefined && again1.members.some(({ isRemoved }) => isRemoved === true));
      const readmitting = await cluster.admin(again1);
      // An attempt that has timed out may still have taken effect.
      const wasAdded = (error: Error): string | true => error.message.includes('already a voter') || error.message;
      await until('n4 is added', () => readmitting.addNode('n4').then(() => true, wasAdded));
      await until('n4 leads', async () => {
        if (again3.leader !== 'n4') await again1.handle.ask('stepDown', { to: n4.id }).catch(() => undefined);
        return again3.leader === 'n4';
      });
      const outdated = await cluster.restart(n2);
      await outdated.ready(CALL);
      await untilServedBy(ALL, outdated, certificate);
    });
  });

describe('with an own CA', OPTIONS, () => {
  it('nodes that share the removed node’s certificate keep working, and it can be revoked once they have replaced it', async () => {
    await using cluster = new SecuredCluster('an own CA');
    const n1 = await cluster.create();
    const shared = cluster.filesOf(n1);
    const own = cluster.newFiles('n1');
    install(shared, own);
    const n2 = await cluster.join('n2', n1, own);
    const certificate = certificateOf(n2);
    await (await cluster.admin(n1)).removeNode('n2');
    assert(cluster.logged.some((text) => text.startsWith('the removed node n2 shares its certificate with n1,')));
    const key = /node rm (key\.[\w-]+)/u.exec(cluster.logged.join())?.[1] ?? assert.fail('no command was logged');
    await assert.rejects((await cluster.admin(n1)).removeNode('n2'), new RegExp(key, 'u'));
    await assert.rejects((await cluster.admin(n1)).removeNode(key), /n1 still uses this key/u);
    const n3 = await cluster.join('n3', n1, shared);
    await untilServedBy(ALL, n1, certificate);

    // The removed node gets the renewed certificate first.
    const next = cluster.newFiles('n1');
    install(next, own);
    await n2.reload();
    const retired = cluster.newFiles('n1');
    install(shared, retired);
    install(next, shared);
    await Promise.all([n1.reload(), n3.reload()]);
    await until(() => new Set(n1.members.map(({ tags }) => tags.get('fn.cert')?.split('.')[0])).size === 1);
    await (await cluster.admin(n1)).removeNode(key);
    for (const node of [n1, n3]) await untilServedBy([], node, certificate);
    await untilServedBy(ALL, n1, certificateOf(n3));
    await until(() => readFileSync(join(n1.dataDir as string, 'REVOKED'), 'utf8').includes(' own '));
    await cluster.start('n4', n1, retired);
    await until(() => n1.members.some(({ name }) => name === 'n4'));
    assert.deepEqual(await servingListeners(n1, certificate), []);
    await n3.kv.put('k', 'v', CALL);
  });

  it('warns when it revokes the key of a pool, and the advised command lets new workers join', async () => {
    await using cluster = new SecuredCluster('an own CA');
    const n1 = await cluster.create();
    const pool = cluster.newFiles('workers');
    for (const worker of await Promise.all(['w1', 'w2'].map((id) => cluster.join(id, n1, pool)))) {
      await n1.handle.removeNode(worker.id);
      await worker.stop();
    }
    assert.match(cluster.logged.join('\n'), /^revoked the key .* pool of workers.*"funkctl node add w2"$/mu);
    await until(() => n1.members.every(({ isRemoved }) => isRemoved !== true));
    await (await cluster.admin(n1)).addNode('w2');
    await cluster.join('w3', n1, pool);
  });

  it('nodes with the same name keep their access, and the removed one loses it, also after a renewal', async () => {
    await using cluster = new SecuredCluster('an own CA');
    const files1 = cluster.newFiles('peer');
    const files2 = cluster.newFiles('peer');
    const n1 = await cluster.create(files1);
    const n2 = await cluster.join('n2', n1, files2);
    const n3 = await cluster.join('n3', n1, cluster.newFiles('peer'));
    await n1.handle.removeNode(n2.id);
    assert.deepEqual(await servingListeners(n1, certificateOf(n2)), []);
    assert.deepEqual(await servingListeners(n1, certificateOf(n3)), ALL);
    const renewed = cluster.newFiles('peer');
    install(renewed, files2);
    assert.deepEqual((await n2.reload()).changed, ['certificate']);
    await untilServedBy([], n1, certificateOf(n2));
  });

  it('an application cannot change the tags that decide who is a node', async () => {
    await using cluster = new SecuredCluster('an own CA');
    const n1 = await cluster.create();
    for (const tag of ['fn.cn', 'fn.cert', 'fn.plain'])
      await assert.rejects(n1.setTags({ [tag]: undefined }), /is set by the node itself/);
    for (const tag of ['fn.cn', 'fn.cert', 'fn.plain', 'fn.removed', 'fn.authority'])
      await assert.rejects(n1.handle.setTags(new Map([[tag, 'x']])), /is set by the node itself/);
    await assert.rejects(n1.handle.ask('setTrustTags' as 'setTags', { tags: new Map([['fn.cn', 'x']]) }));
  });
});
