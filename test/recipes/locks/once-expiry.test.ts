/** Tests the records of `once` that expire. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { coordination } from '../../../src/recipes.ts';
import { reading } from '../../../src/recipes/store/store.ts';
import { startCluster } from '../../../src/testing.ts';
import { FakeWorld } from '../fake-world.ts';

const DAY = 86_400_000;

describe('once with expireAfterMs', () => {
  it('runs again only after the expiry, even if its process is gone', async (test) => {
    const cluster = await startCluster({ size: 1 });
    test.after(() => cluster.stop());
    const [node] = cluster.nodes;
    assert.ok(node);
    const first = coordination(node, { namespace: 'shop' });
    await first.once('mail', () => 'first', { expireAfterMs: 7 * DAY });
    await first.once('migration', () => 'first');
    await first.close();
    const shared = coordination(node, { namespace: 'shop' });
    await cluster.advance(7 * DAY - 60_000);
    assert.equal((await shared.once('mail', () => 'second')).result, 'first');
    await cluster.advance(DAY / 2);
    assert.deepEqual((await node.kv.range({ prefix: 'shop/.once/mail/' })).kvs, []);
    assert.equal((await shared.once('mail', () => 'second')).result, 'second');
    assert.equal((await shared.once('migration', () => 'second')).result, 'first');
  });

  it('shares leases, never expires early, and is not shown as a lock', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const records = async () => (await connection.read(reading({ prefix: 'test/.once/' }))).kvs;
    for (let at = 0; at < 100; at++) {
      await shared.once(`mail-${at}`, () => undefined, { expireAfterMs: 100_000 });
      await world.pass(100);
    }
    assert.ok(new Set((await records()).map(({ lease }) => lease)).size <= 4);
    await world.pass(89_900, 1_000);
    assert.equal((await records()).length, 100);
    await world.pass(18_000, 1_000);
    assert.deepEqual(await records(), []);
  });

  it('rejects an invalid duration before it runs the job', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    for (const expireAfterMs of [0, 60, 1.5, Number.NaN, '7d' as never])
      await assert.rejects(
        shared.once('a', () => assert.fail('it ran'), { expireAfterMs }),
        { code: 'FUNK_INVALID_ARGUMENT', message: /options.expireAfterMs/ },
      );
  });
});
