/**
 * Uses each client that takes several addresses, at its start and again on SIGUSR2, and prints the outcomes. The
 * arguments are the root of a build and the nodes' hosts.
 */
import { once } from 'node:events';
import type * as clientLibrary from '../../../src/client.ts';
import type * as recipeLibrary from '../../../src/recipes.ts';
import { importEntry, openBuild } from '../../compat/build.ts';
import { until } from '../../support/until.ts';

const [root = '', ...hosts] = process.argv.slice(2);
const { connectKv, openClusterReader } = await importEntry<typeof clientLibrary>(openBuild(root), './client');
const { coordination } = await importEntry<typeof recipeLibrary>(openBuild(root), './recipes');
const [reading, writing] = [connectKv(hosts), connectKv(hosts)];
const reader = openClusterReader(hosts);
const shared = coordination(
  hosts.map((host) => `${host}:2379`),
  { namespace: 'test' },
);

const CLIENTS: Readonly<Record<string, (owners: number) => Promise<unknown>>> = {
  'connectKv reads': () => reading.get('k'),
  'connectKv writes': async () => {
    await Promise.all(['1', '2', '3'].map((value) => writing.put('k', value)));
    if ((await writing.get('k'))?.text !== '3') throw new Error('the writes were reordered');
  },
  coordination: async () => (await shared.lock('lock')).release(),
  // `shardFetch` and `shardCalls` get their map from a reader.
  openClusterReader: (owners) => until('the map', () => reader.shardMap?.owners.length === owners, 30_000),
};

async function useAll(owners: number): Promise<void> {
  const outcomes = Object.entries(CLIENTS).map(async ([name, use]) => [
    name,
    await use(owners).then(() => 'ok', String),
  ]);
  process.stdout.write(`${JSON.stringify(await Promise.all(outcomes))}\n`);
}

const signaled = once(process, 'SIGUSR2');
await useAll(hosts.length);
await signaled;
await useAll(hosts.length - 1);
process.exit();
