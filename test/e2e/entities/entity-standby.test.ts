/** Tests entities in a PostgreSQL server whose synchronous standby goes down. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { skipWithout } from '../../peers/peer.ts';
import { skipWithoutPostgres, startPgBouncer, startPostgres } from '../../peers/postgres.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';

const WAITING = `FROM pg_stat_activity WHERE wait_event = 'SyncRep'`;
const WAIT_MS = 60_000;

async function startPair(t: TestContext) {
  const primary = await startPostgres();
  t.after(primary.stop);
  const standby = await startPostgres(primary);
  t.after(standby.stop);
  const client = new (createRequire(import.meta.url)('pg').Client)(primary.url).on('error', () => undefined);
  await client.connect();
  const count = async (text: string): Promise<number> => (await client.query(text)).rowCount;
  await count(`ALTER SYSTEM SET synchronous_standby_names = 'standby'`);
  // This hides the warning about a canceled wait from a client that does not ask for it.
  await count('ALTER SYSTEM SET client_min_messages = error');
  await count('SELECT pg_reload_conf()');
  const isSynchronous = async () => (await count(`SELECT FROM pg_stat_replication WHERE sync_state = 'sync'`)) === 1;
  await until('the standby is synchronous', isSynchronous, WAIT_MS);
  return { primary, standby, count };
}

describe('entities without their synchronous standby', { skip: skipWithoutPostgres() }, () => {
  for (const path of ['a connection string', 'a pg.Pool with a short timeout', 'PgBouncer'])
    it(`stay within their pool, say why, and recover (${path})`, {
      skip: path === 'PgBouncer' && skipWithout('pgbouncer'),
    }, async (t) => {
      const { primary, standby, count } = await startPair(t);
      const { url, stop } = path === 'PgBouncer' ? await startPgBouncer(primary) : primary;
      t.after(stop);
      await using shop = new Shop(url);
      const httpEndpoint = `127.0.0.1:${await freePort()}`;
      await shop.start('n1', {
        node: { httpEndpoint },
        ...(path.includes('Pool') && { pool: { query_timeout: 1_000 } }),
      });
      const readiness = (): Promise<Response> => fetch(`http://${httpEndpoint}/readyz`);
      const add = (key: string, amount: number) => shop.ask('n1', 'call', 'Wallet', key, 'add', amount, 120_000);
      await add('first', 1);
      await standby.stop();
      const calls: Promise<unknown>[] = [];
      let most = 0;
      let ended = 0;
      // The outage must outlast the client's timeout of 10 s twice.
      for (let at = 0; at < 110; at++, await sleep(200)) {
        calls.push(
          add(`k${at}`, 1)
            .catch(String)
            .finally(() => ended++),
        );
        most = Math.max(most, await count(`SELECT ${WAITING}`));
      }
      t.diagnostic(`${most} connections were waiting`);
      assert.ok(most > 0 && most <= 10, `${most} connections were waiting`);
      assert.equal(ended, 0);
      await until('the node is not ready', async () => (await readiness()).status === 503, WAIT_MS);
      assert.match(await (await readiness()).text(), /"advice":"[^"]*synchronous standby/);
      assert.match(shop.output, /onError: checking the store: .*synchronous standby/);
      const check = async () => /n1 cannot use their database/.test(await shop.ctl('check').catch(String));
      await until('check names the database', check, WAIT_MS);
      await standby.start();
      assert.deepEqual(new Set(await Promise.all(calls)), new Set([1]));
      await until('the node is ready', async () => (await readiness()).status === 200, WAIT_MS);
      assert.deepEqual([await add('k0', 0), await count(`SELECT ${WAITING}`)], [1, 0]);
    });

  it('acknowledge and reveal no save whose wait for the standby was canceled', async (t) => {
    const { primary, standby, count } = await startPair(t);
    await using shop = new Shop(primary.url);
    await shop.start('n1');
    await shop.ask('n1', 'call', 'Wallet', 'a', 'add', 1);
    await standby.stop();
    const outcomes: unknown[] = [];
    const call = (method: string) => shop.ask('n1', 'call', 'Wallet', 'a', method, 1).then((one) => outcomes.push(one));
    const calls = Promise.all([call('add'), call('balance')]);
    for (let cancels = 0; cancels < 3; cancels++) {
      const cancel = async () => outcomes.length > 0 || (await count(`SELECT pg_cancel_backend(pid) ${WAITING}`)) > 0;
      await until('a wait has been canceled', cancel, WAIT_MS);
      await sleep(200);
    }
    assert.deepEqual(outcomes, []);
    await standby.start();
    await calls;
    assert.deepEqual(outcomes, [2, 2]);
  });

  it("survive the loss of an idle connection in the application's pool", async (t) => {
    const postgres = await startPostgres();
    t.after(postgres.stop);
    await using shop = new Shop(postgres.url);
    await shop.start('n1', { pool: {} });
    await shop.ask('n1', 'call', 'Wallet', 'a', 'add', 1);
    await postgres.stop();
    await postgres.start();
    assert.equal(await shop.ask('n1', 'call', 'Wallet', 'a', 'add', 1), 2);
  });
});
