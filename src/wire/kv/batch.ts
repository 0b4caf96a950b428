/**
 * Encodes the body of a `kv` command, which batches the requests from one turn of the event loop into one log entry
 * with a single timestamp. Each request is a length-prefixed byte string, so that nodes that forward or collect
 * requests do not need to decode them. Type numbers are append-only.
 */
import { unreachable } from '../../base/assert.ts';
import type { BytePool } from '../../base/byte-pool.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { AlarmChange } from '../../model/kv/alarm.ts';
import type { AuthChange } from '../../model/security/auth.ts';
import type {
  HistoryLimits,
  KvMutation,
  KvOperation,
  Lease,
  LeaseId,
  Revision,
  SessionMark,
  StoreOperation,
} from '../../model/kv/kv.ts';
import { readAlarm, writeAlarm } from './alarm.ts';
import { readAuthChange, writeAuthChange } from './auth-change.ts';
import { readLease, writeLease } from './lease.ts';
import { KV_BATCH_ITEMS_MAX, KV_REQUEST_BYTES_MAX, LARGE_REQUEST_BYTES_MAX, LEASE_CHECKPOINTS_MAX } from './limits.ts';
import { readMutation, startsWithPut, writeMutation } from './operation.ts';
import {
  isLargeTransactionType,
  readStoreOperation,
  startsWithPutOfValue,
  writeStoreOperation,
} from './store-operation.ts';

const FORMAT = 1;

const MUTATE = 1;
const MUTATE_IN_SESSION = 2;
const OPEN_SESSION = 3;
const CLOSE_SESSION = 4;
const EXPIRE_SESSIONS = 5;
const STORE = 6;
const COMPACT = 7;
const KEEP_HISTORY = 8;
const GRANT_LEASE = 9;
const REVOKE_LEASE = 10;
const EXPIRE_LEASE = 11;
const CHECKPOINT_LEASES = 12;
const AUTH = 13;
const ALARM = 14;
/** This type requires the `token-floor` feature. */
const RAISE_REVISION = 15;

export type KvItem =
  | { readonly kind: 'mutate'; readonly mutation: KvMutation; readonly session: SessionMark | undefined }
  | { readonly kind: 'openSession' }
  | { readonly kind: 'closeSession'; readonly session: number }
  /**
   * Expires sessions that have been idle for longer than `idleMs`. Only the leader writes this item, and it is ignored
   * if the entry's term differs from `term` (raft.md 6.5).
   */
  | { readonly kind: 'expireSessions'; readonly term: number; readonly idleMs: number }
  /** A request from an etcd client. */
  | { readonly kind: 'store'; readonly operation: StoreOperation }
  | { readonly kind: 'compact'; readonly revision: Revision }
  /** Skips to `revision` if the store is below it, and keeps the history. Only the leader writes this item. */
  | { readonly kind: 'raiseRevision'; readonly revision: Revision }
  /** Sets how much history is kept from now on. A new store does not keep any. */
  | { readonly kind: 'keepHistory'; readonly limits: HistoryLimits }
  | { readonly kind: 'grantLease'; readonly id: LeaseId; readonly ttlSeconds: number }
  /**
   * Revokes a lease. If `term` is set, the leader wrote this item because the lease expired, and it is ignored if the
   * entry's term differs.
   */
  | { readonly kind: 'revokeLease'; readonly id: LeaseId; readonly term: number | undefined }
  /**
   * Records each lease's remaining time for the next leader. Only the leader writes this item, and it is ignored if the
   * entry's term differs from `term`.
   */
  | { readonly kind: 'checkpointLeases'; readonly term: number; readonly leases: readonly LeaseCheckpoint[] }
  | { readonly kind: 'alarm'; readonly change: AlarmChange }
  /** A change to users or roles. */
  | { readonly kind: 'auth'; readonly change: AuthChange };

export type LeaseCheckpoint = Pick<Lease, 'id' | 'remainingMs'>;

export interface KvBatch {
  /** The Unix time in milliseconds, according to the leader that wrote the batch. */
  readonly timeMs: number;
  readonly items: readonly KvItem[];
}

