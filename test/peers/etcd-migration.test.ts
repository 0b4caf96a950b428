/** Follows docs/guides/migrating.md: moves the data of a real etcd into funknode by snapshot, and back again. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { budget } from '../budget.ts';
import { freshClusterName, Scratch } from '../e2e/support/node-process.ts';
import { funkctl, funknode } from '../e2e/support/program-runs.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import type { Json } from './etcd-json.ts';
import { StoreCluster } from './etcd-stores.ts';
import { skipWithout } from './peer.ts';

const TRANSACTIONS = budget({ full: 24, long: 1_000 });
const ALL = { key: 'AA==', range_end: 'AA==' };
const ROOT = 'root:root-secret';
const LEASES = ['4021608128172777322', '-5', '7'];

function base64(text: string): string {
  return Buffer.from(text, 'latin1').toString('base64');
}

async function post(url: string, path: string, body: Json, token?: string): Promise<Response> {
  const headers = token === undefined ? {} : { authorization: token };
  return await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers });
}

async function logIn(url: string, user: string | undefined): Promise<string | undefined> {
  if (user === undefined) return undefined;
  const [name, password] = user.split(':');
  const { token } = (await (await post(url, 'auth/authenticate', { name, password })).json()) as { token?: string };
  return token ?? assert.fail(`${name} cannot log in`);
}

/** Returns a function that calls the gateway. Its result has the store's revision in place of the header. */
async function connect(
  store: StoreCluster,
  member = 0,
  user = store.user,
): Promise<(path: string, body: Json) => Promise<Json>> {
  const url = store.urls[member] ?? '';
  const token = await logIn(url, user);
  return async (path, body) => {
    const { header, message, ...rest } = (await (await post(url, path, body, token)).json()) as Json;
    return message === undefined ? { revision: (header as Json)['revision'], ...rest } : { error: message };
  };
}

/** Writes keys that need several levels of pages, with overwrites, deletions, leases and a compaction in between. */
async function fill(store: StoreCluster): Promise<{ readonly compacted: number; readonly revision: number }> {
  const call = await connect(store);
  for (const ID of LEASES) await call('lease/grant', { ID, TTL: 3_600 });
  await call('kv/put', { key: base64('\0\xff binary'), value: base64('\0\x80\xff') });
  await call('kv/put', { key: base64('empty') });
  await call('kv/put', { key: base64('large'), value: base64('x'.repeat(3_000_000)) });
  await call('kv/put', { key: base64('k'.repeat(40_000)), value: base64('long key') });
  let compacted = 0;
  for (let n = 0; n < TRANSACTIONS; n++) {
    const success = Array.from({ length: 100 }, (_, i) => ({
      request_put: {
        key: base64(`shop/${(n * 67 + i) % (TRANSACTIONS * 50)}`),
        value: base64(`${n} `.repeat(i * 2)),
        lease: LEASES[(n + i) % 20] ?? '0',
      },
    }));
    const { revision } = await call('kv/txn', { success });
    if (n === TRANSACTIONS / 2) compacted = Number(revision);
    if (n % 7 === 0) await call('kv/deleterange', { key: base64(`shop/${n}`), range_end: base64(`shop/${n}5`) });
  }
  await call('kv/compaction', { revision: compacted, physical: true });
  const { revision } = await call('lease/revoke', { ID: LEASES[2] });
  for (const command of [
    `user add ${ROOT}`,
    'user grant-role root root',
    'role add shop',
    'role grant-permission shop readwrite --prefix=true shop/',
    'role grant-permission shop read large',
    'user add ann:ann-secret',
    'user grant-role ann shop',
    'user add robot --no-password',
    'auth enable',
  ])
    await store.etcdctl(...command.split(' '));
  store.user = ROOT;
  return { compacted, revision: Number(revision) };
}

/** Returns everything that a client can see at the given revisions. Revision 0 is the current one. */
async function observe(store: StoreCluster, revisions: readonly number[], member = 0): Promise<unknown[]> {
  const call = await connect(store, member);
  const seen: unknown[] = [];
  for (const revision of revisions) seen.push(await call('kv/range', { ...ALL, revision }));
  for (const ID of LEASES) {
    const { grantedTTL, keys = [] } = await call('lease/timetolive', { ID, keys: true });
    seen.push(grantedTTL, (keys as string[]).sort());
  }
  for (const command of ['user get ann', 'user get root', 'role get shop', 'role list'])
    seen.push(await store.etcdctl(...command.split(' ')));
  const asAnn = await connect(store, member, 'ann:ann-secret');
  for (const key of ['shop/11', 'large', 'empty'])
    seen.push(await asAnn('kv/range', { key: base64(key), keys_only: true }));
  seen.push(await call('auth/authenticate', { name: 'ann', password: 'wrong' }));
  return seen;
}

async function readHistory(store: StoreCluster, from: number, to: number): Promise<Json[]> {
  const url = store.urls[0] ?? '';
  const request = { create_request: { ...ALL, start_revision: from, prev_kv: true } };
  const { body } = await post(url, 'watch', request, await logIn(url, store.user));
  const events: { kv: { mod_revision: string } }[] = [];
  let rest = '';
  for await (const chunk of body ?? assert.fail('no body')) {
    const lines = (rest + Buffer.from(chunk).toString()).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) for (const event of JSON.parse(line).result.events ?? []) events.push(event);
    if (Number(events.at(-1)?.kv.mod_revision) === to) break;
  }
  return events;
}

