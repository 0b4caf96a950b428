/** Tests rolling deploys of entities in the cluster's store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';
import { checkDeploys } from './support/shop-deploys.ts';

describe('rolling deploys of entities', () => {
  for (const security of ['plain', 'secured'])
    it(`fail no call, lose no money and fire every alarm (${security})`, async (t) => {
      await using shop = new Shop(undefined, security === 'secured');
      await checkDeploys(t, shop);
    });

  it('serve other entities while a stopping node finishes a slow alarm', async (t) => {
    await using shop = new Shop();
    await shop.form({ node: { raftProfile: 'steady' } });
    const [slow = '', ...others] = await shop.ask('n1', 'keysOn', 'n2');
    await shop.ask('n1', 'call', 'Trouble', slow, 'later', 'slow');
    await until(() => shop.output.includes('causing slow'));
    const stopped = shop.stop('n2');
    const start = performance.now();
    await until('the other shards have moved', async () => (await shop.ask('n1', 'keysOn', 'n2')).length <= 1);
    await Promise.all(others.map((key) => shop.ask('n1', 'call', 'Wallet', key, 'add', 1)));
    t.diagnostic(`${others.length} entities answered ${(performance.now() - start).toFixed(0)} ms after SIGTERM`);
    assert.deepEqual(await shop.ask('n1', 'keysOn', 'n2'), [slow]);
    await stopped;
    assert.equal(shop.output.match(/causing slow/g)?.length, 1);
  });
});
