/** Checks with real processes that operators can inspect and repair entities, within their permissions. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { IS_SOAK } from '../../budget.ts';
import { skipWithoutPostgres, startPostgres } from '../../peers/postgres.ts';
import { itInSoak } from '../../support/soak-only.ts';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';

describe('funkctl entities', () => {
  itInSoak('works through a non-member of an unsecured cluster', async () => {
    await using shop = new Shop();
    await shop.start('n1');
    await shop.start('web', { node: { role: 'non-member' } });
    await shop.ask('web', 'call', 'Wallet', 'ann', 'add', 7);
    assert.match(await shop.ctl('entities list Wallet', { at: 'web' }), /^KEY.*\nann +n1 /);
  });

  for (const store of IS_SOAK ? ['cluster store', 'PostgreSQL'] : ['cluster store'])
    it(`works within a user's permissions (${store})`, {
      skip: store === 'PostgreSQL' && skipWithoutPostgres(),
    }, async (t) => {
      const postgres = store === 'PostgreSQL' ? await startPostgres() : undefined;
      t.after(() => postgres?.stop());
      await using shop = new Shop(postgres?.url, true);
      await shop.start('n1');
      await shop.start('n2', { node: { noShards: true }, postgres: undefined });
      await shop.start('web', { node: { role: 'non-member' }, postgres: undefined });
      for (const key of ['ann', "b'ob"]) await shop.ask('web', 'call', 'Wallet', key, 'add', 7);
      await assert.rejects(shop.ask('web', 'list', 'Wallet'), /FUNK_FORBIDDEN/);
      await shop.ask('web', 'call', 'Trouble', 'a', 'later', 'throw');
      await until('the alarm is listed', async () => /Trouble +a .* bad luck/.test(await shop.ctl('entities alarms')));

      await shop.ctl('role add wallets');
      await shop.ctl('role grant wallets read funknode/entities/state/Wallet/ --prefix');
      const ann = { user: 'ann', at: 'n2' };
      await shop.ctl(`login --token ${await shop.ctl('token create ann --permission operate --role wallets')}`, {
        user: 'ann',
      });
      assert.match(await shop.ctl('entities list Wallet', ann), /^KEY.*\nann +n1 +1 +none\nb'ob /);
      assert.match(await shop.ctl("entities show Wallet b'ob", ann), /State: +7$/);
      assert.match(await shop.ctl('entities list Wallet', { user: 'ann', at: 'web' }), /^KEY.*\nann +n1 /);
      await assert.rejects(shop.ctl('entities list Trouble', { user: 'ann', at: 'web' }), /user ann may not read/);
      for (const command of ['list Trouble', 'show Trouble a', 'alarms', 'delete Wallet ann'])
        await assert.rejects(shop.ctl(`entities ${command}`, ann), /permission|not allowed|may not/);

      assert.equal(await shop.ctl('entities delete Trouble a', { at: 'n2' }), 'Trouble/a deleted');
      assert.deepEqual(JSON.parse(await shop.ctl('entities alarms --json')), { entities: [], more: false });
      for (const [limit, more] of [
        [1, true],
        [2, false],
        [5_000, false],
      ])
        assert.equal(JSON.parse(await shop.ctl(`entities list Wallet --limit ${limit} --json`)).more, more);
      await assert.rejects(shop.ctl('entities show Trouble a'), /exit code 1: .*no saved state/);
      await assert.rejects(shop.ctl('entities list a/b'), /name of a class/);
      await assert.rejects(shop.ctl('entities list Wallet --service other'), /no running node hosts/);
    });
});
