/** Tests small entries that request huge results or a large amount of work. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { KvOperation, KvReply, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) } as const;
const RANGE: KvOperation = { kind: 'range', ...ALL, limit: 0, keysOnly: false, countOnly: false };

function put(key: string, bytes = 0): KvOperation & { kind: 'put' } {
  return { kind: 'put', key: utf8(key), value: new Uint8Array(bytes), prevKv: false };
}

function txn<T extends StoreOperation>(
  success: readonly T[],
): { kind: 'txn'; compares: []; success: readonly T[]; failure: [] } {
  return { kind: 'txn', compares: [], success, failure: [] };
}

function times<T>(count: number, create: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => create(at));
}

function filled(keys: number, valueBytes: number): Kv {
  const kv = new Kv();
  const items = times(keys, (at): KvItem => ({ kind: 'store', operation: put(`k${at}`, valueBytes) }));
  for (let at = 0; at < keys; at += 1_000) apply(kv, items.slice(at, at + 1_000));
  return kv;
}

function apply(kv: Kv, items: readonly KvItem[], wanted?: 'none'): KvReply[] {
  return kv.apply(1 as LogIndex, 1 as Term, { timeMs: 1, items }, wanted);
}

function outcomes(replies: readonly KvReply[]): string[] {
  return replies.map((reply) => (reply.kind === 'done' ? reply.kind : reply.code));
}

it('a replica without a waiting caller performs a write and builds no result', () => {
  const kv = filled(200, 10);
  const [opened] = apply(kv, [{ kind: 'openSession' }]);
  assert(opened?.kind === 'done' && opened.result.kind === 'session');
  const session = { session: opened.result.session, seq: 1, ackedBelow: 0 };
  const items: KvItem[] = [
    { kind: 'store', operation: txn([put('a'), RANGE]) },
    { kind: 'mutate', mutation: txn([put('b'), RANGE]), session },
    { kind: 'store', operation: { kind: 'delete', key: utf8('k'), rangeEnd: utf8('l'), prevKv: true } },
  ];
  assert.deepEqual(outcomes(apply(kv, items, 'none')), ['REPLY_GONE', 'REPLY_GONE', 'REPLY_GONE']);
  assert.deepEqual([kv.revision, kv.stats.keys], [204, 2]);
});

it('a transaction with an oversized result is rejected if it only reads, and is reported as committed if it writes', () => {
  const kv = filled(2, 1_000_000);
  const ranges = times(40, () => RANGE);
  const read = kv.read(txn(ranges));
  assert.match(read.kind === 'refused' ? read.reason : 'done', /would return more than 67108864 bytes/);
  assert.deepEqual(outcomes(apply(kv, [{ kind: 'store', operation: txn([...ranges, put('a')]) }])), ['REPLY_GONE']);
  assert.equal(kv.stats.keys, 3);
});

it('a read whose comparisons would scan too many keys is refused', () => {
  const kv = filled(10_000, 0);
  // The comparison fails at the first key, so the test itself scans very little.
  const compare = { ...ALL, target: 'version', relation: 'equal', operand: 0 } as const;
  const read = kv.read(txn(times(40, () => txn(times(40, () => ({ ...txn([]), compares: [compare] }))))));
  assert.match(read.kind === 'refused' ? read.reason : 'done', /would scan more than 10000000 keys/);
});

it('a transaction is applied even if its deletions exceed the maximum number of function arguments', () => {
  const kv = filled(1, 0);
  const remove = { kind: 'delete', key: utf8('x'), rangeEnd: EMPTY_BYTES, prevKv: false } as const;
  const level = (count: number, part: StoreOperation): StoreOperation => {
    const parts = times(count, () => part);
    return { kind: 'txn', compares: [], success: parts, failure: parts };
  };
  const operation = txn([txn([level(27, level(27, level(27, remove)))]), put('a')]);
  assert.deepEqual(outcomes(apply(kv, [{ kind: 'store', operation }])), ['done']);
});

it('a watch is canceled as compacted if a single revision has too many events for it', () => {
  const kv = filled(3_000, 0);
  kv.watchers.eventsMax = 2_000;
  kv.watchers.open(1, { ...ALL, startRevision: 0, prevKv: false });
  kv.watchers.open(2, { key: utf8('k999'), rangeEnd: EMPTY_BYTES, startRevision: 0, prevKv: false });
  apply(kv, [{ kind: 'store', operation: { kind: 'delete', ...ALL, prevKv: false } }]);
  assert.deepEqual(
    kv.watchers.take().map(({ watches, outcome }) => [watches, outcome.kind]),
    [
      [[2], 'events'],
      [[1], 'compacted'],
    ],
  );
});
