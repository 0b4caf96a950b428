/** Entities in a database that is misconfigured, unreachable, locked, read-only, or older than the cluster. */
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { skipWithout } from '../../peers/peer.ts';
import { type Postgres, skipWithoutPostgres, startPgBouncer, startPostgres } from '../../peers/postgres.ts';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';

async function start(t: TestContext): Promise<Postgres & { sql(text: string): Promise<unknown[]> }> {
  const postgres = await startPostgres();
  const client = new (createRequire(import.meta.url)('pg').Client)(postgres.url).on('error', () => undefined);
  await client.connect();
  t.after(postgres.stop);
  return { ...postgres, sql: async (text) => (await client.query(text)).rows };
}

describe('entities in PostgreSQL', { skip: skipWithoutPostgres() || skipWithout('pgbouncer') }, () => {
  it('refuse a node with another store before it takes shards', async (t) => {
    const { url, sql } = await start(t);
    await using shop = new Shop(url);
    await shop.start('n1');
    await sql('CREATE DATABASE postgres2');
    await assert.rejects(shop.start('n2', { postgres: undefined }), /ENTITIES_REFUSED.*in PostgreSQL, but this node/);
    await assert.rejects(shop.start('n3', { postgres: `${url}2` }), /ENTITIES_REFUSED.*uses another database/);
    assert.doesNotMatch(await shop.ctl('events --kind map'), /n[23]/);
    await assert.rejects(shop.ask('n2', 'call', 'Wallet', 'a', 'add', 1), /ENTITIES_REFUSED/);
    await until('check names the nodes', async () => /failing on n2/.test(await shop.ctl('check').catch(String)));
  });

  it('refuse a cluster with another name, until the database is assigned to it', async (t) => {
    const { url, sql } = await start(t);
    await using production = new Shop(url);
    await using staging = new Shop(url);
    await production.start('n1');
    await production.ask('n1', 'call', 'Wallet', 'a', 'add', 1);
    const refusal = await staging.start('n1', { node: { clusterName: 'staging' } }).then(() => 'admitted', String);
    assert.match(refusal, /ENTITIES_REFUSED.*belong to the cluster/);
    assert.equal(await production.ask('n1', 'call', 'Wallet', 'a', 'add', 1), 2);
    await production.stop('n1');
    await sql(/UPDATE .* entity = '\w+'/.exec(refusal)?.[0] ?? assert.fail(refusal));
    await until(
      'it is admitted',
      async () => (await staging.ask('n1', 'call', 'Wallet', 'a', 'add', 1).catch(String)) === 3,
    );
  });

  it('keep the state and the results out of the text of queries', async (t) => {
    const { url, sql } = await start(t);
    await using shop = new Shop(url);
    await shop.start('n1');
    await sql(`CREATE TABLE queries (query text);
      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO queries VALUES (current_query()); RETURN NULL; END';
      CREATE TRIGGER note AFTER UPDATE ON funknode_entities EXECUTE FUNCTION note()`);
    assert.equal(await shop.ask('n1', 'call', 'Wallet', 'a', 'add', 7_654_321), 7_654_321);
    assert.match(JSON.stringify(await sql('SELECT state FROM funknode_entities')), /7654321/);
    const queries = JSON.stringify(await sql('TABLE queries'));
    assert.match(queries, /UPDATE funknode_entities/);
    assert.doesNotMatch(queries, /7654321/);
  });

  it('leave a node that alone cannot reach the database, and stay if none can', async (t) => {
    const postgres = await start(t);
    const bouncer = await startPgBouncer(postgres);
    t.after(bouncer.stop);
    await using shop = new Shop(postgres.url);
    for (const id of ['n1', 'n2']) await shop.start(id);
    await shop.start('n3', { postgres: bouncer.url });
    await shop.settled();
    const [key = ''] = await shop.ask('n1', 'keysOn', 'n3');
    await bouncer.stop();
    assert.equal(await shop.ask('n3', 'call', 'Wallet', key, 'add', 1, 30_000), 1);
    assert.notEqual((await shop.ask('n3', 'status')).state, 'Operational');
    await bouncer.start();
    await shop.settled();
    await postgres.stop();
    await until(() => (shop.output.match(/checking the store/g)?.length ?? 0) >= 4);
    assert.equal((await shop.ask('n1', 'status')).owners, 'n1,n2,n3');
  });

  for (const path of ['directly', 'through PgBouncer'])
    it(`stay within their pool while the table is locked, ${path}`, async (t) => {
      const postgres = await start(t);
      const { url, stop } = path === 'directly' ? postgres : await startPgBouncer(postgres);
      t.after(stop);
      await using shop = new Shop(url);
      await shop.start('n1');
      await shop.ask('n1', 'call', 'Wallet', 'first', 'add', 1);
      await postgres.sql('BEGIN; LOCK funknode_entities IN SHARE MODE');
      const calls: Promise<unknown>[] = [];
      let most = 0;
      // The lock must outlast the client's timeout of 10 s.
      for (let at = 0; at < 70; at++, await sleep(200)) {
        calls.push(shop.ask('n1', 'call', 'Wallet', `k${at}`, 'add', 1).catch(String));
        most = Math.max(most, (await postgres.sql('SELECT pid FROM pg_locks WHERE NOT granted')).length);
      }
      await postgres.sql('COMMIT');
      assert.ok(most > 0 && most <= 10, `${most} connections were blocked`);
      assert.deepEqual(new Set(await Promise.all(calls)), new Set([1]));
      assert.doesNotMatch(shop.output, /checking the store/);
    });

  it('run a method once while the database is read-only', async (t) => {
    const { url, sql } = await start(t);
    await using shop = new Shop(url);
    await shop.start('n1');
    await shop.ask('n1', 'call', 'Wallet', 'first', 'add', 1);
    await sql('ALTER SYSTEM SET default_transaction_read_only = on');
    await sql('SELECT pg_reload_conf()');
    await until('it is read-only', async () => /"on"/.test(JSON.stringify(await sql('SHOW transaction_read_only'))));
    await assert.rejects(shop.ask('n1', 'call', 'Trouble', 'a', 'save', 1, 5_000), /read-only/);
    assert.equal(shop.output.match(/saving a/g)?.length, 1);
  });

  for (const event of ['restored from a copy', 'recreated'])
    it(`keep their state, and get higher fencing tokens, when the cluster is ${event}`, async (t) => {
      await using shop = new Shop((await start(t)).url);
      const data = join(shop.directory, 'n1');
      const copy = join(shop.directory, 'copy');
      const keys = event === 'recreated' ? ['saved', 'unsaved'] : ['saved'];
      const tokens = (): Promise<unknown[]> =>
        Promise.all(keys.map((key) => shop.ask('n1', 'call', 'Wallet', key, 'token', 0, 20_000)));
      let before: unknown[] = [];
      for (let run = 0; run < 3; run++) {
        await shop.start('n1');
        await shop.ask('n1', 'call', 'Wallet', 'saved', 'add', 1);
        before = await tokens();
        await shop.stop('n1');
        if (run === 0) cpSync(data, copy, { recursive: true });
      }
      rmSync(data, { recursive: true });
      if (event !== 'recreated') cpSync(copy, data, { recursive: true });
      await shop.start('n1');
      for (const [at, token] of (await tokens()).entries()) assert.ok(Number(token) > Number(before[at]));
      assert.equal(await shop.ask('n1', 'call', 'Wallet', 'saved', 'add', 1), 4);
    });
});
