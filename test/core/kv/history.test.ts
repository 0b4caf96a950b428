/**
 * Tests the retained history: its limits, its memory use, compatibility with older members, leases, and lagging
 * watches.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter, EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import { DecodeError } from '../../../src/base/errors.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import { NO_CELL } from '../../../src/core/kv/cells.ts';
import { Records } from '../../../src/core/kv/records.ts';
import type { KvReply, StoreOperation } from '../../../src/model/kv/kv.ts';
import { NO_LEASE } from '../../../src/model/kv/kv.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';
import { STORE_ERRORS } from '../../../src/wire/kv/store-errors.ts';
import { DrivenStore, TERM } from './driven-store.ts';

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

function put(key: string, value = '', lease = NO_LEASE): KvItem {
  return { kind: 'store', operation: { kind: 'put', key: utf8(key), value: utf8(value), prevKv: false, lease } };
}

function read(revision: number): StoreOperation {
  return { kind: 'range', ...ALL, limit: 0, keysOnly: false, countOnly: true, revision };
}

function reasonOf(reply: KvReply): string {
  return reply.kind === 'refused' ? reply.reason : 'done';
}

function imageOf(kv: Kv): Uint8Array {
  const out = new ByteWriter();
  kv.writeImage(out);
  return out.finish();
}

test('history is retained up to a revision limit', () => {
  const store = new DrivenStore({ revisions: 10, ageMs: 0, bytes: 0 });
  for (let i = 0; i < 30; i++) store.apply(put('a', `${i}`));
  assert.equal(store.kv.compacted, 21);
  assert.equal(reasonOf(store.kv.read(read(21))), 'done');
  assert.equal(reasonOf(store.kv.read(read(20))), STORE_ERRORS.compacted);
  assert.equal(reasonOf(store.kv.read(read(32))), STORE_ERRORS.futureRevision);
});

test('history is retained up to an age limit in log time, to within one sixteenth', () => {
  const store = new DrivenStore({ revisions: 1_000_000, ageMs: 16_000, bytes: 0 });
  for (let second = 1; second <= 100; second++) store.apply(put('a'), second * 1_000);
  const ageOfOldest = 100 - (store.kv.compacted - 1);
  assert(ageOfOldest >= 16 && ageOfOldest <= 17, `${ageOfOldest} s`);
});

test('enabling history raises the size limit above the 64 MiB that version 0.1.0 supports', () => {
  const store = new DrivenStore({ revisions: 0, ageMs: 0, bytes: 0 });
  assert.equal(store.kv.stats.bytesMax, 64 * 1024 * 1024);
  store.apply({ kind: 'keepHistory', limits: { revisions: 10, ageMs: 0, bytes: 0 } });
  assert.equal(store.kv.stats.bytesMax, 512 * 1024 * 1024);
  const copy = new Kv();
  copy.restore(imageOf(store.kv));
  assert.equal(copy.stats.bytesMax, 512 * 1024 * 1024);
});

test('history is retained up to a size limit, to within one sixteenth', () => {
  const store = new DrivenStore({ revisions: 1_000_000, ageMs: 0, bytes: 160_000 });
  for (let i = 0; i < 1_000; i++) store.apply(put('a', 'x'.repeat(1_000 - 65)));
  const kept = store.kv.revision - store.kv.compacted;
  assert(kept >= 160 && kept <= 171, `${kept} revisions`);
});

test('no history is retained until a limit is set, and older members can read the image', () => {
  const store = new DrivenStore({ revisions: 0, ageMs: 0, bytes: 0 });
  for (const key of ['a', 'b', 'a']) store.apply(put(key));
  assert.equal(store.kv.compacted, store.kv.revision);
  assert.equal(imageOf(store.kv)[0], 1);
  store.apply({ kind: 'keepHistory', limits: { revisions: 10, ageMs: 0, bytes: 0 } });
  assert.equal(imageOf(store.kv)[0], 2);
  store.apply(put('a'));
  assert.equal(reasonOf(store.kv.read(read(4))), 'done');
  assert.equal(reasonOf(store.kv.read(read(3))), STORE_ERRORS.compacted);
  store.apply({ kind: 'keepHistory', limits: { revisions: 0, ageMs: 0, bytes: 0 } });
  assert.equal(imageOf(store.kv)[0], 1);
});

test('a corrupted image with history is either rejected or yields a working store', () => {
  const store = new DrivenStore();
  store.apply({ kind: 'grantLease', id: '7', ttlSeconds: 60 });
  for (const key of ['a', 'b', 'a']) store.apply(put(key, 'value', '7'));
  store.apply({ kind: 'store', operation: { kind: 'delete', key: utf8('b'), rangeEnd: EMPTY_BYTES, prevKv: false } });
  const bytes = imageOf(store.kv);
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at] = (damaged[at] as number) ^ 0x40;
    const other = new Kv();
    try {
      other.restore(damaged);
    } catch (error) {
      assert(error instanceof DecodeError, `byte ${at}: ${String(error)}`);
      continue;
    }
    other.read(read(0));
    imageOf(other);
  }
});

test('memory is reused after compaction', () => {
  const records = new Records();
  const record = { key: utf8('key'), createRevision: 1, modRevision: 1, version: 1, lease: NO_LEASE };
  const round = (): number => {
    const addresses = Array.from({ length: 5_000 }, (_, i) =>
      records.add({ ...record, value: new Uint8Array((i * 37) % 900) }, NO_CELL),
    );
    const large = records.add({ ...record, value: new Uint8Array(1_500_000) }, NO_CELL);
    assert.equal(records.valueView(addresses[99] as number).length, (99 * 37) % 900);
    for (const address of [...addresses, large]) records.free(address);
    return records.bytes;
  };
  const first = round();
  for (let i = 0; i < 5; i++) assert(round() <= first);
  assert.equal(first, 0);
});

test('revoking a lease deletes its keys in one write, and a stale leader cannot revoke it', () => {
  const store = new DrivenStore();
  const revoke = (id: string, term?: number): string => reasonOf(store.apply({ kind: 'revokeLease', id, term }));
  assert.equal(reasonOf(store.apply(put('a', '', '7'))), STORE_ERRORS.leaseNotFound);
  store.apply({ kind: 'grantLease', id: '7', ttlSeconds: 60 });
  store.applyAll([put('a', '', '7'), put('b', '', '7'), put('c', '', '7'), put('b')]);
  assert.deepEqual(store.kv.keysOfLease('7'), [utf8('a'), utf8('c')]);
  store.apply({ kind: 'checkpointLeases', term: TERM, leases: [{ id: '7', remainingMs: 20_000 }] });
  store.apply({ kind: 'checkpointLeases', term: TERM - 1, leases: [{ id: '7', remainingMs: 10_000 }] });
  store.restart();
  assert.deepEqual(store.kv.leases(), [{ id: '7', ttlSeconds: 60, remainingMs: 20_000 }]);
  const { revision } = store.kv;
  revoke('7', TERM - 1);
  assert.equal(store.kv.stats.keys, 3);
  assert.equal(revoke('7', TERM), 'done');
  assert.deepEqual([store.kv.stats.keys, store.kv.revision], [1, revision + 1]);
  assert.equal(revoke('7'), STORE_ERRORS.leaseNotFound);
});

test('a put with ignoreValue on a key that its transaction deleted is rejected and changes nothing', () => {
  const store = new DrivenStore();
  store.apply({ kind: 'grantLease', id: '7', ttlSeconds: 60 });
  for (const key of ['a', 'b', 'c']) store.apply(put(key, 'value', '7'));
  const digest = store.kv.digest();
  const image = imageOf(store.kv);
  const keep: StoreOperation = { kind: 'put', key: utf8('b'), value: EMPTY_BYTES, prevKv: false, ignoreValue: true };
  const success: StoreOperation[] = [
    { kind: 'delete', ...ALL, prevKv: false },
    (put('d') as { operation: StoreOperation }).operation,
    keep,
  ];
  const reply = store.apply({ kind: 'store', operation: { kind: 'txn', compares: [], success, failure: [] } });
  assert.equal(reasonOf(reply), STORE_ERRORS.keyNotFound);
  assert.equal(store.kv.digest(), digest);
  assert.deepEqual(imageOf(store.kv), image);
  assert.equal(store.kv.keysOfLease('7')?.length, 3);
});

test('a watch that starts at the compacted revision receives the deletion at that revision', () => {
  const store = new DrivenStore();
  store.applyAll([
    put('a'),
    put('b'),
    { kind: 'store', operation: { kind: 'delete', ...ALL, prevKv: false } },
    put('c'),
  ]);
  store.apply({ kind: 'compact', revision: 4 });
  store.apply(put('d'));
  const id = store.watch({ ...ALL, startRevision: 4, prevKv: true });
  store.catchUp(1);
  const kinds = store.watches.get(id)?.events.map(({ kind, kv }) => `${kind} ${kv.modRevision}`);
  assert.deepEqual(kinds, ['delete 4', 'delete 4', 'put 5', 'put 6']);
});

test('compacting at a deletion does not change the revision, even after a restart', () => {
  const store = new DrivenStore();
  store.apply(put('a'));
  store.apply({ kind: 'store', operation: { kind: 'delete', ...ALL, prevKv: false } });
  store.apply({ kind: 'compact', revision: 3 });
  store.restart();
  assert.deepEqual([store.kv.revision, store.kv.compacted], [3, 3]);
  store.apply(put('b'));
  assert.equal(store.kv.revision, 4);
});

test('a transaction that reads a compacted revision writes nothing, whether or not the replica was restored from a snapshot', () => {
  const stores = [new DrivenStore(), new DrivenStore()] as const;
  for (const store of stores) for (const key of ['a', 'b', 'a']) store.apply(put(key));
  for (const store of stores) store.apply({ kind: 'compact', revision: 4 });
  stores[1].restart();
  const success = [(put('c') as { operation: StoreOperation }).operation, read(3)];
  const txn: KvItem = { kind: 'store', operation: { kind: 'txn', compares: [], success, failure: [] } };
  for (const store of stores) {
    assert.equal(reasonOf(store.apply(txn)), STORE_ERRORS.compacted);
    assert.deepEqual([store.kv.revision, store.kv.stats.keys], [4, 2]);
  }
  assert.equal(stores[0].kv.digest(), stores[1].kv.digest());
});

test('up-to-date watches do not wait for lagging ones, and a paused watch misses nothing', () => {
  const store = new DrivenStore();
  for (let i = 0; i < 1_000; i++) store.apply(put('a', `${i}`));
  const live = store.watch({ ...ALL, startRevision: 0, prevKv: false });
  const behind = [2, 500, 700].map((startRevision) => store.watch({ ...ALL, startRevision, prevKv: false }));
  const eventsOf = (id: number): number => store.watches.get(id)?.events.length ?? 0;
  for (let i = 0; i < 80; i++) {
    store.apply(put('b'));
    store.catchUp(20, 1);
    assert.equal(eventsOf(live), i + 1);
  }
  assert(
    behind.every((id) => eventsOf(id) > 0),
    'one pass over the history serves them all',
  );
  store.kv.watchers.pause(live);
  store.apply(put('c'));
  assert.equal(eventsOf(live), 80);
  store.kv.watchers.resume(live);
  store.catchUp(100);
  assert.deepEqual([live, ...behind].map(eventsOf), [81, 1_081, 583, 383]);
  store.apply(put('d'));
  assert.equal(store.kv.watchers.progressOf(behind[0] as number), store.kv.revision);
  assert.deepEqual([live, ...behind].map(eventsOf), [82, 1_082, 584, 384]);
});
