/** Converts the store's requests and responses to and from the messages of etcd's v3 API. */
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
import type { Given } from '../wire/etcd/message-codec.ts';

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

export function rangeRequest({ order, target, ...same }: StoreQuery): Given<RangeRequest> {
  return {
    ...same,
    ...(order !== undefined && { sortOrder: ORDERS[order] }),
    ...(target !== undefined && { sortTarget: TARGETS[target] }),
  };
}

export function txnRequest({ compares, success, failure }: StoreTransaction): Given<TxnRequest> {
  return { compare: compares.map(compareOf), success: success.map(requestOf), failure: failure.map(requestOf) };
}

function requestOf(operation: StoreOperation): Given<RequestOp> {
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

function compareOf({ key, rangeEnd, relation, ...rest }: StoreCompare): Given<Compare> {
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

export function resultOf(answer: ResponseOp): KvResult {
  const { responseRange, responsePut, responseDeleteRange, responseTxn } = answer;
  if (responseRange) {
    const { kvs, more, count } = responseRange;
    return { kind: 'range', kvs: kvs.map(keyValueOf), more, count };
  }
  if (responseDeleteRange) {
    const { deleted, prevKvs } = responseDeleteRange;
    return { kind: 'delete', deleted, prevs: prevKvs.map(keyValueOf) };
  }
  if (responseTxn)
    return { kind: 'txn', succeeded: responseTxn.succeeded, results: responseTxn.responses.map(resultOf) };
  return { kind: 'put', prev: responsePut?.prevKv ? keyValueOf(responsePut.prevKv) : undefined };
}

export function keyValueOf({ key, value, createRevision, modRevision, version, lease }: KeyValueMessage): KeyValue {
  const kv = { key, value, createRevision, modRevision, version };
  return lease === '0' ? kv : { ...kv, lease };
}

export function eventOf({ type, kv, prevKv }: Event): KvEvent {
  const told = kv === undefined ? NOTHING : keyValueOf(kv);
  return { kind: type === 'PUT' ? 'put' : 'delete', kv: told, ...(prevKv && { prev: keyValueOf(prevKv) }) };
}

/** A fallback for a field that is optional in protobuf, although etcd always sends it. */
const NOTHING: KeyValue = {
  key: new Uint8Array(0),
  value: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
};