export function encodeKvItem(item: KvItem, pool?: BytePool): Uint8Array {
  const size = estimateItemSize(item);
  const out = new ByteWriter(pool?.take(size) ?? size);
  switch (item.kind) {
    case 'mutate':
      if (item.session === undefined) out.u8(MUTATE);
      else {
        const { session, seq, ackedBelow } = item.session;
        out.u8(MUTATE_IN_SESSION).varint(session).varint(seq).varint(ackedBelow);
      }
      writeMutation(out, item.mutation);
      break;
    case 'openSession':
      out.u8(OPEN_SESSION);
      break;
    case 'closeSession':
      out.u8(CLOSE_SESSION).varint(item.session);
      break;
    case 'expireSessions':
      out.u8(EXPIRE_SESSIONS).varint(item.term).varint(item.idleMs);
      break;
    case 'store':
      writeStoreOperation(out.u8(STORE), item.operation);
      break;
    case 'compact':
      out.u8(COMPACT).varint(item.revision);
      break;
    case 'raiseRevision':
      out.u8(RAISE_REVISION).varint(item.revision);
      break;
    case 'keepHistory':
      writeLimits(out.u8(KEEP_HISTORY), item.limits);
      break;
    case 'grantLease':
      writeLease(out.u8(GRANT_LEASE), item.id);
      out.varint(item.ttlSeconds);
      break;
    case 'revokeLease':
      writeLease(out.u8(item.term === undefined ? REVOKE_LEASE : EXPIRE_LEASE), item.id);
      if (item.term !== undefined) out.varint(item.term);
      break;
    case 'checkpointLeases':
      out.u8(CHECKPOINT_LEASES).varint(item.term).varint(item.leases.length);
      for (const { id, remainingMs } of item.leases) {
        writeLease(out, id);
        out.varint(remainingMs);
      }
      break;
    case 'alarm':
      writeAlarm(out.u8(ALARM).bool(item.change.isRaised), item.change.alarm);
      break;
    case 'auth':
      writeAuthChange(out.u8(AUTH), item.change);
      break;
    default:
      unreachable(item);
  }
  return out.take();
}

/** Returns whether an encoded item is a request from an etcd client, or another item that belongs to the etcd API. */
export function isStoreItem(item: Uint8Array): boolean {
  return (item[0] ?? 0) >= STORE;
}

/** Returns whether an encoded item requires the `etcd-3.5` feature. */
export function isEtcd35Item(item: Uint8Array): boolean {
  if (item[0] !== STORE) return item[0] === ALARM;
  return item.length > KV_REQUEST_BYTES_MAX || isLargeTransactionType(item[1]);
}

/** Returns the size limit for an item that starts with this byte. Only operations from etcd clients can be large. */
export function itemBytesMax(firstByte: number | undefined): number {
  return firstByte === STORE ? LARGE_REQUEST_BYTES_MAX : KV_REQUEST_BYTES_MAX;
}

/** Returns whether an encoded item changes users, roles or tokens. */
export function isAuthItem(item: Uint8Array): boolean {
  return item[0] === AUTH;
}

export function isCompactItem(item: Uint8Array): boolean {
  return item[0] === COMPACT;
}

/** Returns whether an encoded item grants, revokes or checkpoints leases. */
export function isLeaseItem(item: Uint8Array): boolean {
  const kind = item[0] ?? 0;
  return kind >= GRANT_LEASE && kind <= CHECKPOINT_LEASES;
}

/**
 * Returns whether an encoded item is a single put that includes its value. The cost of applying such an item is bounded
 * by its size.
 */
export function isPlainPut(item: Uint8Array): boolean {
  const reader = new ByteReader(item);
  const kind = reader.u8();
  if (kind === STORE) return startsWithPutOfValue(reader);
  if (kind === MUTATE_IN_SESSION) readSessionMark(reader);
  return (kind === MUTATE || kind === MUTATE_IN_SESSION) && startsWithPut(reader);
}

/** Decodes an item. Keys and values are views into `bytes`. Throws {@link DecodeError} if the data is malformed. */
export function decodeKvItem(bytes: Uint8Array, partsMax?: number): KvItem {
  const reader = new ByteReader(bytes, 0, partsMax);
  const item = readItem(reader);
  reader.end();
  return item;
}

/** Encodes a batch and appends it to `out`. */
export function writeKvBatch(out: ByteWriter, timeMs: number, items: readonly Uint8Array[]): void {
  out.u8(FORMAT).varint(timeMs).varint(items.length);
  for (const item of items) out.blob(item);
}

/**
 * Decodes a batch. Throws {@link DecodeError} if it is invalid, because a replica must stop if it cannot read an entry
 * that the others apply.
 */
