/** Tests the KV and Lease services against an in-memory store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../src/wire/etcd/message-writer.ts';
import { kvService } from '../../../src/servers/etcd-api/kv-service.ts';
import { leaseService } from '../../../src/servers/etcd-api/lease-service.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import type { Service } from '../../../src/servers/etcd-api/service.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { FAKE_LOGINS } from './fake-logins.ts';
import { replies, reply } from './service-calls.ts';
import { FakeCall } from './fake-call.ts';
import { MemoryStore } from './memory-store.ts';

const KV = '/etcdserverpb.KV';
const LEASE = '/etcdserverpb.Lease';
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';
const key = utf8('a');

function services(): { readonly service: Service; readonly store: MemoryStore } {
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const store = new MemoryStore();
  const context = {
    handle,
    store,
    header: new ReplyHeader(handle.view()),
    writer: new MessageWriter(),
    logins: FAKE_LOGINS,
  };
  return { service: { ...kvService(context), ...leaseService(context) }, store };
}

test('keys are written, read, compared, deleted and compacted', async () => {
  const { service } = services();
  const put = await reply(service, `${KV}/Put`, { key, value: utf8('1') });
  assert.deepEqual([put.header?.revision, put.prevKv], [2, undefined]);
  assert.equal((await reply(service, `${KV}/Put`, { key, value: utf8('2'), prevKv: true })).prevKv?.modRevision, 2);
  const { kvs, count, header } = await reply(service, `${KV}/Range`, { key, revision: 2 });
  assert.deepEqual([kvs[0]?.value, count, header?.revision], [utf8('1'), 1, 3]);
  const txn = await reply(service, `${KV}/Txn`, {
    compare: [{ key, target: 'VERSION', version: 2 }],
    success: [{ requestDeleteRange: { key } }, { requestRange: { key } }],
  });
  assert(txn.succeeded);
  assert.deepEqual(
    txn.responses.map(({ responseDeleteRange, responseRange }) => responseDeleteRange?.deleted ?? responseRange?.count),
    [1, 0],
  );
  assert.equal((await reply(service, `${KV}/Compact`, { revision: 3 })).header?.revision, 4);
  assert.equal((await reply(service, `${KV}/DeleteRange`, { key })).deleted, 0);
});

test("failed requests return etcd's error codes and messages", async () => {
  const { service, store } = services();
  store.put('a');
  store.compact(2);
  assert.equal(await replies(service, `${KV}/Put`, {}), '3 key is not provided');
  assert.equal(await replies(service, `${KV}/Put`, { key, lease: '7' }), '5 requested lease not found');
  assert.equal(
    await replies(service, `${KV}/Range`, { key, revision: 1 }),
    '11 mvcc: required revision has been compacted',
  );
  assert.equal(
    await replies(service, `${KV}/Compact`, { revision: 9 }),
    '11 mvcc: required revision is a future revision',
  );
  assert.equal(await replies(service, `${LEASE}/LeaseGrant`, { TTL: 9e9 + 1 }), '11 too large lease TTL');
  assert.equal(await replies(service, `${LEASE}/LeaseRevoke`, { ID: '7' }), '5 requested lease not found');
});

test('leases are granted, inspected, listed and revoked', async () => {
  const { service } = services();
  const ID = '-9223372036854775808';
  assert.deepEqual([(await reply(service, `${LEASE}/LeaseGrant`, { ID, TTL: 60 })).TTL], [60]);
  assert.equal(await replies(service, `${LEASE}/LeaseGrant`, { ID, TTL: 60 }), '9 lease already exists');
  await reply(service, `${KV}/Put`, { key, lease: ID });
  const told = await reply(service, `${LEASE}/LeaseTimeToLive`, { ID, keys: true });
  assert.deepEqual([told.TTL, told.grantedTTL, told.keys], [60, 60, [key]]);
  assert.equal((await reply(service, `${LEASE}/LeaseTimeToLive`, { ID: '7' })).TTL, -1);
  assert.deepEqual((await reply(service, `${LEASE}/LeaseLeases`, {})).leases, [{ ID }]);
  await reply(service, `${LEASE}/LeaseRevoke`, { ID });
  assert.equal((await reply(service, `${KV}/Range`, { key })).count, 0);
});

test('a keep-alive stream responds in request order, and closes after the last response', async () => {
  const { service, store } = services();
  await reply(service, `${LEASE}/LeaseGrant`, { ID: '5', TTL: 60 });
  const method = service[KEEP_ALIVE];
  assert(method?.kind === 'stream');
  const call = new FakeCall();
  method.open(call);
  store.hasLeader = false;
  for (const ID of ['5', '6', '5']) call.onMessage?.(encodeMessage('etcdserverpb.LeaseKeepAliveRequest', { ID }));
  call.onEnd?.();
  assert(!call.isOver);
  store.hasLeader = true;
  await store.settle();
  store.put('b');
  assert.equal((await call.status).code, 0);
  const answers = call.sent.map((bytes) => decodeMessage('etcdserverpb.LeaseKeepAliveResponse', bytes));
  // An unknown lease is not an error.
  assert.deepEqual(
    answers.map(({ ID, TTL }) => [ID, TTL]),
    [
      ['5', 60],
      ['6', 0],
      ['5', 60],
    ],
  );
});
