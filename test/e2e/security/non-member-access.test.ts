/** Tests that a caller gains no permissions by calling through a non-member, with each kind of CA. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ClusterCredentials, connectManagement, type ManagementClient } from '../../../src/client.ts';
import type { FunkNode } from '../../../src/index.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import type { ClientCertificate } from './support/listener-probes.ts';
import { addressOf, CA_KINDS, certificateOf, SecuredCluster } from './support/secured-cluster.ts';

const TIMEOUT_MS = 30_000;
const CALLS: Readonly<Record<string, (client: ManagementClient) => Promise<unknown>>> = {
  'a read': (client) => client.shardMap(),
  'a watch': async (client) => {
    for await (const { kind } of client.watch()) {
      if (kind === 'shardMap') return;
      if (kind === 'synced') throw new Error('no permission for the shard map');
    }
  },
  'a change of the cluster': (client) => client.configureShards({ moveCap: 77 }),
  'a change of another node': (client) => client.undrain({ node: 'n1' }),
};

/** Returns the names of the calls that succeed. */
async function allowedCalls(node: FunkNode, credentials: ClusterCredentials): Promise<string[]> {
  using client = await connectManagement(addressOf(node, 'clusterfunk.management'), { credentials });
  const allowed: string[] = [];
  for (const [name, call] of Object.entries(CALLS))
    await call(client).then(
      () => allowed.push(name),
      (error: Error) => assert.match(error.message, /certificate|permission|removed|not a voter/),
    );
  return allowed;
}

describe('a non-member lends no permissions to its callers', { skip: skipWithout('openssl') }, () => {
  for (const kind of CA_KINDS)
    it(`with ${kind}`, async () => {
      await using cluster = new SecuredCluster(kind);
      const n1 = await cluster.create({ autoJoin: false, raftProfile: 'steady' });
      const web = await cluster.join('web', n1, { role: 'non-member' });
      const service = await cluster.join('service', n1, { role: 'non-member', serviceName: 'shop' });
      const removed = await cluster.join('removed', n1, { role: 'voter' });
      const admin = await cluster.admin(n1);
      const { authorities, domain } = admin.credentials as ClusterCredentials;
      const presenting = ({ cert, key }: ClientCertificate): ClusterCredentials => ({
        authorities,
        ...(domain !== undefined && { domain }),
        ...(cert !== undefined && { certificate: cert as string, key: key as string }),
      });
      const callers = { 'anonymous caller': presenting({}), 'removed node': presenting(certificateOf(removed)) };
      for (const node of [web, service])
        await until(
          `${node.id} forwards root's reads`,
          async () => (await allowedCalls(node, presenting(cluster.root))).join().startsWith('a read,a watch'),
          TIMEOUT_MS,
        );
      await admin.removeNode('removed');
      await removed.stop();

      for (const [name, credentials] of Object.entries(callers))
        for (const node of [n1, web, service])
          await until(
            `${node.id} rejects the ${name}`,
            async () => (await allowedCalls(node, credentials)).join() || true,
            TIMEOUT_MS,
          );
    });
});
