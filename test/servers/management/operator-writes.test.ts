/** Tests that forced releases and all other changes from the console are audited, and applications' writes are not. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { indexByMethod, type MethodPolicy, METHODS } from '../../../src/api/management/methods.ts';
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import type { KvMutation, KvOperation, KvResult, LeaseId } from '../../../src/model/kv/kv.ts';
import { prefixRange } from '../../../src/model/kv/prefix-range.ts';
import { callKv } from '../../../src/servers/management/guarded-kv.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

const LEASE = String(0x694d_77aa_9e38) as LeaseId;
const deleting = (key: string) => ({ kind: 'delete', key: utf8(key), rangeEnd: EMPTY_BYTES, prevKv: false }) as const;

/** Returns the audit records and the events that a write causes, in a store whose keys all have {@link LEASE}. */
async function recordsOf(
  mutation: KvMutation,
  { isFromConsole = false, deleted = 1, isEnforced = true, fails = false } = {},
): Promise<string[]> {
  const records: string[] = [];
  const kv = { key: EMPTY_BYTES, value: EMPTY_BYTES, createRevision: 2, modRevision: 2, version: 1, lease: LEASE };
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }), {
    kv: ({ request }) => {
      assert.equal(request.kind, 'mutate', 'recording a write must not cost a read');
      if (fails) throw new Error('the leader has changed');
      const resultOf = (one: KvMutation | KvOperation): KvResult =>
        one.kind === 'txn'
          ? { kind: 'txn', succeeded: true, results: one.success.map(resultOf) }
          : { kind: 'delete', deleted, prevs: one.kind === 'delete' && one.prevKv ? [kv] : [] };
      return { kind: 'done', revision: 3, result: resultOf(mutation) };
    },
  });
  const context: Parameters<typeof callKv>[0] = {
    handle,
    access: {
      ...OPEN_ACCESS,
      isEnforced,
      record: (_, method, __, options) => void records.push(options?.isBulk ? `bulk ${method}` : method),
    },
    history: { note: ({ text }) => void records.push(text), read: () => Promise.resolve([]) },
  };
  const caller = { address: '127.0.0.1:5', identity: undefined } as Parameters<typeof callKv>[1];
  const call = callKv(context, caller, { kind: 'mutate', mutation, session: undefined }, { isFromConsole });
  await (fails ? assert.rejects(call) : call);
  return records;
}

it('records the forced release of every kind of lock', async () => {
  for (const [mutation, kind] of [
    [deleting('shop/.lock/x/5-1'), 'lock'],
    [deleting('shop/.read-write-lock/x/read/5-1'), 'read-write-lock'],
    [deleting('shop/.schedule/x/running'), 'schedule'],
    [{ ...deleting('jobs/694d77aa9e38'), prevKv: true }, 'etcd lock'],
    ...['shop/.election/x/', 'shop/.election/x', 'shop/.election/'].map(
      (prefix) => [{ ...deleting(''), ...prefixRange(utf8(prefix)) }, 'election'] as const,
    ),
  ] as const)
    assert.deepEqual(await recordsOf(mutation), [
      `funk.v1.Kv/Delete (force-release: ${kind})`,
      `force-release: ${kind}`,
    ]);
});

it('audits a change of a dead letter, and any write from the console', async () => {
  const txn = (key: string): KvMutation => ({ kind: 'txn', compares: [], success: [deleting(key)], failure: [] });
  assert.deepEqual(await recordsOf(txn('shop/.queue/q/failed/1')), [
    'bulk funk.v1.Kv/Txn (retry or remove a dead letter)',
  ]);
  assert.deepEqual(await recordsOf(txn('shop/open'), { isFromConsole: true }), ['funk.v1.Kv/Txn']);
});

it("does not record an application's own deletions", async () => {
  for (const key of [
    'shop/open',
    'files/a.txt',
    'orders/12345678',
    'sessions/3fa9c0de11223344',
    'shop/.schedule/x/next',
  ])
    assert.deepEqual(await recordsOf(deleting(key)), [], key);
});

it('classifies a transaction by the operations that it has executed', async () => {
  const release = { ...deleting('jobs/694d77aa9e38'), prevKv: true };
  assert.deepEqual(await recordsOf({ kind: 'txn', compares: [], success: [release], failure: [] }), [
    'funk.v1.Kv/Txn (force-release: etcd lock)',
    'force-release: etcd lock',
  ]);
  assert.deepEqual(await recordsOf({ kind: 'txn', compares: [], success: [deleting('a')], failure: [release] }), []);
});

it('audits a range deletion only if it may have removed keys', async () => {
  const range = { ...deleting(''), ...prefixRange(utf8('app/')) };
  assert.deepEqual(await recordsOf(range), ['bulk funk.v1.Kv/Delete (delete a range)']);
  assert.deepEqual(await recordsOf(range, { deleted: 0 }), []);
  assert.deepEqual(await recordsOf(range, { fails: true }), ['bulk funk.v1.Kv/Delete (delete a range)']);
});

it("records only the console's releases without authentication", async () => {
  const release = deleting('shop/.lock/x/5-1');
  assert.deepEqual(await recordsOf(release, { isEnforced: false }), []);
  assert.deepEqual(await recordsOf(release, { isEnforced: false, isFromConsole: true }), ['force-release: lock']);
});

it('leaves no other change that the console can make out of the audit log', () => {
  const unaudited = [...indexByMethod<MethodPolicy>(METHODS)].filter(
    ([, { console, mutates, permission, isRoutine }]) =>
      console && mutates && (isRoutine || !['operate', 'admin'].includes(permission)),
  );
  assert.deepEqual(
    unaudited.map(([method]) => method),
    ['funk.v1.Kv/Txn'],
  );
});
