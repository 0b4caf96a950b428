/** Tests that the etcd port stops decoding a request at its limits. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readTransaction } from '../../../../src/servers/etcd-api/codec/kv-requests.ts';
import { decodeRequest, encodeMessage } from '../../../../src/wire/etcd/message-codec.ts';

const TOO_MANY = /too many operations/;

describe('decoding a request', () => {
  it('stops at the first part beyond the operation limit', () => {
    const compares = (count: number): Buffer => Buffer.alloc(2 * count, Buffer.of(0x0a, 0));
    assert.equal(readTransaction(compares(128), 128).operation.compares.length, 128);
    assert.throws(() => readTransaction(Buffer.concat([compares(129), Buffer.from('not protobuf')]), 128), TOO_MANY);
  });

  it('limits the parts of all nested transactions together', () => {
    const nested = encodeMessage('etcdserverpb.TxnRequest', {
      success: [{ requestTxn: { compare: Array(511).fill({}) } }],
    });
    readTransaction(Buffer.concat(Array(64).fill(nested)), 1_000);
    assert.throws(() => readTransaction(Buffer.concat(Array(65).fill(nested)), 1_000), TOO_MANY);
  });

  it('stops in a list of over 1,024 elements', () => {
    const watch = (count: number): Uint8Array =>
      encodeMessage('etcdserverpb.WatchRequest', { createRequest: { filters: Array(count).fill('NOPUT') } });
    assert.equal(decodeRequest('etcdserverpb.WatchRequest', watch(1_024)).createRequest?.filters.length, 1_024);
    assert.throws(() => decodeRequest('etcdserverpb.WatchRequest', watch(1_025)), /more than 1024 elements/);
  });
});
