/** Tests that the specialized codec for KV requests, replies and events agrees with the generic message codec. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EMPTY_BYTES, utf8 } from '../../../../src/base/bytes.ts';
import type { TxnRequest } from '../../../../src/gen/etcd-messages.ts';
import type { ClusterId, NodeId, Term } from '../../../../src/model/ids.ts';
import type { KeyValue } from '../../../../src/model/kv/kv.ts';
import { writeKvReply } from '../../../../src/servers/etcd-api/codec/kv-replies.ts';
import { readDelete, readPut, readRange, readTransaction } from '../../../../src/servers/etcd-api/codec/kv-requests.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../../src/wire/etcd/message-writer.ts';
import { encodeEvent, encodeWatchId, encodeWatchReply } from '../../../../src/servers/etcd-api/codec/watch-replies.ts';
import { EtcdError } from '../../../../src/servers/etcd-api/etcd-error.ts';
import { ReplyHeader } from '../../../../src/servers/etcd-api/reply-header.ts';

const header = new ReplyHeader({ id: 'a' as NodeId, clusterId: 'b'.repeat(22) as ClusterId, term: 300 as Term });
const out = new MessageWriter();
const LEASE = '-9223372036854775808';

const kv = (key: string, modRevision: number, more: Partial<KeyValue> = {}): KeyValue => ({
  key: utf8(key),
  value: utf8('v'.repeat(300)),
  createRevision: 1,
  modRevision,
  version: 2,
  ...more,
});
/** Converts a key-value pair to its message form. */
const toWireKeyValue = ({ key, value, createRevision, modRevision, version, lease = '0' }: KeyValue): object => ({
  key,
  createRevision,
  modRevision,
  version,
  value,
  lease,
});

test('decodes put, range and delete requests', () => {
  const put = { key: utf8('k'), value: utf8('v'), lease: LEASE, prevKv: true, ignoreValue: true, ignoreLease: true };
  assert.deepEqual(readPut(encodeMessage('etcdserverpb.PutRequest', put)), { kind: 'put', ...put });
  const remove = { key: utf8('k'), rangeEnd: utf8('l'), prevKv: true };
  assert.deepEqual(readDelete(encodeMessage('etcdserverpb.DeleteRangeRequest', remove)), { kind: 'delete', ...remove });
  const range = { key: utf8('k'), rangeEnd: utf8('l'), limit: 1, revision: 2 ** 52, keysOnly: true, countOnly: true };
  const bounds = { minModRevision: 1, maxModRevision: 2, minCreateRevision: 3, maxCreateRevision: 4 };
  const sorted = { ...range, ...bounds, sortOrder: 'DESCEND', sortTarget: 'MOD', serializable: true } as const;
  assert.deepEqual(readRange(encodeMessage('etcdserverpb.RangeRequest', sorted)), {
    kind: 'store',
    operation: { kind: 'range', ...range, ...bounds, order: 'descend', target: 'modRevision' },
    consistency: 'stale',
  });
});

test('decodes nested transactions', () => {
  const { operation, consistency } = readTransaction(
    encodeMessage('etcdserverpb.TxnRequest', {
      compare: [
        { key: utf8('a'), target: 'CREATE', createRevision: 0 },
        { key: utf8('a'), rangeEnd: utf8('b'), target: 'LEASE', result: 'NOT_EQUAL', lease: LEASE },
        { key: utf8('a'), target: 'VALUE', result: 'LESS', value: utf8('x') },
        // The operand does not match the target, so the key is compared with 0.
        { key: utf8('a'), target: 'MOD', result: 'GREATER', version: 7 },
      ],
      success: [{ requestTxn: { failure: [{ requestRange: { key: utf8('r'), serializable: true } }] } }],
    }),
  );
  assert.equal(consistency, 'stale');
  assert.deepEqual(operation.compares, [
    { key: utf8('a'), rangeEnd: EMPTY_BYTES, relation: 'equal', target: 'createRevision', operand: 0 },
    { key: utf8('a'), rangeEnd: utf8('b'), relation: 'notEqual', target: 'lease', operand: LEASE },
    { key: utf8('a'), rangeEnd: EMPTY_BYTES, relation: 'less', target: 'value', operand: utf8('x') },
    { key: utf8('a'), rangeEnd: EMPTY_BYTES, relation: 'greater', target: 'modRevision', operand: 0 },
  ]);
  const [inner] = operation.success;
  assert(inner?.kind === 'txn');
  assert.equal(inner.failure[0]?.kind, 'range');
});

