/** Checks with real processes that poisonous calls are contained, and that the store holds many entities. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';
import { HOSTS } from '../support/shop-processes.ts';

const listDead = (shop: Shop): string[] => HOSTS.filter((id) => !shop.process(id).isRunning);
const CALLER = { node: { role: 'non-voter', noShards: true } } as const;

describe('poisonous entities', () => {
  it('kill no node with a rejection that nobody handles, and one node by exiting', async () => {
    await using shop = new Shop();
    await shop.form();
    await shop.start('web', CALLER);
    for (const how of ['forget', 'reject']) {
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

  it('kill only one node with an uncaught exception', async () => {
    await using shop = new Shop();
    await shop.form();
    await shop.start('web', CALLER);
    await assert.rejects(shop.ask('web', 'call', 'Trouble', 'a', 'cause', 'timer'), /code 1, so the call is not/);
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
