/** Tests rolling deploys of entities in PostgreSQL. */
import { describe, it } from 'node:test';
import { skipWithoutPostgres, startPostgres } from '../../peers/postgres.ts';
import { Shop } from './support/shop-cluster.ts';
import { checkDeploys } from './support/shop-deploys.ts';

describe('rolling deploys of entities in PostgreSQL', { skip: skipWithoutPostgres() }, () => {
  for (const security of ['plain', 'secured'])
    it(`fail no call, lose no money and fire every alarm (${security})`, async (t) => {
      const postgres = await startPostgres();
      t.after(() => postgres.stop());
      await using shop = new Shop(postgres.url, security === 'secured');
      await checkDeploys(t, shop);
    });
});
