/** Tests the Maintenance service: status, alarms, checksums, snapshots and leadership transfer. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { ByteWriter, EMPTY_BYTES, concatBytes, utf8 } from '../../../src/base/bytes.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { Backup } from '../../../src/model/cluster/backup.ts';
import type { ClusterId, LogIndex, NodeId, Term } from '../../../src/model/ids.ts';
import type { StoreOperation } from '../../../src/model/kv/kv.ts';
import { EMPTY_CONFIGURATION } from '../../../src/model/cluster/log.ts';
import { maintenanceService } from '../../../src/servers/etcd-api/maintenance-service.ts';
import { etcdIdOf } from '../../../src/servers/etcd-api/reply-header.ts';
import type { Service } from '../../../src/servers/etcd-api/service.ts';
import { decodeBackup } from '../../../src/wire/raft/backup-file.ts';
import { FormatFault } from '../../../src/wire/raft/format-fault.ts';
import { fakeMemberId, FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { createFakeContext, type FakeContext, replies, reply } from './service-calls.ts';
import { FakeStoreAccess } from './fake-store-access.ts';

const MIB = 1024 * 1024;
const idOf = (node: string): string => etcdIdOf(node as NodeId);

function serviceOf(context: FakeContext): Service {
  return maintenanceService(context);
}

/** Runs a store operation and returns the result code. */
async function ask({ store, handle }: FakeContext, operation: StoreOperation): Promise<string> {
  const answer = await new Promise<{ kind: string; code?: string }>((resolve) => {
    store.submit({ kind: 'store', operation, consistency: 'linearizable' }, resolve);
  });
  handle.setStats({ kv: { ...handle.stats().kv, ...store.kv.stats } });
  return answer.code ?? answer.kind;
}

const put = (key: string, size: number): StoreOperation => ({
  kind: 'put',
  key: utf8(key),
  value: new Uint8Array(size),
  prevKv: false,
});

test('a full store raises an alarm that clears when keys are deleted', async () => {
  const context = createFakeContext(undefined, new FakeStoreAccess(new Kv(3 * MIB)));
  const service = serviceOf(context);
  const alarms = async (): Promise<string[]> =>
    (await reply(service, '/etcdserverpb.Maintenance/Alarm', {})).alarms.map(({ alarm }) => alarm);
  assert.equal(await ask(context, put('a', MIB)), 'done');
  assert.deepEqual(await alarms(), []);
  assert.equal(await ask(context, put('b', MIB)), 'done');
  assert.equal(await ask(context, put('c', 0.8 * MIB)), 'done');
  assert.equal(await ask(context, put('d', 1.2 * MIB)), 'NO_SPACE');
  assert.deepEqual(await alarms(), ['NOSPACE']);
  const status = await reply(service, '/etcdserverpb.Maintenance/Status', {});
  assert.deepEqual(status.errors, [`memberID:${idOf('n1')} alarm:NOSPACE `]);
  const disarm = await replies(service, '/etcdserverpb.Maintenance/Alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE' });
  assert.match(String(disarm), /^9 .* delete some keys, and the alarm will clear automatically$/);
  assert.equal(await ask(context, { kind: 'delete', key: utf8('a'), rangeEnd: EMPTY_BYTES, prevKv: false }), 'done');
  assert.deepEqual(await alarms(), []);
  assert.equal(await ask(context, put('c', 1.2 * MIB)), 'done');
});

test('the status reports the leader, and the hash changes with the keys', async () => {
  const context = createFakeContext();
  const service = serviceOf(context);
  const status = await reply(service, '/etcdserverpb.Maintenance/Status', {});
  assert.deepEqual([status.leader, status.raftTerm, status.raftIndex, status.errors], [idOf('n1'), 3, 42, []]);
  assert(status.dbSize > 0, 'clients that leave out zeros show the size of an empty store');
  const hash = async (revision = 0): Promise<number> =>
    (await reply(service, '/etcdserverpb.Maintenance/HashKV', { revision })).hash;
  const before = await hash();
  await ask(context, put('a', 1));
  assert.notEqual(await hash(), before);
  assert.equal((await reply(service, '/etcdserverpb.Maintenance/Hash', {})).hash, await hash());
  assert.match(String(await replies(service, '/etcdserverpb.Maintenance/HashKV', { revision: 99 })), /^11 .*future/);
  context.handle.change({ leader: undefined });
  assert.deepEqual((await reply(service, '/etcdserverpb.Maintenance/Status', {})).errors, ['etcdserver: no leader']);
});

