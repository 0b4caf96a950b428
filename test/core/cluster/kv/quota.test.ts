import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { OpenRequest } from '../../../../src/core/cluster/kv/pending-requests.ts';
import { beyondQuota, type QuotaState } from '../../../../src/core/cluster/kv/quota.ts';
import { Kv } from '../../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../../src/model/ids.ts';
import type { StoreOperation } from '../../../../src/model/kv/kv.ts';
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
function refusals(kv: Kv, items: readonly KvItem[], quotaBytes = QUOTA, more?: Partial<QuotaState>): number[] {
  const requests = toRequests(items);
  return beyondQuota(kv, requests, { quotaBytes, ...more }).map((request) => requests.indexOf(request));
}

function toRequests(items: readonly KvItem[]): OpenRequest[] {
  return items.map(
    (item): OpenRequest => ({
      caller: { kind: 'nobody' },
      request: { kind: 'item', item: encodeKvItem(item) },
      hops: 0,
      deadline: 0,
    }),
  );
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

test('a quota counts the requests that are in the log but not yet applied', () => {
  const unapplied = [{ requests: toRequests([ofEtcd(put('a', 60_000))]) }];
  assert.deepEqual(refusals(new Kv(), [ofEtcd(put('b', 50_000)), ofEtcd(put('c', 30_000))], QUOTA, { unapplied }), [0]);
});

test('a quota counts both branches if an earlier request can change a comparison', () => {
  const compares = [{ key: utf8('flag'), target: 'version', relation: 'greater', operand: 0 }] as const;
  const ifSet: StoreOperation = { kind: 'txn', compares, success: [put('a', 2 * QUOTA)], failure: [] };
  const unlessUnset: StoreOperation = {
    kind: 'txn',
    compares: [{ ...compares[0], relation: 'equal' }],
    success: [],
    failure: [ifSet],
  };
  let deeplyNested = unlessUnset;
  for (let depth = 0; depth < 60; depth++) deeplyNested = { ...unlessUnset, failure: [deeplyNested] };
  const items = [ofEtcd(ifSet), ofEtcd(deeplyNested)];
  const clear = (from: string, to: string): KvItem =>
    ofEtcd({ kind: 'delete', key: utf8(from), rangeEnd: utf8(to), prevKv: false });
  assert.deepEqual(refusals(new Kv(), [clear('b', 'c'), ...items]), []);
  assert.deepEqual(refusals(new Kv(), [clear('b', '\0'), ...items]), [1, 2]);
  assert.deepEqual(refusals(new Kv(), [ofEtcd(put('other', 1)), ...items]), []);
  assert.deepEqual(refusals(new Kv(), [ofEtcd(put('flag', 1)), ...items]), [1, 2]);
  assert.deepEqual(
    refusals(new Kv(), items, QUOTA, { unapplied: [{ requests: toRequests([ofEtcd(put('flag', 1))]) }] }),
    [0, 1],
  );
});

describe('the reserve of a full store', () => {
  const QUEUE = 'shop/.queue/mail/';
  const leased = (key: string, size: number): StoreOperation => ({ ...put(key, size), lease: '7' }) as StoreOperation;
  const remove = (key: string): StoreOperation => ({
    kind: 'delete',
    key: utf8(key),
    rangeEnd: utf8(''),
    prevKv: false,
  });
  const lane = leased('shop/.writes/7-1', 0);
  const together = (...success: StoreOperation[]): KvItem =>
    ofEtcd({ kind: 'txn', compares: [], success: [...success, lane], failure: [] });
  const kv = new Kv();
  const stored = ['items/a', 'failed/b', 'timers/1/c', 'delayed/c'].map((key) => put(QUEUE + key, 1_000_000));
  kv.apply(1 as LogIndex, 1 as Term, { timeMs: 1, items: stored.map(ofEtcd) });
  const quota = kv.stats.bytes;
  const isAccepted = (item: KvItem, quotaBytes = quota): boolean => refusals(kv, [item], quotaBytes).length === 0;

  it('admits locks, claims, deletions and moves', () => {
    for (const [what, item] of Object.entries({
      lock: together(leased('shop/.lock/one/7-1', 30)),
      "etcd's lock": ofEtcd(leased('one/7', 0)),
      claim: together(leased(`${QUEUE}taken/a`, 30), put(`${QUEUE}attempts/a`, 30)),
      deletion: together(remove(`${QUEUE}failed/b`)),
      'dead letter': together(
        put(`${QUEUE}failed/a`, 1_000_000),
        put(`${QUEUE}errors/a`, 900),
        remove(`${QUEUE}items/a`),
      ),
      retry: together(put(`${QUEUE}items/b`, 1_000_000), remove(`${QUEUE}failed/b`)),
      'due item': together(
        put(`${QUEUE}items/c`, 1_000_000),
        remove(`${QUEUE}timers/1/c`),
        remove(`${QUEUE}delayed/c`),
      ),
    }))
      assert.ok(isAccepted(item), what);
  });

  it('admits no new data, even beside a deletion', () => {
    for (const [what, item] of Object.entries({
      item: together(put(`${QUEUE}items/d`, 1)),
      'item and acknowledgement': together(put(`${QUEUE}items/d`, 1), remove(`${QUEUE}items/a`)),
      'delayed item': together(put(`${QUEUE}timers/1/d`, 1), put(`${QUEUE}delayed/d`, 1)),
      'item whose ID resembles a schedule': together(put(`${QUEUE}items/ann/.schedule/1`, 1)),
      'item whose ID resembles a log': together(put(`${QUEUE}items/ann/.queue/q/attempts/1`, 1)),
      'counter whose name resembles a schedule': together(put('shop/.counter/ann/.schedule/1', 1)),
      'key with a TTL in a hidden directory': ofEtcd(leased('home/ann/.config/a', 1)),
      'key with a TTL': ofEtcd(leased('cache/a', 1)),
      'large announcement': together(leased('shop/.service/web/7-1', 2_000)),
    }))
      assert.ok(!isAccepted(item), what);
  });

  it('keeps its second half for leased keys and its last quarter for claims, and is finite', () => {
    const log = put(`${QUEUE}attempts/a`, 30);
    const backOff = { ...leased(`${QUEUE}taken/a`, 0), value: utf8('back-off') };
    const writes = [
      together(backOff, log),
      together(leased('shop/.lock/one/7-1', 30)),
      together(leased(`${QUEUE}taken/a`, 30), log),
    ];
    assert.deepEqual(
      [500, 700, 900, 1_024].map((usedKiB) => writes.map((item) => isAccepted(item, quota - usedKiB * 1_024))),
      [
        [true, true, true],
        [false, true, true],
        [false, false, true],
        [false, false, false],
      ],
    );
  });
});

test('a quota gives no credit for a put in a branch that may not be taken', () => {
  const kv = new Kv();
  kv.apply(1 as LogIndex, 1 as Term, { timeMs: 1, items: [ofEtcd(put('big', 90_000))] });
  const compares = [{ key: utf8('flag'), target: 'version', relation: 'greater', operand: 0 }] as const;
  const either: StoreOperation = { kind: 'txn', compares, success: [put('new', 80_000)], failure: [put('big', 0)] };
  assert.deepEqual(refusals(kv, [ofEtcd(put('flag', 1)), ofEtcd(either)]), [1]);
});