it('moves keys, history, leases, users and roles from etcd and back', { skip: skipWithout('etcd') }, async () => {
  const folder = tempDir('migration');
  const snapshot = join(folder, 'etcd.db');
  const backup = join(folder, 'funknode.backup');
  const back = join(folder, 'back.db');
  const flags = ['--max-request-bytes', '4000000'];
  await using source = await StoreCluster.start('etcd', { members: 1, flags });
  const { compacted, revision } = await fill(source);
  await source.save(snapshot);
  const verified = await funknode('backup', 'verify', snapshot);
  assert.match(
    verified.stdout,
    new RegExp(`revision +${revision}, history from ${compacted}\nleases +2\nusers +3, auth\\w+ enabled`),
  );

  await using moved = await StoreCluster.start('funknode', { members: 3, snapshot, user: ROOT });
  const revisions = [0, compacted - 1, compacted, compacted + 3, revision - 1, revision + 1];
  const expected = await observe(source, revisions);
  assert.match(JSON.stringify(expected), /has been compacted.*future revision.*permission denied.*invalid user ID/);
  // The last member received the state from the first.
  assert.deepEqual(await observe(moved, revisions, 2), expected);
  const history = await readHistory(source, compacted + 1, revision);
  assert.ok(history.length > TRANSACTIONS * 40);
  assert.deepEqual(await readHistory(moved, compacted + 1, revision), history);

  for (const store of [source, moved]) {
    await store.etcdctl('put', 'shop/11', 'after the move');
    await store.etcdctl('lease', 'revoke', BigInt(LEASES[0] ?? 0).toString(16));
  }
  assert.deepEqual(await observe(moved, [0, revision]), await observe(source, [0, revision]));

  await moved.etcdctl('user', 'add', 'newcomer:secret');
  // The snapshot is local to the first member, so a linearizable read makes it catch up first.
  await (await connect(moved))('kv/range', { key: base64('empty') });
  await moved.save(backup);
  const converted = await funknode('backup', 'to-etcd', backup, back);
  assert.equal(converted.code, 0, converted.stderr);
  assert.match(converted.stderr, /set them again: newcomer\n$/);
  await using returned = await StoreCluster.start('etcd', { members: 1, snapshot: back, user: ROOT, flags });
  assert.deepEqual(await observe(returned, [0]), await observe(source, [0]));
  await (await connect(returned))('auth/user/changepw', { name: 'newcomer', password: 'again' });
  assert.ok(await logIn(returned.urls[0] ?? '', 'newcomer:again'));
  // etcd must also be able to modify the tree that funknode wrote.
  for (const store of [source, returned]) {
    await store.etcdctl('put', 'shop/11', 'after the return');
    await store.etcdctl('del', '--prefix', 'shop/2');
    await store.etcdctl('compact', '--physical', String(revision + 4));
    await store.etcdctl('defrag');
  }
  await returned.stop(0, 'SIGTERM');
  await returned.restart(0);
  assert.deepEqual(await observe(returned, [0]), await observe(source, [0]));
});

it('expires a moved lease that is not renewed', { skip: skipWithout('etcd') }, async () => {
  await using source = await StoreCluster.start('etcd', { members: 1 });
  const call = await connect(source);
  await call('kv/put', { key: base64('kept') });
  await call('lease/grant', { ID: '9', TTL: 5 });
  const renewals = setInterval(() => void call('lease/keepalive', { ID: '9' }).catch(() => undefined), 500);
  const snapshot = join(source.directory, 'etcd.db');
  try {
    await call('kv/put', { key: base64('leased'), lease: '9' });
    await source.save(snapshot);
  } finally {
    clearInterval(renewals);
  }
  await using moved = await StoreCluster.start('funknode', { members: 1, snapshot });
  const listKeys = (...flags: string[]): Promise<string> =>
    moved.etcdctl('get', '', '--prefix', '--keys-only', ...flags);
  await until('the lease expires', async () => (await listKeys()) === 'kept\n\n');
  assert.equal(await listKeys('--rev=3'), 'kept\n\nleased\n\n');
});

it("keeps a secured cluster's keys from anonymous callers of etcd", { skip: skipWithout('etcd') }, async (t) => {
  await using scratch = new Scratch();
  const secret = randomBytes(32).toString('base64');
  process.env['FUNKNODE_SECRET'] = secret;
  t.after(() => delete process.env['FUNKNODE_SECRET']);
  const node = scratch.start({
    id: 'n1',
    cluster: freshClusterName(),
    args: ['--bootstrap'],
    env: { FUNKNODE_SECRET: secret },
  });
  await node.waitForState('Operational');
  const backup = join(scratch.directory, 'final.backup');
  const back = join(scratch.directory, 'back.db');
  assert.equal((await funkctl(node, 'kv', 'put', 'color', 'blue')).code, 0);
  assert.equal((await funkctl(node, 'backup', backup)).code, 0);
  const { stdout, stderr } = await funknode('backup', 'to-etcd', backup, back);
  assert.match(stdout, /authentication enabled/);
  const password = readFileSync(`${back}.root-password`, 'utf8').trim();
  assert.ok(stderr.includes(`${back}.root-password`) && !(stdout + stderr).includes(password));
  await using etcd = await StoreCluster.start('etcd', { members: 1, snapshot: back, user: `root:${password}` });
  assert.equal(await etcd.etcdctl('get', 'color'), 'color\nblue\n');
  await etcd.etcdctl('user', 'add', 'ann:secret');
  assert.match(await (await post(etcd.urls[0] ?? '', 'kv/range', ALL)).text(), /user name is empty/);
});