test('leadership is transferred to the specified voter', async () => {
  const members = [{ name: 'n1' }, { name: 'n2' }, { name: 'n3', raft: 'Staging' }] as const;
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', members }));
  const service = serviceOf(createFakeContext(handle));
  const path = '/etcdserverpb.Maintenance/MoveLeader';
  for (const targetID of [idOf('n3'), '7'])
    assert.equal(await replies(service, path, { targetID }), '9 bad leader transferee');
  await reply(service, path, { targetID: idOf('n2') });
  assert.deepEqual(handle.calls, [{ name: 'stepDown', input: { to: 'n2' } }]);
  assert.equal(await replies(service, path, { targetID: idOf('n2') }), '9 not leader');
});

test('a snapshot has the size and checksum that etcdctl expects, and is a valid backup', async () => {
  const backup = (size: number): Backup => ({
    meta: {
      clusterId: 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId,
      lastLog: { term: 2 as Term, index: 7 as LogIndex },
      configuration: { ...EMPTY_CONFIGURATION, voters: [fakeMemberId('n1')] },
      configurationIndex: 1 as LogIndex,
    },
    image: new Uint8Array(size).fill(7),
    term: 2 as Term,
    ledBy: '',
    uncertain: 0,
    clusterName: 'demo',
    createdMs: 5,
    shardCount: 10,
    mapVersion: 0 as LogIndex,
    takenBy: 'n1' as NodeId,
    takenAt: 9,
  });
  for (const size of [0, 1, 300, 65_536, 2_500_000]) {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }), { copy: () => backup(size) });
    const parts = await replies(serviceOf(createFakeContext(handle)), '/etcdserverpb.Maintenance/Snapshot', {});
    assert(typeof parts !== 'string');
    const file = concatBytes(parts.map(({ blob }) => blob));
    assert.equal(file.length % 512, 32);
    assert.deepEqual(Buffer.from(file.subarray(-32)), createHash('sha256').update(file.subarray(0, -32)).digest());
    assert.equal((parts[0]?.remainingBytes ?? 0) + (parts[0]?.blob.length ?? 0), file.length);
    assert.equal(parts.at(-1)?.remainingBytes, 0);
    const read = decodeBackup(file);
    assert(read !== 'newer' && !(read instanceof FormatFault), JSON.stringify(read));
    assert.deepEqual([read.image, read.clusterName], [backup(size).image, 'demo']);
    assert(decodeBackup(file.with(-40, 1)) instanceof FormatFault);
  }
});

test('a client can raise and disarm alarms, which survive a snapshot', async () => {
  const context = createFakeContext();
  const { kv } = context.store;
  const request = async (
    action: 'GET' | 'ACTIVATE' | 'DEACTIVATE',
    alarm: 'NONE' | 'NOSPACE' | 'CORRUPT',
  ): Promise<string[]> => {
    context.handle.setStats({ kv: { ...context.handle.stats().kv, alarms: kv.alarms } });
    const { alarms } = await reply(serviceOf(context), '/etcdserverpb.Maintenance/Alarm', {
      action,
      alarm,
      memberID: '7',
    });
    return alarms.map((one) => `${one.memberID} ${one.alarm}`);
  };
  assert.deepEqual(await request('ACTIVATE', 'NONE'), []);
  for (const alarm of ['NOSPACE', 'CORRUPT', 'CORRUPT'] as const)
    assert.deepEqual(await request('ACTIVATE', alarm), [`7 ${alarm}`]);
  assert.deepEqual(await request('GET', 'NONE'), ['7 NOSPACE', '7 CORRUPT']);
  assert.deepEqual(await request('GET', 'CORRUPT'), ['7 CORRUPT']);
  const image = new ByteWriter();
  const restored = new Kv();
  kv.writeImage(image);
  restored.restore(image.finish());
  assert.deepEqual([restored.alarms, restored.digest()], [kv.alarms, kv.digest()]);
  assert.deepEqual(await request('DEACTIVATE', 'NOSPACE'), ['7 NOSPACE']);
  assert.deepEqual(await request('DEACTIVATE', 'NOSPACE'), []);
  assert.deepEqual(await request('GET', 'NONE'), ['7 CORRUPT']);
  assert.notEqual(restored.digest(), kv.digest());
});

test('downgrade requests are rejected with the errors that etcd uses', async () => {
  const downgrade = (action: 'VALIDATE' | 'ENABLE' | 'CANCEL', version: string): Promise<unknown> =>
    replies(serviceOf(createFakeContext()), '/etcdserverpb.Maintenance/Downgrade', { action, version });
  assert.equal(await downgrade('VALIDATE', 'three'), '3 wrong downgrade target version format');
  assert.equal(await downgrade('ENABLE', '3.4'), '3 invalid downgrade target version');
  assert.equal(await downgrade('CANCEL', ''), '9 no inflight downgrade job');
});
