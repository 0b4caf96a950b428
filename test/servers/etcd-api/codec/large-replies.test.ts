/** Tests that a result that is encoded in chunks gives the same message as when it is encoded at once. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { toKvResponseMessage } from '../../../../src/api/management/kv-replies.ts';
import { serviceDefinition } from '../../../../src/api/management/service-definition.ts';
import { utf8 } from '../../../../src/base/bytes.ts';
import { inOneTurn } from '../../../../src/base/steps.ts';
import type { LargeReply } from '../../../../src/io/grpc/large-reply.ts';
import type { NodeId, Term } from '../../../../src/model/ids.ts';
import type { KeyValue, KvResult } from '../../../../src/model/kv/kv.ts';
import { writeKvReply } from '../../../../src/servers/etcd-api/codec/kv-replies.ts';
import { largeKvReply, largeLeaseReply } from '../../../../src/servers/etcd-api/codec/large-replies.ts';
import { jsonChunks } from '../../../../src/servers/etcd-api/http/http-call.ts';
import { jsonText, messageToJson } from '../../../../src/servers/etcd-api/http/json-codec.ts';
import { ReplyHeader } from '../../../../src/servers/etcd-api/reply-header.ts';
import { largeResponse } from '../../../../src/servers/management/large-responses.ts';
import { decodeMessage, encodeMessage, type MessageName } from '../../../../src/wire/etcd/message-codec.ts';
import { chunksOf, sizeOfParts } from '../../../../src/wire/etcd/message-parts.ts';
import { MessageWriter } from '../../../../src/wire/etcd/message-writer.ts';
import { ResponseAssembler, responseChunks } from '../../../../src/wire/kv/response-chunks.ts';

const HEADER = new ReplyHeader({ id: 'n1' as NodeId, clusterId: undefined, term: 3 as Term });
/** Lease IDs with every encoded length. */
const LEASES = [
  '1',
  '-1',
  '999999999999999',
  '1000000000000000',
  '72057594037927935',
  '72057594037927936',
  '9223372036854775807',
];

function pairs(count: number): KeyValue[] {
  return Array.from({ length: count }, (_, at) => ({
    key: utf8(`key ${at}`),
    value: new Uint8Array(at === 3 ? 300_000 : at % 140).fill(at),
    createRevision: 2 ** (at % 50),
    modRevision: at + 1,
    version: at + 1,
    ...(at % 3 === 0 && { lease: LEASES[at % LEASES.length] as string }),
  }));
}

const RANGE: KvResult = { kind: 'range', kvs: pairs(2_100), more: true, count: 5_000 };
const DELETE: KvResult = { kind: 'delete', deleted: 600, prevs: pairs(600) };
const PUT: KvResult = { kind: 'put', prev: pairs(4)[3] };
const EMPTY: readonly KvResult[] = [
  { kind: 'range', kvs: [], more: false, count: 0 },
  { kind: 'put', prev: undefined },
];
const TXN: KvResult = { kind: 'txn', succeeded: true, results: [...EMPTY, DELETE, PUT] };
const NESTED: KvResult = {
  kind: 'txn',
  succeeded: false,
  results: [...EMPTY, TXN, { kind: 'txn', succeeded: false, results: [] }],
};

function encode(reply: LargeReply): Buffer {
  const parts = inOneTurn(reply.parts);
  const bytes = Buffer.concat([...chunksOf(parts)]);
  assert.equal(bytes.length, sizeOfParts(parts));
  return bytes;
}

function assertSameMessage(name: MessageName, expected: Uint8Array, create: () => LargeReply): void {
  assert.ok(encode(create()).equals(expected), `${name} differs`);
  const json = [...jsonChunks(name, inOneTurn(create().parts))].join('');
  assert.ok(json === jsonText(messageToJson(name, decodeMessage(name, expected))), `${name} differs as JSON`);
}

it('large results have the same protobuf and JSON encoding for etcd clients', () => {
  const results = { Range: RANGE, DeleteRange: DELETE, Put: PUT, Txn: NESTED } as const;
  for (const [method, result] of Object.entries(results))
    assertSameMessage(
      `etcdserverpb.${method}Response` as MessageName,
      writeKvReply(new MessageWriter(), HEADER, 9, result),
      () => largeKvReply(HEADER, 9, result, undefined),
    );
  const head = { header: HEADER.at(9), ID: '7', TTL: 5, grantedTTL: 6 };
  const keys = pairs(600).map(({ key }) => key);
  const ttl = 'etcdserverpb.LeaseTimeToLiveResponse';
  const lease = { kind: 'lease', id: '7', ttlSeconds: 6, remainingSeconds: 5, keys } as const;
  assertSameMessage(ttl, encodeMessage(ttl, { ...head, keys }), () => largeLeaseReply(encodeMessage(ttl, head), lease));
  const list = 'etcdserverpb.LeaseLeasesResponse';
  const { header } = head;
  assertSameMessage(list, encodeMessage(list, { header, leases: LEASES.map((ID) => ({ ID })) }), () =>
    largeLeaseReply(encodeMessage(list, { header }), { kind: 'leases', ids: LEASES }),
  );
});

it('large results decode to the same funk.v1.Kv messages', () => {
  const exchange = serviceDefinition('funk.v1.Kv')['Exchange'];
  assert(exchange !== undefined);
  for (const result of [RANGE, DELETE, PUT, TXN]) {
    const done = { kind: 'done', revision: 9, result } as const;
    const whole = exchange.responseSerialize({
      answers: [{ ...toKvResponseMessage({ kind: 'openSession' }, done), id: 4 }],
    });
    assert.deepEqual(exchange.responseDeserialize(encode(largeResponse(done, 4))), exchange.responseDeserialize(whole));
  }
});

it('large results reach another node or thread unchanged', () => {
  const answers = [
    ...[RANGE, NESTED].map((result) => ({ kind: 'done', revision: 9, result }) as const),
    { kind: 'done', revision: 9, result: { kind: 'leases', ids: LEASES } } as const,
  ];
  for (const answer of answers) {
    const assembler = new ResponseAssembler();
    const chunks = responseChunks(answer);
    for (let isLast = false; !isLast;) {
      const next = chunks.next();
      assembler.add(next.value);
      isLast = next.done === true;
    }
    assert.deepEqual(assembler.finish(), answer);
  }
});
