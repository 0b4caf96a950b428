/** Rolls an order-and-wallet service between two versions, while a web tier on a non-member keeps calling it. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { skipWithoutPostgres, startPostgres } from '../peers/postgres.ts';
import { until } from '../support/until.ts';
import { HOSTS, Shop } from './shop-cluster.ts';

const DEPLOYS = 10;

describe('rolling deploys of entities', () => {
  for (const store of ['cluster store', 'PostgreSQL'])
    for (const security of ['plain', 'secured']) {
      const skip = store === 'PostgreSQL' && skipWithoutPostgres();
      it(`fail no call, lose no money and fire every alarm (${store}, ${security})`, { skip }, async (t) => {
        const postgres = store === 'PostgreSQL' ? await startPostgres() : undefined;
        t.after(() => postgres?.stop());
        await using shop = new Shop(postgres?.url, security === 'secured');
        await shop.form({ version: 2 });
        await shop.start('web', { node: { role: 'non-member' }, postgres: undefined });
        await shop.ask('web', 'call', 'Wallet', 'shop', 'balance');
        await shop.ask('web', 'startLoad');
        for (let deploy = 1; deploy <= DEPLOYS; deploy++)
          for (const id of HOSTS) {
            await shop.stop(id);
            await shop.start(id, { version: deploy % 2 === 0 ? 2 : 1 });
            await shop.settled();
          }
        const { failures, paid, declined, reminders, balances, idleMsMax } = await shop.ask('web', 'stopLoad');
        t.diagnostic(`${paid} paid, ${reminders.length} alarms, slowest idle call ${idleMsMax.toFixed(0)} ms`);
        assert.deepEqual(failures.slice(0, 10), []);
        assert.ok(paid > 100 && declined > 0 && reminders.length > 10);
        assert.deepEqual(
          [await shop.ask('web', 'call', 'Wallet', 'shop', 'balance'), balances],
          [paid, declined - paid],
        );
        await until('every alarm has fired', () => {
          const lines = new Set(shop.output.split('\n'));
          return reminders.every((key) => lines.has(`reminded ${key}`));
        });
        for (const key of reminders) assert.equal(await shop.ask('web', 'call', 'Order', key, 'reminders'), 1);
      });
    }

  it('serve other entities while a stopping node finishes a slow alarm', async (t) => {
    await using shop = new Shop();
    await shop.form({ node: { raftProfile: 'steady' } });
    const [slow = '', ...others] = await shop.ask('n1', 'keysOn', 'n2');
    await shop.ask('n1', 'call', 'Trouble', slow, 'later', 'slow');
    await until(() => shop.output.includes('causing slow'));
    const [stopped, start] = [shop.stop('n2'), performance.now()];
    await until('the other shards have moved', async () => (await shop.ask('n1', 'keysOn', 'n2')).length <= 1);
    await Promise.all(others.map((key) => shop.ask('n1', 'call', 'Wallet', key, 'add', 1)));
    t.diagnostic(`${others.length} entities answered ${(performance.now() - start).toFixed(0)} ms after SIGTERM`);
    assert.deepEqual(await shop.ask('n1', 'keysOn', 'n2'), [slow]);
    await stopped;
    assert.equal(shop.output.match(/causing slow/g)?.length, 1);
  });
});
