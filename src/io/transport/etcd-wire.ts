/** Converts messages of etcd's v3 API. */
import { fromJSON } from '@grpc/proto-loader';
import { plainBytes } from '../../base/bytes.ts';
import type {
  EtcdAnswer,
  EtcdEvent,
  EtcdGuard,
  EtcdKeyValue,
  EtcdRequest,
  KeyRange,
} from '../../core/etcd-backend/messages.ts';
import type { AuthDefinition } from '../../gen/etcdserverpb/Auth.ts';
import type { Compare } from '../../gen/etcdserverpb/Compare.ts';
import type { KVDefinition } from '../../gen/etcdserverpb/KV.ts';
import type { LeaseDefinition } from '../../gen/etcdserverpb/Lease.ts';
import type { RangeResponse__Output } from '../../gen/etcdserverpb/RangeResponse.ts';
import type { ResponseHeader__Output } from '../../gen/etcdserverpb/ResponseHeader.ts';
import type { TxnRequest } from '../../gen/etcdserverpb/TxnRequest.ts';
import type { TxnResponse__Output } from '../../gen/etcdserverpb/TxnResponse.ts';
import type { WatchDefinition } from '../../gen/etcdserverpb/Watch.ts';
import type { WatchResponse__Output } from '../../gen/etcdserverpb/WatchResponse.ts';
import type { KeyValue__Output } from '../../gen/mvccpb/KeyValue.ts';
import { ETCD_DEFINITIONS } from '../../gen/etcd-definitions.ts';

/** The same as in scripts/generate-types.mjs. */
const LOADING = { longs: Number, enums: String, defaults: true, oneofs: true } as const;

/** The parts of a loaded protobuf definition that a call needs. */
export interface Method<Request, Response> {
  readonly path: string;
  readonly requestSerialize: (request: Request) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => Response;
}

export interface Methods {
  readonly kv: KVDefinition;
  readonly watch: WatchDefinition;
  readonly lease: LeaseDefinition;
  readonly auth: AuthDefinition;
}

export function loadMethods(): Methods {
  const loaded = fromJSON(ETCD_DEFINITIONS, LOADING);
  const service = (name: string): unknown => loaded[`etcdserverpb.${name}`];
  return {
    kv: service('KV') as KVDefinition,
    watch: service('Watch') as WatchDefinition,
    lease: service('Lease') as LeaseDefinition,
    auth: service('Auth') as AuthDefinition,
  };
}

export function bytesOf({ from, to }: KeyRange): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: Buffer.from(from), rangeEnd: Buffer.from(to) };
}

export function txnRequest({ guards, puts, deletes }: Extract<EtcdRequest, { kind: 'txn' }>): TxnRequest {
  return {
    compare: guards.map(compareOf),
    success: [
      ...puts.map(({ key, value, lease }) => ({
        requestPut: { key: Buffer.from(key), value, lease: lease ?? 0 },
        request: 'requestPut' as const,
      })),
      ...deletes.map((range) => ({
        requestDeleteRange: bytesOf(range),
        request: 'requestDeleteRange' as const,
      })),
    ],
  };
}

function compareOf(guard: EtcdGuard): Compare {
  const key = Buffer.from(guard.key);
  if ('value' in guard) return { result: 'EQUAL', target: 'VALUE', key, value: guard.value, targetUnion: 'value' };
  const { createRevision } = guard;
  return { result: 'EQUAL', target: 'CREATE', key, createRevision, targetUnion: 'createRevision' };
}

export function rangeAnswer({ header, kvs, more }: RangeResponse__Output): EtcdAnswer {
  return { kind: 'range', kvs: kvs.map(keyValueOf), more, ...headOf(header) };
}

export function txnAnswer({ header, succeeded }: TxnResponse__Output): EtcdAnswer {
  return { kind: 'txn', succeeded, ...headOf(header) };
}

export function leaseAnswer({ TTL }: { readonly TTL: number }): EtcdAnswer {
  return { kind: 'lease', ttlSeconds: TTL };
}

/** Cluster ids of etcd have 64 bits; the precision of a number is enough to compare them. */
function headOf(header: ResponseHeader__Output | null): { readonly revision: number; readonly store: number } {
  return { revision: header?.revision ?? 0, store: header?.clusterId ?? 0 };
}

function keyValueOf({ key, value, createRevision, modRevision, lease }: KeyValue__Output): EtcdKeyValue {
  return { key: key.toString(), value: plainBytes(value), createRevision, modRevision, lease };
}

export function eventsOf({ events: received }: WatchResponse__Output): {
  readonly events: EtcdEvent[];
  readonly revision: number;
} {
  const events: EtcdEvent[] = [];
  let revision = 0;
  for (const { type, kv } of received) {
    if (kv === null) continue;
    const { modRevision } = kv;
    if (modRevision > revision) revision = modRevision;
    if (type === 'PUT') events.push({ kind: 'put', kv: keyValueOf(kv) });
    else events.push({ kind: 'delete', key: kv.key.toString(), modRevision });
  }
  return { events, revision };
}