test('a transaction may read stale data only if the client requested that', () => {
  const consistencyOf = (transaction: MessageInit<TxnRequest>): string =>
    readTransaction(encodeMessage('etcdserverpb.TxnRequest', transaction)).consistency;
  const [fresh, stale] = [false, true].map((serializable) => ({ requestRange: { key: utf8('k'), serializable } }));
  assert(fresh !== undefined && stale !== undefined);
  const compare = [{ key: utf8('k'), target: 'MOD', modRevision: 7 } as const];
  assert.equal(consistencyOf({ compare, success: [stale] }), 'stale');
  assert.equal(consistencyOf({ compare, success: [stale], failure: [fresh] }), 'linearizable');
  assert.equal(consistencyOf({ compare }), 'linearizable');
});

test('a transaction that is nested too deeply or contains an invalid operation is rejected', () => {
  let bytes: Uint8Array = new Uint8Array(0);
  for (let depth = 0; depth < 20_000; depth++) {
    const inside = out.size;
    out.raw(bytes);
    out.message(4, inside);
    out.message(2, inside);
    bytes = out.finish();
    if (depth === 200) assert.throws(() => readTransaction(bytes), /too many operations in txn request/);
    if (depth === 200) break;
  }
  assert.throws(() => readTransaction(encodeMessage('etcdserverpb.TxnRequest', { success: [{}] })), EtcdError);
});

test('encodes replies', () => {
  const leased = kv('a', 5, { lease: LEASE });
  const range = writeKvReply(out, header, 9, { kind: 'range', kvs: [leased, kv('b', 6)], more: true, count: 7 });
  assert.deepEqual(decodeMessage('etcdserverpb.RangeResponse', range), {
    header: header.at(9),
    kvs: [toWireKeyValue(leased), toWireKeyValue(kv('b', 6))],
    more: true,
    count: 7,
  });
  const put = writeKvReply(out, header, 2 ** 40, { kind: 'put', prev: leased });
  assert.deepEqual(decodeMessage('etcdserverpb.PutResponse', put), {
    header: header.at(2 ** 40),
    prevKv: toWireKeyValue(leased),
  });
  const removed = writeKvReply(out, header, 9, { kind: 'delete', deleted: 1, prevs: [leased] });
  assert.deepEqual(decodeMessage('etcdserverpb.DeleteRangeResponse', removed), {
    header: header.at(9),
    deleted: 1,
    prevKvs: [toWireKeyValue(leased)],
  });
});

test("each reply in a transaction has the revision at that point, or the store's revision if there are no writes", () => {
  const read = { kind: 'range', kvs: [], more: false, count: 0 } as const;
  const put = { kind: 'put', prev: undefined } as const;
  const inner = { kind: 'txn', succeeded: false, results: [put, read] } as const;
  const revisions = (results: readonly (typeof read | typeof inner)[]): unknown => {
    const bytes = writeKvReply(out, header, 9, { kind: 'txn', succeeded: true, results });
    const reply = decodeMessage('etcdserverpb.TxnResponse', bytes);
    assert(reply.succeeded);
    assert.deepEqual(reply.header, header.at(9));
    return reply.responses.map(({ responseRange, responseTxn }) =>
      responseTxn === undefined
        ? responseRange?.header?.revision
        : responseTxn.responses.map((one) => (one.responsePut ?? one.responseRange)?.header?.revision),
    );
  };
  assert.deepEqual(revisions([read, inner, read]), [8, [9, 9], 9]);
  assert.deepEqual(revisions([read]), [9]);
});

test('encodes events', () => {
  const deleted = { key: utf8('a'), value: EMPTY_BYTES, createRevision: 0, modRevision: 7, version: 0 };
  const events = [
    { kind: 'put', kv: kv('a', 6) },
    { kind: 'delete', kv: deleted, prev: kv('a', 6) },
  ] as const;
  const encoded = events.map((event) => encodeEvent(out, event));
  const message = Buffer.concat([encodeWatchId(out, '3'), encodeWatchReply(out, header, {}, 7, encoded)]);
  const reply = decodeMessage('etcdserverpb.WatchResponse', message);
  assert.deepEqual([reply.header, reply.watchId, reply.fragment], [header.at(7), '3', false]);
  assert.deepEqual(reply.events, [
    { type: 'PUT', kv: toWireKeyValue(kv('a', 6)), prevKv: undefined },
    { type: 'DELETE', kv: toWireKeyValue(deleted), prevKv: toWireKeyValue(kv('a', 6)) },
  ]);
});
