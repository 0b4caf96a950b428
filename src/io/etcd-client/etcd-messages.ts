/** Converts the store's requests and responses to and from etcd v3 API messages. */
import { unreachable } from '../../base/assert.ts';
import type {
  Compare,
  Event,
  KeyValue as KeyValueMessage,
  RangeRequest,
  RequestOp,
  ResponseOp,
  TxnRequest,
  WatchCreateRequest,
} from '../../gen/etcd-messages.ts';
import type {
  KeyValue,
  KvEvent,
  KvRelation,
  KvResult,
  StoreCompare,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { MessageInit } from '../../wire/etcd/message-codec.ts';

const FILTERS = { put: 'NOPUT', delete: 'NODELETE' } as const;
const ORDERS = { ascend: 'ASCEND', descend: 'DESCEND' } as const;
const TARGETS = {
  key: 'KEY',
  version: 'VERSION',
  createRevision: 'CREATE',
  modRevision: 'MOD',
  value: 'VALUE',
} as const;
const RELATIONS: Readonly<Record<KvRelation, 'EQUAL' | 'NOT_EQUAL' | 'LESS' | 'GREATER'>> = {
  equal: 'EQUAL',
  notEqual: 'NOT_EQUAL',
  less: 'LESS',
  greater: 'GREATER',
};

export function rangeRequest(query: StoreQuery): MessageInit<RangeRequest> {
  const { order, target } = query;
  if (order === undefined && target === undefined) return query;
  return { ...query, sortOrder: order && ORDERS[order], sortTarget: target && TARGETS[target] };
}

export function txnRequest({ compares, success, failure }: StoreTransaction): MessageInit<TxnRequest> {
  return { compare: compares.map(toCompare), success: success.map(toRequestOp), failure: failure.map(toRequestOp) };
}

export function watchRequest(request: WatchRequest): MessageInit<WatchCreateRequest> {
  const { key, rangeEnd, prevKv, startRevision, without = [] } = request;
  return { key, rangeEnd, prevKv, startRevision, filters: without.map((kind) => FILTERS[kind]) };
}

function toRequestOp(operation: StoreOperation): MessageInit<RequestOp> {
  switch (operation.kind) {
    case 'put':
      return { requestPut: operation };
    case 'delete':
      return { requestDeleteRange: operation };
    case 'range':
      return { requestRange: rangeRequest(operation) };
    case 'txn':
      return { requestTxn: txnRequest(operation) };
    default:
      return unreachable(operation);
  }
}

function toCompare(compare: StoreCompare): MessageInit<Compare> {
  const { key, rangeEnd } = compare;
  const result = RELATIONS[compare.relation];
  switch (compare.target) {
    case 'version':
      return { key, rangeEnd, result, target: 'VERSION', version: compare.operand };
    case 'createRevision':
      return { key, rangeEnd, result, target: 'CREATE', createRevision: compare.operand };
    case 'modRevision':
      return { key, rangeEnd, result, target: 'MOD', modRevision: compare.operand };
    case 'value':
      return { key, rangeEnd, result, target: 'VALUE', value: compare.operand };
    case 'lease':
      return { key, rangeEnd, result, target: 'LEASE', lease: compare.operand };
    default:
      return unreachable(compare);
  }
}

export function toKvResult(response: ResponseOp): KvResult {
  const { responseRange, responsePut, responseDeleteRange, responseTxn } = response;
  if (responseRange) {
    const { kvs, more, count } = responseRange;
    return { kind: 'range', kvs: kvs.map(toKeyValue), more, count };
  }
  if (responseDeleteRange) {
    const { deleted, prevKvs } = responseDeleteRange;
    return { kind: 'delete', deleted, prevs: prevKvs.map(toKeyValue) };
  }
  if (responseTxn)
    return { kind: 'txn', succeeded: responseTxn.succeeded, results: responseTxn.responses.map(toKvResult) };
  return { kind: 'put', prev: responsePut?.prevKv ? toKeyValue(responsePut.prevKv) : undefined };
}

export function toKeyValue({ key, value, createRevision, modRevision, version, lease }: KeyValueMessage): KeyValue {
  if (lease === '0') return { key, value, createRevision, modRevision, version };
  return { key, value, createRevision, modRevision, version, lease };
}

export function toKvEvent({ type, kv, prevKv }: Event): KvEvent {
  const current = kv === undefined ? EMPTY_KEY_VALUE : toKeyValue(kv);
  return { kind: type === 'PUT' ? 'put' : 'delete', kv: current, ...(prevKv && { prev: toKeyValue(prevKv) }) };
}

/** A fallback for a field that is optional in protobuf, although etcd always sends it. */
const EMPTY_KEY_VALUE: KeyValue = {
  key: new Uint8Array(0),
  value: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
};
