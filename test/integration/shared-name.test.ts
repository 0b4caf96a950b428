/** Tests which cluster a node continues if the default data directories for its cluster name belong to several. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import type { NodeOptions } from '../../src/config/node-config.ts';
import { onlySiblingCluster } from '../../src/io/storage/sibling-slots.ts';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import type { LocalNode } from '../../src/node/local-node.ts';
import { forceNewCluster } from '../../src/offline.ts';
import { E2E_TIMEOUT_MS } from '../e2e/support/node-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { directoryOf, hasVoters, kvOf, Machine, viewOf } from './support/machine.ts';

process.env['XDG_CONFIG_HOME'] = tempDir('shared-name');

const ALONE: NodeOptions = { zeroconf: false, bootstrap: true };
const WAIT = { timeoutMs: E2E_TIMEOUT_MS };

/** Runs a cluster of one node in a default directory, and stops it. Each further start raises its term. */
async function runIn(
  machine: Machine,
  slot: number,
  { value, starts = 1, ...options }: NodeOptions & { readonly value?: string; readonly starts?: number } = {},
): Promise<void> {
  for (let start = 0; start < starts; start++) {
    const node = await machine.start({ ...ALONE, dataDir: machine.slot(slot), ...options });
    await hasVoters(node, 1);
    if (value !== undefined) await kvOf(node).put('owner', value, WAIT);
    await node.stop();
  }
}

async function ownerAt(node: LocalNode): Promise<string | undefined> {
  await until('the node serves', () => viewOf(node).state === 'Operational', E2E_TIMEOUT_MS);
  return (await kvOf(node).get('owner', WAIT))?.text;
}

function refusalNaming(...paths: readonly string[]): (error: Error) => boolean {
  return (error) => {
    assert.match(error.message, /2 clusters with the same name.*--data-dir/);
    for (const path of paths) assert.ok(error.message.includes(path), error.message);
    return Reflect.get(error, 'code') === 'FUNK_IDENTITY_MISMATCH';
  };
}

describe('a secured node with a default data directory', () => {
  it('keeps a node without a token from creating a second cluster beside it', async () => {
    await using machine = new Machine();
    const secured = await machine.start({ secure: true });
    await kvOf(secured).put('owner', 'secured', WAIT);
    for (const options of [{}, ALONE, { nodeId: 'other' }])
      await assert.rejects(machine.start(options), /belongs to a secured cluster with this name.*--token/);
    assert.equal(existsSync(machine.slot(2)), false);
    await secured.stop();
    assert.equal(await ownerAt(await machine.start()), 'secured');
  });

  it('gets its keys back if an earlier version has created that cluster', async () => {
    await using machine = new Machine();
    await runIn(machine, 2, { value: 'secured', secure: true });
    await runIn(machine, 1, { starts: 4 });
    const credentials = readCredentials().credentials.length;
    const restart = async (options: NodeOptions): Promise<void> => {
      const node = await machine.start(options);
      assert.equal(await ownerAt(node), 'secured');
      await assert.rejects(machine.start({ secure: true }), /already exists|already belongs/);
      await node.stop();
    };
    await restart({ secure: true });
    await restart({});
    await runIn(machine, 1, { value: 'plain' });
    await restart({ secure: true });
    await assert.rejects(machine.start(), refusalNaming(machine.slot(1), machine.slot(2)));
    assert.equal(readCredentials().credentials.length, credentials);
  });
});

describe('the directories of two unsecured clusters', () => {
  it('are refused if both have keys, until the operator has chosen', async () => {
    await using machine = new Machine();
    await runIn(machine, 1, { value: 'first', nodeId: 'first' });
    await runIn(machine, 2, { value: 'second', starts: 2 });
    await assert.rejects(machine.start(), refusalNaming(machine.slot(1), machine.slot(2)));
    assert.deepEqual(readdirSync(dirname(machine.slot(1))).sort(), ['.slots', '1', '2']);
    assert.equal(await onlySiblingCluster(machine.slot(3)), undefined, 'no stand-in chooses either');
    const named = await machine.start({ nodeId: 'first' });
    assert.equal(await ownerAt(named), 'first');
    await named.stop();
    renameSync(machine.slot(2), join(tempDir('moved'), '2'));
    assert.equal(await ownerAt(await machine.start()), 'first');
  });

  it('are refused if the empty one is older, or if both are empty and put keys in different shards', async () => {
    for (const second of [{ value: 'second' }, { shardHash: 'crc64' }, { shards: 64 }] as const) {
      await using machine = new Machine();
      await runIn(machine, 1);
      await runIn(machine, 2, second);
      await assert.rejects(machine.start(), refusalNaming(machine.slot(1), machine.slot(2)));
    }
  });

  it('start, merge and restart if both are empty, beginning with the higher fencing tokens', async () => {
    await using machine = new Machine();
    // The first has the longer log, but tokens start at the time of creation.
    await runIn(machine, 1, { starts: 3 });
    await runIn(machine, 2);
    for (let round = 0; round < 2; round++) {
      const first = await machine.start();
      if (round === 0) assert.equal(directoryOf(first), machine.slot(2));
      const second = await machine.start();
      const hasMerged = (): boolean => [first, second].every((node) => viewOf(node).shardMap?.owners.length === 2);
      await until('both nodes own shards', hasMerged, E2E_TIMEOUT_MS);
      assert.equal(await ownerAt(second), round === 0 ? undefined : 'merged');
      await kvOf(first).put('owner', 'merged', WAIT);
      await Promise.all([first.halt(), second.halt()]);
    }
  });

  it('are no obstacle if one was force-created from the other', async () => {
    await using machine = new Machine();
    const first = await machine.start();
    const others = await machine.addTwo(first);
    await kvOf(first).put('owner', 'survivor', WAIT);
    await until('the survivor has the key', async () => (await ownerAt(others[1])) === 'survivor');
    const survivor = directoryOf(others[1]);
    await Promise.all([first, ...others].map((node) => node.halt()));
    await forceNewCluster(survivor);
    const recovered = await machine.start();
    assert.deepEqual([directoryOf(recovered), await ownerAt(recovered)], [survivor, 'survivor']);
  });

  it('do not make a returning worker leave its own cluster, whose directory a stand-in has', async () => {
    await using machine = new Machine();
    const host = await machine.start();
    const others = await machine.addTwo(host);
    await kvOf(host).put('owner', 'workers', WAIT);
    await runIn(machine, 4);
    const directories = others.map(directoryOf);
    await Promise.all(others.map((node) => node.halt()));
    const areBorrowed = (): boolean => directories.every((path) => existsSync(join(path, 'BORROWED')));
    await until('stand-ins run', areBorrowed, E2E_TIMEOUT_MS);
    assert.equal(await ownerAt(await machine.start()), 'workers');
  });
});
