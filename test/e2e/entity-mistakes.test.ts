/** Checks with real processes that poisonous calls are contained, and that operators can repair entities. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { skipWithoutPostgres, startPostgres } from '../peers/postgres.ts';
import { until } from '../support/until.ts';
import { Shop } from './shop-cluster.ts';
import { HOSTS } from './shop-processes.ts';

const listDead = (shop: Shop): string[] => HOSTS.filter((id) => !shop.process(id).isRunning);
const CALLER = { node: { role: 'non-voter', noShards: true } } as const;

describe('poisonous entities', () => {
  it('kill no node with an error that nobody handles, and one node by exiting', async () => {
    await using shop = new Shop();
    await shop.form();
    await shop.start('web', CALLER);
    for (const how of ['forget', 'reject', 'timer']) {
      await shop.ask('web', 'call', 'Trouble', how, 'cause', how, 20_000);
      await shop.ask('web', 'call', 'Trouble', how, 'later', how);
      for (const method of ['cause', 'onAlarm'])
        await until(() => new RegExp(`onError: .*${method} of Trouble/${how} .*bad luck`).test(shop.output));
    }
    assert.deepEqual(listDead(shop), []);
    await assert.rejects(
      shop.ask('web', 'call', 'Trouble', 'a', 'cause', 'exit'),
      /exit with code 3, so the call is not/,
    );
    await shop.ask('web', 'call', 'Wallet', 'a', 'add', 1);
    assert.equal(listDead(shop).length, 1);
  });

  it('kill only one node with an error that could belong to other code', async () => {
    await using shop = new Shop();
    await shop.form();
    await shop.start('web', CALLER);
    await assert.rejects(shop.ask('web', 'call', 'Trouble', 'a', 'cause', 'crash'), /code 1, so the call is not/);
    await shop.ask('web', 'call', 'Wallet', 'a', 'add', 1);
    assert.equal(listDead(shop).length, 1);
  });

  it('are backed off and reported if they keep killing their owners', async () => {
    await using shop = new Shop();
    await shop.form();
    await shop.start('web', CALLER);
    const starts: Promise<unknown>[] = [];
    const superviseUntil = (report: RegExp): Promise<void> =>
      until(String(report), () => {
        for (const id of listDead(shop)) starts.push(shop.start(id).catch(String));
        assert.ok(starts.length <= 4, 'too many nodes have died');
        return report.test(shop.output);
      });
    const call = shop.ask('web', 'call', 'Trouble', 'a', 'cause', 'kill').catch(String);
    await superviseUntil(/onError: the call to cause of Trouble\/a.* died during it/);
    assert.match(String(await call), /FUNK_OUTCOME_UNKNOWN/);
    await Promise.all(starts);
    await shop.settled();
    await shop.ask('web', 'call', 'Trouble', 'b', 'later', 'kill');
    await superviseUntil(/onError: the alarm of Trouble\/b.* 2 times in a row/);
    assert.match(await shop.ctl('entities alarms', { at: 'web' }), /Trouble +b .* died or lost the entity/);
  });
});

describe('funkctl entities', () => {
  it('works through a non-member of an unsecured cluster', async () => {
    await using shop = new Shop();
    await shop.start('n1');
    await shop.start('web', { node: { role: 'non-member' } });
    await shop.ask('web', 'call', 'Wallet', 'ann', 'add', 7);
    assert.match(await shop.ctl('entities list Wallet', { at: 'web' }), /^KEY.*\nann +n1 /);
  });

  for (const store of ['cluster store', 'PostgreSQL'])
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
      assert.deepEqual(JSON.parse(await shop.ctl('entities alarms --json')), { entities: [] });
      await assert.rejects(shop.ctl('entities show Trouble a'), /exit code 1: .*no saved state/);
      await assert.rejects(shop.ctl('entities list a/b'), /name of a class/);
      await assert.rejects(shop.ctl('entities list Wallet --service other'), /no running node hosts/);
    });
});

describe("entities in the cluster's store", () => {
  it('use more than 64 MiB without an etcd client', async () => {
    await using shop = new Shop();
    await shop.start('n1', { node: { quotaBackendBytes: 200_000_000 } });
    for (let at = 0; at < 300; at++) await shop.ask('n1', 'call', 'Trouble', `k${at}`, 'save', 250_000);
    assert.equal(((await shop.ask('n1', 'list', 'Trouble')) as unknown[]).length, 300);
  });

  it('respond as soon as the nodes are ready, after all nodes were killed with 20,000 entities', async (t) => {
    await using shop = new Shop();
    await shop.form();
    assert.equal(await shop.ask('n1', 'addToAll', 20_000), 20_000);
    await Promise.all(HOSTS.map((id) => shop.process(id)[Symbol.asyncDispose]()));
    const start = performance.now();
    await Promise.all(HOSTS.map((id) => shop.start(id)));
    t.diagnostic(`ready after ${(performance.now() - start).toFixed(0)} ms`);
    assert.equal(await shop.ask('n2', 'addToAll', 20_000), 40_000);
    t.diagnostic(`all entities had saved again after ${(performance.now() - start).toFixed(0)} ms`);
  });
});
