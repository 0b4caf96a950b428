/** Converts the store's requests and responses to and from etcd v3 API messages. */
import { unreachable } from '../base/assert.ts';
import type {
  Compare,
  Event,
  KeyValue as KeyValueMessage,
  RangeRequest,
  RequestOp,
  ResponseOp,
  TxnRequest,
} from '../gen/etcd-messages.ts';
import type {
  KeyValue,
  KvEvent,
  KvRelation,
  KvResult,
  StoreCompare,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../model/kv.ts';
import type { MessageInit } from '../wire/etcd/message-codec.ts';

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

export function rangeRequest({ order, target, ...same }: StoreQuery): MessageInit<RangeRequest> {
  return {
    ...same,
    ...(order !== undefined && { sortOrder: ORDERS[order] }),
    ...(target !== undefined && { sortTarget: TARGETS[target] }),
  };
}

export function txnRequest({ compares, success, failure }: StoreTransaction): MessageInit<TxnRequest> {
  return { compare: compares.map(toCompare), success: success.map(toRequestOp), failure: failure.map(toRequestOp) };
}

function toRequestOp(operation: StoreOperation): MessageInit<RequestOp> {
  switch (operation.kind) {
    case 'put': {
      const { kind: _, ...requestPut } = operation;
      return { requestPut };
    }
    case 'delete': {
      const { kind: _, ...requestDeleteRange } = operation;
      return { requestDeleteRange };
    }
    case 'range': {
      const { kind: _, ...query } = operation;
      return { requestRange: rangeRequest(query) };
    }
    case 'txn':
      return { requestTxn: txnRequest(operation) };
    default:
      return unreachable(operation);
  }
}

function toCompare({ key, rangeEnd, relation, ...rest }: StoreCompare): MessageInit<Compare> {
  const common = { key, rangeEnd, result: RELATIONS[relation] };
  switch (rest.target) {
    case 'version':
      return { ...common, target: 'VERSION', version: rest.operand };
    case 'createRevision':
      return { ...common, target: 'CREATE', createRevision: rest.operand };
    case 'modRevision':
      return { ...common, target: 'MOD', modRevision: rest.operand };
    case 'value':
      return { ...common, target: 'VALUE', value: rest.operand };
    case 'lease':
      return { ...common, target: 'LEASE', lease: rest.operand };
    default:
      return unreachable(rest);
  }
}

export function toKvResult(answer: ResponseOp): KvResult {
  const { responseRange, responsePut, responseDeleteRange, responseTxn } = answer;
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
  const kv = { key, value, createRevision, modRevision, version };
  return lease === '0' ? kv : { ...kv, lease };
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
