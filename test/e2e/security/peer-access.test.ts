/** Tries every kind of caller on every listener of a secured node, on a new and on an open connection. */
import assert from 'node:assert/strict';
import { request } from 'node:https';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FunkNode } from '../../../src/index.ts';
import { etcdIdOf } from '../../../src/servers/etcd-api/reply-header.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { type ClientCertificate, LISTENERS } from './support/listener-probes.ts';
import { addressOf, CA_KINDS, certificateOf, SecuredCluster, servingListeners } from './support/secured-cluster.ts';

type Access = 'node' | 'user' | 'none';

interface Caller {
  readonly name: string;
  /** The access before and after the change. */
  readonly access: readonly [Access, Access];
  /** Resolves with the caller's certificate, and the change that affects it. */
  prepare(cluster: SecuredCluster, n1: FunkNode): Promise<[ClientCertificate, change?: () => Promise<unknown>]>;
}

const SHORT_LIFE_MS = 8_000;

/** The caller is a node, which `remove` removes. */
function removedNode(
  name: string,
  id: string,
  remove: (cluster: SecuredCluster, n1: FunkNode, node: FunkNode) => Promise<unknown>,
): Caller {
  return {
    name,
    access: ['node', 'none'],
    prepare: async (cluster, n1) => {
      const node = await cluster.join(id, n1, { role: 'voter' });
      return [certificateOf(node), () => remove(cluster, n1, node)];
    },
  };
}

const CALLERS: readonly Caller[] = [
  {
    name: 'an expired certificate',
    access: ['node', 'none'],
    prepare: async (cluster, n1) => {
      const expired = sleep(SHORT_LIFE_MS + 1_000);
      return [cluster.shortLived(n1, SHORT_LIFE_MS), () => expired];
    },
  },
  {
    name: 'a node',
    access: ['node', 'node'],
    prepare: async (cluster, n1) => [certificateOf(await cluster.join('member', n1, { role: 'voter' }))],
  },
  removedNode('a node that was removed through the etcd API', 'by-etcd', async (cluster, n1, { id }) => {
    await n1.handle.addNode(id);
    // On a busy machine, the second voter can become the leader.
    const remove = (): Promise<void> => etcdCall(n1, cluster.root, '/v3/cluster/member/remove', { ID: etcdIdOf(id) });
    await until('the member is removed', () => remove().then(() => true, String));
  }),
  removedNode('a node that was removed through the library and has stopped', 'stopped', async (_cluster, n1, node) => {
    await n1.handle.removeNode(node.id);
    await node.stop();
  }),
  removedNode('a removed node whose ID is in use again', 'reused', async (cluster, n1, node) => {
    const admin = await cluster.admin(n1);
    await admin.removeNode('reused');
    await node.stop();
    await until(() => n1.members.every(({ isRemoved, name }) => name !== 'reused' || isRemoved !== true));
    const successor = await cluster.join('reused', n1);
    assert((await servingListeners(n1, certificateOf(successor))).includes('entities'));
    // Adding the successor must not reinstate its predecessor.
    await assert.rejects(admin.addNode('reused'), /runs as non-voter/);
  }),
  removedNode('a removed node', 'removed', async (cluster, n1, { id }) => (await cluster.admin(n1)).removeNode(id)),
  { name: 'a user', access: ['user', 'user'], prepare: async (cluster, n1) => [await cluster.addUser('ann', n1)] },
  {
    name: 'a deleted user',
    access: ['user', 'none'],
    prepare: async (cluster, n1) => [
      await cluster.addUser('bob', n1),
      async () => (await cluster.admin(n1)).changeUser('bob', { change: 'delete' }),
    ],
  },
  { name: 'no certificate', access: ['none', 'none'], prepare: async () => [{}] },
];

function expectedListeners(access: Access): string[] {
  const admitted = LISTENERS.filter(({ admits }) => access === 'node' || (access === 'user' && admits !== 'nodes'));
  return admitted.map(({ name }) => name);
}

function etcdCall(node: FunkNode, certificate: ClientCertificate, path: string, body: object): Promise<void> {
  return new Promise((resolve, reject) => {
    const options = { ...certificate, method: 'POST', rejectUnauthorized: false, agent: false };
    request(`https://${addressOf(node, 'client')}${path}`, options, (response) => {
      if (response.resume().statusCode === 200) resolve();
      else reject(new Error(`${path}: status ${response.statusCode}`));
    })
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

describe('all listeners agree on who a caller is', { skip: skipWithout('openssl') }, () => {
  for (const kind of CA_KINDS)
    it(`with ${kind}`, async (t) => {
      await using cluster = new SecuredCluster(kind);
      // The only voter stays the leader, so it knows of each change when the change is acknowledged.
      const n1 = await cluster.create({ autoJoin: false, raftProfile: 'steady', leaderPriority: 1 });
      await until(() => n1.endpoints('entities').has('n1'));
      // With `--client-cert-auth`, every certificate is a user with full access until authentication is enabled.
      const enableAuthentication = async (): Promise<void> => {
        await cluster.addUser('root', n1);
        await etcdCall(n1, cluster.root, '/v3/auth/enable', {});
      };
      const checks: (() => Promise<void>)[] = [];
      for (const { name, access, prepare } of CALLERS) {
        if (name === 'a user' && n1.config.clientCertAuth) await enableAuthentication();
        const [certificate, change] = await prepare(cluster, n1);
        const open = LISTENERS.map((listener) => ({ listener, connection: listener.open(n1, certificate) }));
        t.after(() => {
          for (const { connection } of open) connection.close();
        });
        const servingOpen = async (): Promise<string[]> => {
          const served = await Promise.all(open.map(({ connection }) => connection.isServed()));
          return open.filter((_, at) => served[at]).map(({ listener }) => listener.name);
        };
        const before = await servingOpen();
        const check = (): Promise<void> =>
          t.test(name, async () => {
            await change?.();
            const [onOpen, onNew] = await Promise.all([servingOpen(), servingListeners(n1, certificate)]);
            const after = expectedListeners(access[1]);
            assert.deepEqual(
              { before, onOpen, onNew },
              { before: expectedListeners(access[0]), onOpen: after, onNew: after },
            );
          });
        // The other callers are checked while the certificate expires.
        if (name === 'an expired certificate') checks.push(check);
        else await check();
      }
      for (const check of checks) await check();
    });
});
