/** Runs the order-and-wallet service with callers that give up, in processes whose clocks differ by 50 s. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../../budget.ts';
import { skipWithoutPostgres, startPostgres } from '../../peers/postgres.ts';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';

const ORDERS = budget({ full: 400, long: 4_000 });

describe('orders that are aborted or time out', () => {
  for (const [store, security] of [
    ["the cluster's store", 'secured'],
    ['PostgreSQL', 'plain'],
  ])
    it(`lose no money in ${store} (${security})`, {
      skip: store === 'PostgreSQL' && skipWithoutPostgres(),
    }, async (t) => {
      const postgres = store === 'PostgreSQL' ? await startPostgres() : undefined;
      t.after(() => postgres?.stop());
      await using shop = new Shop(postgres?.url, security === 'secured');
      await shop.start('n1');
      await Promise.all([shop.start('n2', { skewMs: 50_000 }), shop.start('n3', { skewMs: 25_000 })]);
      await shop.settled();
      await shop.start('web', { node: { role: 'non-member' }, postgres: undefined });
      const restart = async (): Promise<void> => {
        await until('orders are being paid', async () => (await shop.ask('n1', 'totals'))[1] > 20);
        await shop.stop('n3');
        await shop.start('n3', { skewMs: 50_000 });
      };
      const orders = Promise.all(['web', 'n2'].map((id) => shop.ask(id, 'orderImpatiently', ORDERS)));
      const [outcomes] = await Promise.all([orders, restart()]);
      t.diagnostic(JSON.stringify(outcomes));
      for (const { paid = 0, aborted = 0, timedOut = 0, declined, ...failures } of outcomes) {
        assert.deepEqual(failures, {});
        assert.ok(paid > 0 && aborted > 0 && timedOut > 0);
      }
      const addsUp = async (): Promise<true | string> => {
        const [spent, received] = await shop.ask('n1', 'totals');
        return spent === received || `${spent} were spent, and ${received} received`;
      };
      await until('the money adds up', addsUp, 30_000);
      // On a busy machine, an owner can lose its lease, and then neither side may know what became of a call.
      assert.doesNotMatch(shop.output, /onError: the call(?!.*(?:unless its caller retries|its owner was lost))/);
    });
});
