import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { OpenRequest } from '../../../../src/core/cluster/kv/pending-requests.ts';
import { beyondQuota } from '../../../../src/core/cluster/kv/quota.ts';
import { Kv } from '../../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../../src/model/ids.ts';
import type { StoreOperation } from '../../../../src/model/kv.ts';
import { encodeKvItem, type KvItem } from '../../../../src/wire/kv/batch.ts';

const QUOTA = 100_000;

const put = (key: string, size: number): StoreOperation => ({
  kind: 'put',
  key: utf8(key),
  value: new Uint8Array(size),
  prevKv: false,
});
const ofEtcd = (operation: StoreOperation): KvItem => ({ kind: 'store', operation });

/** Returns the indexes of the requests that are refused when all arrive together. */
function refusals(kv: Kv, items: readonly KvItem[], quota = QUOTA): number[] {
  const requests = items.map(
    (item): OpenRequest => ({
      asker: { kind: 'nobody' },
      request: { kind: 'item', item: encodeKvItem(item) },
      hops: 0,
      deadline: 0,
    }),
  );
  return beyondQuota(kv, requests, quota).map((request) => requests.indexOf(request));
}

test('a quota rejects only requests that would grow the store beyond it', () => {
  const kv = new Kv();
  const half = ofEtcd(put('a', 50_000));
  assert.deepEqual(
    refusals(kv, [half, ofEtcd(put('b', 40_000)), ofEtcd(put('c', 20_000)), ofEtcd(put('d', 5_000))]),
    [2],
  );
  kv.apply(1 as LogIndex, 1 as Term, { timeMs: 1, items: [half, ofEtcd(put('b', 49_000))] });
  const within = (operation: StoreOperation): KvItem =>
    ofEtcd({ kind: 'txn', compares: [], success: [operation], failure: [put('x', 90_000)] });
  const remove = { kind: 'delete', key: utf8('a'), rangeEnd: new Uint8Array(), prevKv: false } as const;
  const items: KvItem[] = [
    half,
    ofEtcd(put('a', 52_000)),
    within(put('c', 2_000)),
    within(remove),
    {
      kind: 'mutate',
      mutation: { kind: 'put', key: utf8('c'), value: new Uint8Array(2_000), prevKv: false },
      session: undefined,
    },
    { kind: 'grantLease', id: '7', ttlSeconds: 10 },
    { kind: 'compact', revision: 2 },
  ];
  assert.deepEqual(refusals(kv, items), [1, 2, 4]);
  assert.deepEqual(refusals(kv, items, QUOTA + 10_000), []);
  kv.apply(2 as LogIndex, 1 as Term, { timeMs: 2, items: [ofEtcd(remove)] });
  assert.deepEqual(refusals(kv, [half, ofEtcd(put('c', 2_000))]), [1]);
});
