/** Tests that the clients' dedicated decoders agree with the generic codec. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { readRangeResponse, readTxnResponse, readWatchResponse } from '../../../src/wire/etcd/kv-responses.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/etcd/message-codec.ts';

const header = { clusterId: '18446744073709551615', memberId: '2', revision: 2 ** 52, raftTerm: 4 };
const kv = { key: utf8('k'), value: utf8('v'), createRevision: 5, modRevision: 6, version: 7, lease: '-8' };
const range = { kvs: [kv, {}], more: true, count: 9 };
const responses = [
  { responseRange: range },
  { responsePut: { prevKv: kv } },
  { responseDeleteRange: { deleted: 1, prevKvs: [kv] } },
];
const watch = { watchId: '3', created: true, canceled: true, compactRevision: 4, cancelReason: 'no', fragment: true };

for (const [name, read, full] of [
  ['etcdserverpb.RangeResponse', readRangeResponse, range],
  [
    'etcdserverpb.TxnResponse',
    readTxnResponse,
    { succeeded: true, responses: [...responses, { responseTxn: { responses } }] },
  ],
  ['etcdserverpb.WatchResponse', readWatchResponse, { ...watch, events: [{ kv }, { type: 'DELETE', kv, prevKv: kv }] }],
] as const)
  it(`decodes an empty and a full ${name}`, () => {
    for (const message of [{}, { header, ...full }]) {
      const bytes = encodeMessage(name, message);
      assert.equal(JSON.stringify(read(bytes)), JSON.stringify(decodeMessage(name, bytes)));
    }
  });
