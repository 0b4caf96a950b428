/** Connects every kind of client to a node whose certificate, from the operator's CA, is only for localhost. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  type ClusterCredentials,
  connectKv,
  connectManagement,
  openClusterReader,
  ownShards,
} from '../../../src/client.ts';
import { coordination } from '../../../src/recipes.ts';
import { issue } from '../../io/tls/openssl-authority.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { EveryKind, type KindOfNode } from './support/every-kind.ts';

it("clients verify the server's name if they are given one", { skip: skipWithout('openssl') }, async () => {
  await using cluster = new EveryKind('an own CA');
  const node = await cluster.add('n1');
  const mismatch = /certificate is for IP Address:127\.0\.0\.1, DNS:localhost, not for shop\.example/;
  const clients: Readonly<Record<string, (credentials: ClusterCredentials) => Promise<unknown>>> = {
    management: async (credentials) => {
      using client = await connectManagement(node.management, { credentials });
      await client.status();
    },
    kv: async (credentials) => {
      await using kv = connectKv(node.management, { credentials });
      await kv.put('k', 'v');
    },
    reader: async (credentials) => {
      await using reader = openClusterReader(node.management, { credentials });
      await reader.ready({ signal: AbortSignal.timeout(8_000) });
    },
    recipes: async (credentials) => {
      const source = { endpoints: [`127.0.0.1:${node.clientPort}`], credentials };
      await using shared = coordination(source, { namespace: 'shop' });
      await shared.counter('orders').add(1);
    },
  };
  const checks = Object.entries(clients).map(async ([name, use]) => {
    await use(cluster.root);
    for (const serverName of ['localhost', ['shop.example', '127.0.0.1']]) await use({ ...cluster.root, serverName });
    // A reader keeps retrying, and reports the cause in a warning.
    const failure = name === 'reader' ? /TimeoutError/ : mismatch;
    await assert.rejects(use({ ...cluster.root, serverName: 'shop.example' }), failure, name);
    for (const serverName of ['', [], '.example', 'localhost:7948'])
      await assert.rejects(use({ ...cluster.root, serverName }), /serverName (?:is empty|must be a DNS name)/, name);
  });
  await Promise.all(checks);
  const credentials = { ...cluster.root, serverName: 'shop.example' };
  await assert.rejects(ownShards(node.management, {}, { credentials }), mismatch);
  const refused = await cluster.tryFunkctl('n1', '--server-name', 'shop.example', 'kv', 'put', 'k', 'other');
  assert.match(refused.err, mismatch);
  assert.match(await cluster.funkctl('n1', '--server-name', 'shop.example,localhost', 'kv', 'get', 'k'), /^v$/m);
});

for (const secondName of ['DNS:localhost', 'IP:127.0.0.1'])
  it(`without a server name, clients verify the host that they dial (${secondName})`, {
    skip: skipWithout('openssl'),
  }, async () => {
    await using cluster = new EveryKind('an own CA');
    const start = async (id: string, extra: readonly string[]): Promise<KindOfNode> => {
      const node = await cluster.prepare(id);
      const extensions = [
        'extendedKeyUsage=serverAuth,clientAuth',
        `subjectAltName=${id === 'n1' ? 'DNS:localhost' : secondName}`,
      ];
      issue(cluster.directory, id, { by: cluster.ca, extensions });
      await cluster.start(node, extra);
      await node.ready();
      return node;
    };
    // The nodes reach each other, although their certificates lack their addresses.
    const first = await start('n1', ['--bootstrap']);
    const second = await start('n2', []);
    const credentials = cluster.root;
    const mismatch = /certificate is for DNS:localhost, not for 127\.0\.0\.1/;
    const count = async (host: string): Promise<void> => {
      await using shared = coordination(`${host}:${first.clientPort}`, { namespace: 'shop', credentials });
      await shared.counter('orders').add(1);
    };
    await using kv = connectKv(first.management, { credentials });
    await Promise.all([
      assert.rejects(connectManagement(first.management, { credentials }), mismatch),
      assert.rejects(ownShards(first.management, {}, { credentials }), mismatch),
      assert.rejects(kv.put('k', 'v'), mismatch),
      assert.rejects(count('127.0.0.1'), mismatch),
      count('localhost'),
    ]);
    assert.match((await cluster.tryFunkctl('n1', '--user', 'ann:hunter2', 'status')).err, mismatch);

    // The addresses that a client learns may have a certificate for themselves, or for the name that it was given.
    const named = `localhost:${first.ports.management}`;
    const { out } = await cluster.tryFunkctl('n1', '--endpoint', named, 'drain', 'n2');
    assert.match(out, /Node n2 is drained/);
    await using reader = openClusterReader(named, { credentials });
    await reader.ready();
    await first.stop();
    await until('the reader has moved', () => reader.watched === second.management);
  });
