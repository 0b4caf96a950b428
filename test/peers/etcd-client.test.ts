/** Runs the etcd client of the recipes against a real etcd that requires a password. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fromUtf8, utf8 } from '../../src/base/bytes.ts';
import type { StoreOperation } from '../../src/model/kv/kv.ts';
import { EtcdStore } from '../../src/recipes/store/etcd-store.ts';
import { deleting, putting, reading, type StoreWatchOutcome } from '../../src/recipes/store/store.ts';
import { Scratch } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { EtcdMembers } from './etcd-members.ts';
import { peerOrSkip } from './peer.ts';
import { QueuedStore } from '../../src/recipes/store/queued-store.ts';
import { SYSTEM_TIMERS } from '../../src/io/system-timers.ts';

const ROOT_USER: readonly string[] = ['--user', 'root:secret'];
/** A JavaScript number cannot hold this ID. etcd's own lease IDs are as large. */
const LEASE = '7587891234567890123';

it('the etcd client reads, writes, watches and renews leases, and logs in again after a restart', async (t) => {
  for (const program of ['etcd', 'etcdctl']) if (peerOrSkip(t, program) === undefined) return;
  await using scratch = new Scratch();
  await using etcd = await EtcdMembers.start(scratch.directory, 1);
  await etcd.ask('user', 'add', 'root:secret');
  await etcd.ask('user', 'grant-role', 'root', 'root');
  await etcd.ask('user', 'add', 'app:hidden');
  await etcd.ask('role', 'add', 'apps');
  await etcd.ask('role', 'grant-permission', 'apps', 'readwrite', '--prefix=true', 'app/');
  await etcd.ask('user', 'grant-role', 'app', 'apps');
  await etcd.ask('auth', 'enable');

  const connect = (password: string): QueuedStore => {
    const opened = new QueuedStore(
      new EtcdStore(() => ({ endpoints: etcd.urls, user: 'app', password })),
      SYSTEM_TIMERS,
    );
    t.after(() => opened.close());
    return opened;
  };
  await assert.rejects(connect('wrong').read(reading('app/a')), { code: 'FUNK_STORE_REFUSED' });
  const store = connect('hidden');
  await assert.rejects(store.read(reading('other')), { code: 'FUNK_STORE_REFUSED', message: /permission denied/ });
  const write = (...success: StoreOperation[]): Promise<{ readonly revision: number }> =>
    store.txn({ kind: 'txn', compares: [], success, failure: [] });
  const watch = (startRevision: number): StoreWatchOutcome[] => {
    const outcomes: StoreWatchOutcome[] = [];
    const { key, rangeEnd } = reading({ prefix: 'app/' });
    store.watch({ key, rangeEnd, startRevision, prevKv: false }, (outcome) => outcomes.push(outcome));
    return outcomes;
  };
  const reaches = (outcomes: StoreWatchOutcome[], kind: StoreWatchOutcome['kind']): Promise<unknown> =>
    until(`the watch reports ${kind}`, () => outcomes.at(-1)?.kind === kind || JSON.stringify(outcomes), 30_000);

  assert.equal(await store.grant(LEASE, 600), 600);
  assert.equal(await store.grant(LEASE, 600), 600, 'a repeated grant renews the lease');
  const created = await write(putting('app/a', utf8('1')), putting('app/b', utf8('2'), LEASE));
  assert.deepEqual((await store.keysOf(LEASE)).map(fromUtf8), ['app/b']);
  const outcomes = watch(created.revision);
  await reaches(outcomes, 'events');

  // etcd treats an empty `range_end` that is present in the message as the end of all keys.
  await write(deleting('app/a'));
  const { kvs } = await store.read(reading({ prefix: 'app/' }));
  assert.deepEqual(
    kvs.map(({ key, lease }) => [fromUtf8(key), lease]),
    [['app/b', LEASE]],
  );

  // A restart invalidates all tokens.
  await etcd.stop(0);
  await etcd.restart(0, ROOT_USER);
  await reaches(outcomes, 'reconnected');
  assert.equal(await store.renew(LEASE, 10_000), 600);
  const { revision } = await write(putting('app/c', utf8('3')));
  await etcd.ask(...ROOT_USER, 'compaction', String(revision));
  await reaches(watch(created.revision), 'compacted');
  await store.revoke(LEASE);
  assert.equal(await store.renew(LEASE, 10_000), 0);
});
