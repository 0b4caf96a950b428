/** Tests that an observer resumes at a position or a revision, on a fake store, a test cluster and an embedded node. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FunkNode } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { startCluster } from '../../src/testing.ts';
import { FakeWorld } from './fake-world.ts';
import { checkResuming, shown, take, write } from './observed-changes.ts';

describe('observe with from', () => {
  it('resumes after every change, and at every revision', async () => {
    await using world = new FakeWorld();
    await checkResuming(world.start().shared);
  });

  it('does so on an embedded node', async () => {
    const clusterName = `observer-${process.pid}`;
    await using node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, bootstrap: true });
    await node.start();
    await node.ready();
    await using shared = coordination(node, { namespace: 'shop' });
    await checkResuming(shared);
  });

  it('does so in a test cluster', async () => {
    await using cluster = await startCluster({ size: 1 });
    await using shared = coordination(cluster.nodes[0] as FunkNode, { namespace: 'shop' });
    await checkResuming(shared);
  });

  it("resumes in the whole namespace, where it omits the recipes' keys", async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await shared.lock('early');
    const [list] = await take(shared, 1, undefined, '');
    await shared.lock('late');
    await write(shared, { a: '1' });
    assert.deepEqual(shown(await take(shared, 1, list?.position, '')), ['put a=1']);
  });

  it('reports a compaction, again if the consumer stops before the list', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const [list] = await take(shared, 1);
    await write(shared, { 'c/a': '1' });
    world.store.compact();
    for (const from of [list?.position, list?.revision, (await take(shared, 1, list?.position))[0]?.position])
      assert.deepEqual(shown(await take(shared, 2, from)), ['compacted', 'list c/a=1']);
  });

  for (const [how, writes] of [
    ['is in the future', 0],
    ['has been reached again', 2],
    ['has been passed', 5],
  ] as const)
    it(`reports a restore if the revision ${how}`, async () => {
      await using world = new FakeWorld();
      const { shared } = world.start();
      await write(shared, { 'c/a': 'saved' });
      const restore = world.store.backup();
      const [list] = await take(shared, 1);
      for (const text of ['1', '2']) await write(shared, { 'c/a': `lost ${text}`, 'c/b': `lost ${text}` });
      const lost = (await take(shared, 4, list?.position)).slice(2);
      restore();
      for (let count = 1; count <= writes; count++) await write(shared, { 'c/a': 'new', 'c/b': 'new' });
      const expected = ['compacted', writes === 0 ? 'list c/a=saved' : 'list c/a=new c/b=new'];
      for (const { position } of lost) assert.deepEqual(shown(await take(shared, 2, position)), expected);
      if (writes === 0) assert.deepEqual(shown(await take(shared, 2, lost[0]?.revision)), expected);
    });

  it('skips nothing when a restored store reuses the revision of a partly handled transaction', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const restore = world.store.backup();
    await write(shared, { 'c/a': 'lost', 'c/b': 'lost' });
    const [first] = await take(shared, 1, 1);
    restore();
    const changes = shared.observe('c/', { from: first?.position });
    const received = [(await changes.next()).value, (await changes.next()).value];
    await write(shared, { 'c/a': 'new', 'c/b': 'new' });
    received.push((await changes.next()).value);
    assert.deepEqual(shown(received), ['compacted', 'list', 'put c/a=new']);
    assert.equal(received[2]?.revision, first?.revision);
  });

  it('reports a restore that happens after it has resumed', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const restore = world.store.backup();
    await write(shared, { 'c/a': 'lost' });
    const changes = shared.observe('c/', { from: 1 });
    const received = [(await changes.next()).value];
    restore();
    received.push((await changes.next()).value, (await changes.next()).value);
    assert.deepEqual(shown(received), ['put c/a=lost', 'compacted', 'list']);
  });

  it('rejects a value that is neither a position nor a revision', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    for (const from of ['', '17', '17-abc', `${'9'.repeat(16)}-${'0'.repeat(16)}`, 0, -1, 1.5, Number.NaN, 17n])
      assert.throws(() => shared.observe('c/', { from: from as number }), /options\.from must be/, String(from));
  });
});
