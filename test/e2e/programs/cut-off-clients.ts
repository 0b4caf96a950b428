/**
 * Uses each client at its start and again on SIGUSR2, and prints the outcomes. The
 * arguments are the root of a build and the nodes' hosts.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type * as clientLibrary from '../../../src/client.ts';
import type * as recipeLibrary from '../../../src/recipes.ts';
import { importEntry, openBuild } from '../../compat/build.ts';
import { until } from '../../support/until.ts';

const [root = '', ...hosts] = process.argv.slice(2);
const { connectKv, connectManagement, openClusterReader } = await importEntry<typeof clientLibrary>(
  openBuild(root),
  './client',
);
const { coordination } = await importEntry<typeof recipeLibrary>(openBuild(root), './recipes');
const [reading, writing] = [connectKv(hosts), connectKv(hosts)];
const reader = openClusterReader(hosts);
const management = await connectManagement(hosts[0] ?? '');

/** Each recipe has its own connection, so that none benefits from another's move. */
function recipe(
  use: (shared: recipeLibrary.Coordination, name: string) => Promise<unknown>,
): (owners: number) => Promise<unknown> {
  const shared = coordination(
    hosts.map((host) => `${host}:2379`),
    { namespace: 'test' },
  );
  return (owners) => use(shared, `with-${owners}`);
}

let mirror: recipeLibrary.Mirror | undefined;

const CLIENTS: Readonly<Record<string, (owners: number) => Promise<unknown>>> = {
  'connectKv reads': () => reading.get('k'),
  'connectKv writes': async () => {
    await Promise.all(['1', '2', '3'].map((value) => writing.put('k', value)));
    if ((await writing.get('k'))?.text !== '3') throw new Error('the writes were reordered');
  },
  lock: recipe(async (shared) => (await shared.lock('lock')).release()),
  lead: recipe(async (shared) => (await shared.lead('election')).release()),
  counter: recipe((shared) => shared.counter('counter').add(1)),
  queue: recipe((shared, name) => shared.queue('queue').put(name)),
  transaction: recipe((shared, name) => shared.transaction((tx) => tx.put('written', name))),
  ephemeral: recipe((shared, name) => shared.ephemeral(`present/${name}`, '')),
  once: recipe((shared, name) => shared.once(name, () => undefined)),
  // This recipe makes no call after the cut, so its watch has to move.
  sync: recipe(async (shared, name) => {
    mirror ??= await shared.sync('present/');
    await until('the key', () => mirror?.get(`present/${name}`) !== undefined, 15_000);
  }),
  // This client has a single address, so its node must refuse the call instead of letting it time out.
  connectManagement: async (owners) => {
    const call = management.releaseRestartPermit();
    await (owners === hosts.length ? call : assert.rejects(call, { code: 'FUNK_CALL_REFUSED', message: /leader/ }));
  },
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
