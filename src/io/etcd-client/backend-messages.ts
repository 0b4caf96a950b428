/** Converts messages to and from etcd's v3 API. */
import type {
  EtcdAnswer,
  EtcdEvent,
  EtcdGuard,
  EtcdKeyValue,
  EtcdRequest,
  KeyRange,
} from '../../core/etcd-backend/messages.ts';
import type {
  Compare,
  Event,
  KeyValue,
  RangeResponse,
  ResponseHeader,
  TxnRequest,
  TxnResponse,
} from '../../gen/etcd-messages.ts';
import type { MessageInit } from '../../wire/etcd/message-codec.ts';

export function encodeKeyRange({ from, to }: KeyRange): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: Buffer.from(from), rangeEnd: Buffer.from(to) };
}

export function txnRequest({ guards, puts, deletes }: Extract<EtcdRequest, { kind: 'txn' }>): MessageInit<TxnRequest> {
  return {
    compare: guards.map(toCompare),
    success: [
      ...puts.map(({ key, value, lease }) => ({
        requestPut: { key: Buffer.from(key), value, lease: String(lease ?? 0) },
      })),
      ...deletes.map((range) => ({
        requestDeleteRange: encodeKeyRange(range),
      })),
    ],
  };
}

function toCompare(guard: EtcdGuard): MessageInit<Compare> {
  const key = Buffer.from(guard.key);
  if ('value' in guard) return { result: 'EQUAL', target: 'VALUE', key, value: guard.value };
  const { createRevision } = guard;
  return { result: 'EQUAL', target: 'CREATE', key, createRevision };
}

export function rangeAnswer({ header, kvs, more }: RangeResponse): EtcdAnswer {
  return { kind: 'range', kvs: kvs.map(toKeyValue), more, ...parseHeader(header) };
}

export function txnAnswer({ header, succeeded }: TxnResponse): EtcdAnswer {
  return { kind: 'txn', succeeded, ...parseHeader(header) };
}

export function leaseAnswer({ TTL }: { readonly TTL: number }): EtcdAnswer {
  return { kind: 'lease', ttlSeconds: TTL };
}

/** etcd cluster IDs are 64-bit integers, but a JavaScript number is precise enough to compare them. */
function parseHeader(header: ResponseHeader | undefined): { readonly revision: number; readonly store: number } {
  return { revision: header?.revision ?? 0, store: Number(header?.clusterId ?? 0) };
}

function toKeyValue({ key, value, createRevision, modRevision, lease }: KeyValue): EtcdKeyValue {
  return { key: decodeKey(key), value, createRevision, modRevision, lease: Number(lease) };
}

export function parseWatchEvents(received: readonly Event[]): EtcdEvent[] {
  const events: EtcdEvent[] = [];
  for (const { type, kv } of received) {
    if (kv === undefined) continue;
    if (type === 'PUT') events.push({ kind: 'put', kv: toKeyValue(kv) });
    else events.push({ kind: 'delete', key: decodeKey(kv.key), modRevision: kv.modRevision });
  }
  return events;
}

function decodeKey(key: Uint8Array): string {
  return Buffer.from(key).toString();
}
