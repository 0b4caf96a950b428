/**
 * Uses every client of a build on the key `app/color` for at most ten minutes, and prints each result after the name
 * of the client. Arguments: the build's directory, the hosts, and optionally a credential file.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Client from '../../../src/client.ts';
import type * as Recipes from '../../../src/recipes.ts';
import { importEntry, openBuild } from '../../compat/build.ts';

const [folder = '', list = '', credential] = process.argv.slice(2);
const build = openBuild(folder);
const { connectKv, openClusterReader, readCredential } = await importEntry<typeof Client>(build, './client');
const { coordination } = await importEntry<typeof Recipes>(build, './recipes');
const hosts = list.split(',');
const options = credential ? { credentials: readCredential(credential) } : {};
const kv = connectKv(hosts, options);
const staleKv = connectKv(hosts, options);
const shared = coordination({ endpoints: hosts.map((host) => `${host}:2379`), ...options }, { namespace: 'app' });
const own = `seen/${process.pid}`;
setTimeout(() => process.exit(1), 600_000);

async function repeat(client: string, use: () => Promise<string | undefined>): Promise<void> {
  for (;;) {
    console.log(`${client}: ${await use().catch((error: unknown) => `failed with ${String(error)}`)}`);
    await sleep(500);
  }
}

void repeat('read', async () => (await kv.get('app/color'))?.text);
void repeat('stale read', async () => (await staleKv.get('app/color', { consistency: 'stale' }))?.text);
void repeat('write', async () => {
  const [color] = (
    await kv.txn(
      [],
      [
        { kind: 'range', key: 'app/color' },
        { kind: 'put', key: own, value: '' },
      ],
    )
  ).results;
  return color?.kind === 'range' ? color.kvs[0]?.text : undefined;
});
void repeat('lock', async () => {
  await using _hold = await shared.lock(own, { timeoutMs: 5_000 });
  return await shared.transaction(async (tx) => (await tx.get('color'))?.text);
});
void repeat('watch', async () => {
  for await (const change of shared.observe('color')) {
    if (change.kind === 'list') console.log(`watch: ${change.entries[0]?.text}`);
    if (change.kind === 'put') console.log(`watch: ${change.entry.text}`);
  }
  return 'ended';
});
for (const [client, name] of Object.entries({ reader: {}, 'named reader': { clusterName: 'clusterfunk' } })) {
  const reader = openClusterReader(hosts, { ...options, ...name });
  void repeat(client, async () => `${reader.leader} leads, ${reader.ownerOf(0)} owns`);
}
