/** Checks that a misspelled field of `credentials` does not silently turn the check of the server's name off. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ClusterCredentials } from '../../../src/client.ts';
import { importEntry, openBuild } from '../../compat/build.ts';
import { skipWithout } from '../../peers/peer.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { EveryKind } from './support/every-kind.ts';

const build = openBuild(process.env['FUNKNODE_PACKAGE'] ?? ROOT);
const client = await importEntry<typeof import('../../../src/client.ts')>(build, './client');
const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(build, './recipes');

it('clients check `servername`, and reject other spellings', { skip: skipWithout('openssl') }, async () => {
  await using cluster = new EveryKind('an own CA');
  const { management, clientPort } = await cluster.add('n1');
  const clients: Readonly<Record<string, (credentials: ClusterCredentials) => Promise<unknown>>> = {
    management: async (credentials) => {
      using connection = await client.connectManagement(management, { credentials });
      await connection.status();
    },
    kv: async (credentials) => {
      await using kv = client.connectKv(management, { credentials });
      await kv.put('k', 'v');
    },
    reader: async (credentials) => {
      await using reader = client.openClusterReader(management, { credentials });
      await reader.ready({ signal: AbortSignal.timeout(8_000) });
    },
    recipes: async (credentials) => {
      await using shared = coordination(`127.0.0.1:${clientPort}`, { namespace: 'shop', credentials });
      await shared.counter('orders').add(1);
    },
    ownShards: async (credentials) => (await client.ownShards(management, {}, { credentials })).close(),
  };
  const checks = Object.entries(clients).map(async ([name, use]) => {
    // A node's own TLS options have the second name.
    for (const servername of ['localhost', 'funknode']) await use({ ...cluster.root, servername });
    await assert.rejects(use({ ...cluster.root, server_name: 'shop.example' } as ClusterCredentials), {
      message: 'options.credentials.server_name is unknown; did you mean serverName?',
    });
    // A reader keeps retrying, and reports the cause in a warning.
    const failure = name === 'reader' ? /TimeoutError/ : /DNS:localhost, not for shop\.example/;
    await assert.rejects(use({ ...cluster.root, servername: 'shop.example' }), failure, name);
    await assert.rejects(use({ ...cluster.root, servername: '' }), /servername is empty/, name);
  });
  await Promise.all(checks);
});
