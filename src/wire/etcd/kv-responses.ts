/**
 * Decodes the responses that contain many keys, for clients. Unlike the generic codec, it returns keys as views into
 * the message, and omits the headers inside a transaction.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type {
  DeleteRangeResponse,
  Event,
  KeyValue,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  ResponseOp,
  TxnResponse,
  WatchResponse,
} from '../../gen/etcd-messages.ts';
import { FieldReader } from './field-reader.ts';

type Draft<T> = { -readonly [Key in keyof T]: T[Key] extends readonly (infer Item)[] ? Item[] : T[Key] };

export function readTxnResponse(bytes: Uint8Array, isNested = false): TxnResponse {
  const txn: Draft<TxnResponse> = { header: undefined, succeeded: false, responses: [] };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1 && !isNested) txn.header = readHeader(reader.bytes());
    else if (reader.field === 2) txn.succeeded = reader.bool();
    else if (reader.field === 3) txn.responses.push(readOperation(reader.bytes()));
    else reader.skip();
  }
  return txn;
}

export function readRangeResponse(bytes: Uint8Array, isNested = false): RangeResponse {
  const range: Draft<RangeResponse> = { header: undefined, kvs: [], more: false, count: 0 };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1 && !isNested) range.header = readHeader(reader.bytes());
    else if (reader.field === 2) range.kvs.push(readKeyValue(reader.bytes()));
    else if (reader.field === 3) range.more = reader.bool();
    else if (reader.field === 4) range.count = reader.int64();
    else reader.skip();
  }
  return range;
}

export function readWatchResponse(bytes: Uint8Array): WatchResponse {
  const watch: Draft<WatchResponse> = {
    header: undefined,
    watchId: '0',
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
    events: [],
  };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 11) watch.events.push(readEvent(reader.bytes()));
    else if (reader.field === 1) watch.header = readHeader(reader.bytes());
    else if (reader.field === 2) watch.watchId = reader.int64Text();
    else if (reader.field === 3) watch.created = reader.bool();
    else if (reader.field === 4) watch.canceled = reader.bool();
    else if (reader.field === 5) watch.compactRevision = reader.int64();
    else if (reader.field === 6) watch.cancelReason = reader.text();
    else if (reader.field === 7) watch.fragment = reader.bool();
    else reader.skip();
  }
  return watch;
}

function readHeader(bytes: Uint8Array): ResponseHeader {
  const header: Draft<ResponseHeader> = { clusterId: '0', memberId: '0', revision: 0, raftTerm: 0 };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) header.clusterId = reader.uint64Text();
    else if (reader.field === 2) header.memberId = reader.uint64Text();
    else if (reader.field === 3) header.revision = reader.int64();
    else if (reader.field === 4) header.raftTerm = reader.uint64();
    else reader.skip();
  }
  return header;
}

function readOperation(bytes: Uint8Array): ResponseOp {
  const operation: Draft<ResponseOp> = {};
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) operation.responseRange = readRangeResponse(reader.bytes(), true);
    else if (reader.field === 2) operation.responsePut = readPut(reader.bytes());
    else if (reader.field === 3) operation.responseDeleteRange = readDeletion(reader.bytes());
    else if (reader.field === 4) operation.responseTxn = readTxnResponse(reader.bytes(), true);
    else reader.skip();
  }
  return operation;
}

function readPut(bytes: Uint8Array): PutResponse {
  const put: Draft<PutResponse> = {};
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 2) put.prevKv = readKeyValue(reader.bytes());
    else reader.skip();
  }
  return put;
}

function readDeletion(bytes: Uint8Array): DeleteRangeResponse {
  const deletion: Draft<DeleteRangeResponse> = { deleted: 0, prevKvs: [] };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 2) deletion.deleted = reader.int64();
    else if (reader.field === 3) deletion.prevKvs.push(readKeyValue(reader.bytes()));
    else reader.skip();
  }
  return deletion;
}

function readEvent(bytes: Uint8Array): Event {
  const event: Draft<Event> = { type: 'PUT', kv: undefined, prevKv: undefined };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) event.type = reader.uint32() === 0 ? 'PUT' : 'DELETE';
    else if (reader.field === 2) event.kv = readKeyValue(reader.bytes());
    else if (reader.field === 3) event.prevKv = readKeyValue(reader.bytes());
    else reader.skip();
  }
  return event;
}

function readKeyValue(bytes: Uint8Array): KeyValue {
  const kv: Draft<KeyValue> = {
    key: EMPTY_BYTES,
    createRevision: 0,
    modRevision: 0,
    version: 0,
    value: EMPTY_BYTES,
    lease: '0',
  };
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) kv.key = reader.bytes();
    else if (reader.field === 2) kv.createRevision = reader.int64();
    else if (reader.field === 3) kv.modRevision = reader.int64();
    else if (reader.field === 4) kv.version = reader.int64();
    else if (reader.field === 5) kv.value = reader.bytes().slice();
    else if (reader.field === 6) kv.lease = reader.int64Text();
    else reader.skip();
  }
  return kv;
}
