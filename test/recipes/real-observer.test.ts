/** Tests that an observer resumes on a real etcd and a remote funknode, also after a compaction and a restore. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { coordination } from '../../src/recipes.ts';
import { StoreCluster } from '../peers/etcd-stores.ts';
import { skipWithout } from '../peers/peer.ts';
import { checkResuming, shown, take, write } from './observed-changes.ts';

for (const kind of ['etcd', 'funknode'] as const)
  describe(`observe with from on ${kind}`, { skip: skipWithout('etcd') || skipWithout('etcdctl') }, () => {
    it('resumes after every change, after a restart of the store, and reports a compaction', async () => {
      await using store = await StoreCluster.start(kind, { members: 1 });
      await using shared = coordination(store.endpoints, { namespace: 'shop' });
      await checkResuming(shared);

      // The order of a transaction's changes must survive the restart, because a position counts them.
      await write(shared, { 'c/z': '7', 'c/b': null, 'c/a': null });
      const [list] = await take(shared, 1);
      const revision = list?.revision ?? 0;
      const [first, ...rest] = await take(shared, 3, revision);
      await store.stop(0, 'SIGTERM');
      await store.restart(0);
      assert.deepEqual(await take(shared, 2, first?.position), rest);

      await store.etcdctl('compact', '--physical', String(revision));
      for (const from of [first?.position, revision, 1])
        assert.deepEqual(shown(await take(shared, 2, from)), ['compacted', 'list c/z=7'], String(from));
      await write(shared, { 'c/z': '8' });
      assert.deepEqual(shown(await take(shared, 1, rest.at(-1)?.position)), ['put c/z=8']);
    });

    it('reports a restore, before and after the store has reached the saved revision again', async () => {
      await using original = await StoreCluster.start(kind, { members: 1 });
      await using before = coordination(original.endpoints, { namespace: 'shop' });
      const snapshot = join(original.directory, 'snapshot');
      await write(before, { 'c/a': 'saved' });
      await original.save(snapshot);
      for (let count = 0; count < 5; count++) await write(before, { 'c/a': 'lost' });
      const [saved] = await take(before, 1);

      await using restored = await StoreCluster.start(kind, { members: 1, snapshot, restoreFlags: ['--replace'] });
      await using after = coordination(restored.endpoints, { namespace: 'shop' });
      for (const from of [saved?.position, saved?.revision])
        assert.deepEqual(shown(await take(after, 2, from)), ['compacted', 'list c/a=saved']);
      for (let count = 0; count < 10; count++) await write(after, { 'c/a': 'new' });
      assert.deepEqual(shown(await take(after, 2, saved?.position)), ['compacted', 'list c/a=new']);
    });
  });
