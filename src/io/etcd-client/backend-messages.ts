/** Adapts the etcd backend's messages, which have string keys and numeric lease IDs, to the etcd client's types. */
import type {
  EtcdResponse,
  EtcdEvent,
  EtcdGuard,
  EtcdKeyValue,
  EtcdPut,
  EtcdRequest,
  KeyRange,
} from '../../core/etcd-backend/messages.ts';
import type { RangeResponse, ResponseHeader, TxnResponse } from '../../gen/etcd-messages.ts';
import type { KeyValue, KvEvent, StoreCompare, StoreOperation, StoreTransaction } from '../../model/kv/kv.ts';

export function encodeKeyRange({ from, to }: KeyRange): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: Buffer.from(from), rangeEnd: Buffer.from(to) };
}

export function toTransaction({ guards, puts, deletes }: Extract<EtcdRequest, { kind: 'txn' }>): StoreTransaction {
  const success = [...puts.map(toPut), ...deletes.map(toDeletion)];
  return { kind: 'txn', compares: guards.map(toCompare), success, failure: [] };
}

function toPut({ key, value, lease = 0 }: EtcdPut): StoreOperation {
  return { kind: 'put', key: Buffer.from(key), value, lease: String(lease), prevKv: false };
}

function toDeletion(range: KeyRange): StoreOperation {
  return { kind: 'delete', ...encodeKeyRange(range), prevKv: false };
}

function toCompare(guard: EtcdGuard): StoreCompare {
  const key = Buffer.from(guard.key);
  if ('value' in guard) return { key, relation: 'equal', target: 'value', operand: guard.value };
  return { key, relation: 'equal', target: 'createRevision', operand: guard.createRevision };
}

export function rangeResponse({ header, kvs, more }: RangeResponse): EtcdResponse {
  return { kind: 'range', kvs: kvs.map(toBackendKeyValue), more, ...parseHeader(header) };
}

export function txnResponse({ header, succeeded }: TxnResponse): EtcdResponse {
  return { kind: 'txn', succeeded, ...parseHeader(header) };
}

export function leaseResponse({ TTL }: { readonly TTL: number }): EtcdResponse {
  return { kind: 'lease', ttlSeconds: TTL };
}

/** etcd cluster IDs are 64-bit integers, but a JavaScript number is precise enough to compare them. */
function parseHeader(header: ResponseHeader | undefined): { readonly revision: number; readonly store: number } {
  return { revision: header?.revision ?? 0, store: Number(header?.clusterId ?? 0) };
}

function toBackendKeyValue({ key, value, createRevision, modRevision, lease }: KeyValue): EtcdKeyValue {
  return { key: Buffer.from(key).toString(), value, createRevision, modRevision, lease: Number(lease ?? 0) };
}

export function toBackendEvent({ kind, kv }: KvEvent): EtcdEvent {
  const converted = toBackendKeyValue(kv);
  return kind === 'put' ? { kind, kv: converted } : { kind, key: converted.key, modRevision: kv.modRevision };
}
