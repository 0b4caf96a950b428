/** Tests the lock tokens of a cluster that is restored from an outdated snapshot of a real etcd. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { coordination } from '../../src/recipes.ts';
import { StoreCluster } from './etcd-stores.ts';
import { skipWithout } from './peer.ts';

async function takeTokens(store: StoreCluster): Promise<number[]> {
  await using shared = coordination(store.endpoints, { namespace: 'shop' });
  const tokens: number[] = [];
  while (tokens.length < 3) {
    await using lock = await shared.lock('invoice', { timeoutMs: 30_000 });
    tokens.push(lock.token);
  }
  return tokens;
}

it('exceeds the tokens that etcd issued after the snapshot', { skip: skipWithout('etcd') }, async () => {
  await using source = await StoreCluster.start('etcd', { members: 1 });
  const snapshot = join(source.directory, 'etcd.db');
  await source.etcdctl('put', 'color', 'green');
  await source.save(snapshot);
  const lost = await takeTokens(source);
  await using moved = await StoreCluster.start('funknode', { members: 1, snapshot, restoreFlags: [] });
  const tokens = await takeTokens(moved);
  assert.ok(Math.min(...tokens) > Math.max(...lost), `${tokens.join()} after ${lost.join()}`);
  assert.equal(await moved.etcdctl('get', 'color'), 'color\ngreen\n');
});