export function decodeKvBatch(bytes: Uint8Array): KvBatch {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== FORMAT) throw new DecodeError(`key-value batch format ${format} is unknown`);
  const timeMs = reader.varint();
  const count = reader.varint();
  if (count > KV_BATCH_ITEMS_MAX) throw new DecodeError(`too many requests in one batch: ${count}`);
  const items: KvItem[] = [];
  for (let i = 0; i < count; i++) {
    const end = reader.varint() + reader.at;
    if (end - reader.at > itemBytesMax(bytes[reader.at])) throw new DecodeError('a request in a batch is too large');
    items.push(readItem(reader));
    if (reader.at !== end) throw new DecodeError("a batched request's length does not match its header");
  }
  reader.end();
  return { timeMs, items };
}

function readItem(reader: ByteReader): KvItem {
  const kind = reader.u8();
  switch (kind) {
    case MUTATE:
      return { kind: 'mutate', mutation: readMutation(reader), session: undefined };
    case MUTATE_IN_SESSION: {
      const session = readSessionMark(reader);
      return { kind: 'mutate', mutation: readMutation(reader), session };
    }
    case OPEN_SESSION:
      return { kind: 'openSession' };
    case CLOSE_SESSION:
      return { kind: 'closeSession', session: reader.varint() };
    case EXPIRE_SESSIONS:
      return { kind: 'expireSessions', term: reader.varint(), idleMs: reader.varint() };
    case STORE:
      return { kind: 'store', operation: readStoreOperation(reader) };
    case COMPACT:
      return { kind: 'compact', revision: reader.varint() };
    case RAISE_REVISION:
      return { kind: 'raiseRevision', revision: reader.varint() };
    case KEEP_HISTORY:
      return { kind: 'keepHistory', limits: readLimits(reader) };
    case GRANT_LEASE:
      return { kind: 'grantLease', id: readLease(reader), ttlSeconds: reader.varint() };
    case REVOKE_LEASE:
      return { kind: 'revokeLease', id: readLease(reader), term: undefined };
    case EXPIRE_LEASE:
      return { kind: 'revokeLease', id: readLease(reader), term: reader.varint() };
    case CHECKPOINT_LEASES:
      return { kind: 'checkpointLeases', term: reader.varint(), leases: readCheckpoints(reader) };
    case ALARM:
      return { kind: 'alarm', change: { isRaised: reader.bool(), alarm: readAlarm(reader) } };
    case AUTH:
      return { kind: 'auth', change: readAuthChange(reader) };
    default:
      throw new DecodeError(`unknown key-value request type ${kind}`);
  }
}

/** Returns the session mark of an encoded item, if it has one. */
export function sessionMarkOf(item: Uint8Array): SessionMark | undefined {
  const reader = new ByteReader(item);
  return reader.u8() === MUTATE_IN_SESSION ? readSessionMark(reader) : undefined;
}

export function readSessionMark(reader: ByteReader): SessionMark {
  return { session: reader.varint(), seq: reader.varint(), ackedBelow: reader.varint() };
}

function readCheckpoints(reader: ByteReader): LeaseCheckpoint[] {
  const count = reader.varint();
  if (count > LEASE_CHECKPOINTS_MAX) throw new DecodeError(`too many leases in one request: ${count}`);
  const leases: LeaseCheckpoint[] = [];
  for (let i = 0; i < count; i++) leases.push({ id: readLease(reader), remainingMs: reader.varint() });
  return leases;
}

export function writeLimits(out: ByteWriter, { revisions, ageMs, bytes }: HistoryLimits): void {
  out.varint(revisions).varint(ageMs).varint(bytes);
}

export function readLimits(reader: ByteReader): HistoryLimits {
  return { revisions: reader.varint(), ageMs: reader.varint(), bytes: reader.varint() };
}

/** Estimates the encoded size, so that the writer rarely has to grow. */
function estimateItemSize(item: KvItem): number {
  if (item.kind !== 'mutate' && item.kind !== 'store') return 24;
  return 32 + estimateOperationSize(item.kind === 'mutate' ? item.mutation : item.operation);
}

function estimateOperationSize(operation: KvMutation | KvOperation | StoreOperation): number {
  if (operation.kind === 'put') return operation.key.length + operation.value.length + 16;
  if (operation.kind !== 'txn') return operation.key.length + operation.rangeEnd.length + 24;
  let size = 0;
  for (const { key } of operation.compares) size += key.length + 48;
  for (const inner of operation.success) size += estimateOperationSize(inner);
  for (const inner of operation.failure) size += estimateOperationSize(inner);
  return size;
}
