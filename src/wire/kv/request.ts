/** Encodes the key-value requests that one node forwards to another. Type numbers are append-only. */
import { unreachable } from '../../base/assert.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { EARLIER_WRITES_MAX, type StoreOperation, type WriteId } from '../../model/kv/kv.ts';
import type { StoreRequest } from '../../model/kv/store-request.ts';
import { decodeKvItem, isStoreItem, type KvItem } from './batch.ts';
import { readLease, writeLease } from './lease.ts';
import { readQuery, writeQuery } from './operation.ts';
import { isReadOnly } from './store-checks.ts';
import { readStoreOperation, writeStoreOperation } from './store-operation.ts';
import { FRAME_ITEMS_MAX, SHORT_KEY_BYTES_MAX } from './limits.ts';

const ITEM = 1;
const READ = 2;
const STORE_READ = 3;
const RENEW_LEASE = 4;
const READ_LEASE = 5;
const LIST_LEASES = 6;
const READ_AUTH = 7;
const PIPELINED_ITEM = 8;

/** The requests that only the leader can serve, because it tracks the remaining time of leases. */
export type LeaderLeaseRequest = Extract<StoreRequest, { kind: 'renewLease' | 'readLease' | 'listLeases' }>;

/** A forwarded request. A write is kept in its encoded form, exactly as it will appear in the log entry. */
export type ForwardedKvRequest =
  /** `after` lists the writes that this one must follow. It is not part of the log entry. */
  | { readonly kind: 'item'; readonly item: Uint8Array; readonly after?: readonly WriteId[] }
  | Extract<StoreRequest, { kind: 'read' }>
  /** The operation is read-only. */
  | Extract<StoreRequest, { kind: 'store' }>
  | LeaderLeaseRequest
  | Extract<StoreRequest, { kind: 'readAuth' }>;

export function isEtcdApiRequest(request: ForwardedKvRequest): boolean {
  return request.kind === 'item' ? isStoreItem(request.item) : request.kind !== 'read';
}

/** Returns true if only the nodes that support the `long-keys` feature can decode the request. */
export function hasLongKey(request: ForwardedKvRequest): boolean {
  if (request.kind === 'read') return isLong(request.query);
  if (request.kind !== 'item' || request.item.length <= SHORT_KEY_BYTES_MAX || isStoreItem(request.item)) return false;
  const item = decodeKvItem(request.item);
  if (item.kind !== 'mutate') return false;
  const { mutation } = item;
  if (mutation.kind !== 'txn') return isLong(mutation);
  return mutation.compares.some(isLong) || mutation.success.some(isLong) || mutation.failure.some(isLong);
}

function isLong({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }): boolean {
  return Math.max(key.length, rangeEnd?.length ?? 0) > SHORT_KEY_BYTES_MAX;
}

/** Returns the approximate size of an encoded request. */
export function estimateSize(request: ForwardedKvRequest): number {
  if (request.kind === 'item') return request.item.length + 16 * (request.after?.length ?? 0);
  if (request.kind === 'read') return sizeOfRange(request.query);
  return request.kind === 'store' ? sizeOfRead(request.operation) : 16;
}

function sizeOfRead(operation: StoreOperation): number {
  if (operation.kind !== 'txn') return sizeOfRange(operation);
  let size = 4;
  for (const compare of operation.compares)
    size += sizeOfRange(compare) + (compare.target === 'value' ? compare.operand.length : 0);
  for (const part of [...operation.success, ...operation.failure]) size += sizeOfRead(part);
  return size;
}

function sizeOfRange({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }): number {
  return key.length + (rangeEnd?.length ?? 0) + 32;
}

export function writeForwardedRequest(out: ByteWriter, request: ForwardedKvRequest): void {
  switch (request.kind) {
    case 'item':
      out.u8(request.after === undefined ? ITEM : PIPELINED_ITEM).blob(request.item);
      if (request.after !== undefined) writeWriteIds(out, request.after);
      return;
    case 'read':
      out.u8(READ).bool(request.consistency === 'stale');
      writeQuery(out, request.query);
      return;
    case 'store':
      writeStoreOperation(out.u8(STORE_READ).bool(request.consistency === 'stale'), request.operation);
      return;
    case 'renewLease':
      writeLease(out.u8(RENEW_LEASE), request.id);
      return;
    case 'readLease':
      writeLease(out.u8(READ_LEASE).bool(request.withKeys), request.id);
      return;
    case 'listLeases':
      out.u8(LIST_LEASES);
      return;
    case 'readAuth':
      out.u8(READ_AUTH);
      return;
    default:
      unreachable(request);
  }
}

/**
 * Reads a forwarded request. Throws {@link DecodeError} if it is invalid, because an item that the replicas cannot read
 * must not reach the log.
 */
export function readForwardedRequest(reader: ByteReader): ForwardedKvRequest {
  const form = reader.u8();
  switch (form) {
    case ITEM:
    case PIPELINED_ITEM: {
      const item = reader.blob();
      const read = decodeKvItem(item, FRAME_ITEMS_MAX);
      if (!isAllowedFromPeer(read)) throw new DecodeError(`a peer must not send requests of type ${read.kind}`);
      if (form === ITEM) return { kind: 'item', item };
      const after = readWriteIds(reader);
      checkWriteCount(after.length);
      return { kind: 'item', item, after };
    }
    case READ: {
      const consistency = reader.bool() ? 'stale' : 'linearizable';
      return { kind: 'read', query: readQuery(reader), consistency };
    }
    case STORE_READ: {
      const consistency = reader.bool() ? 'stale' : 'linearizable';
      const operation = readStoreOperation(reader);
      if (!isReadOnly(operation)) throw new DecodeError('a write was sent as a read');
      return { kind: 'store', operation, consistency };
    }
    case RENEW_LEASE:
      return { kind: 'renewLease', id: readLease(reader) };
    case READ_LEASE: {
      const withKeys = reader.bool();
      return { kind: 'readLease', withKeys, id: readLease(reader) };
    }
    case LIST_LEASES:
      return { kind: 'listLeases' };
    case READ_AUTH:
      return { kind: 'readAuth' };
    default:
      throw new DecodeError(`unknown key-value request type ${form}`);
  }
}

export function writeWriteIds(out: ByteWriter, writes: readonly WriteId[]): void {
  out.varint(writes.length);
  for (const { session, seq } of writes) out.varint(session).varint(seq);
}

export function readWriteIds(reader: ByteReader): WriteId[] {
  return Array.from({ length: reader.count() }, () => ({ session: reader.varint(), seq: reader.varint() }));
}

export function checkWriteCount(count: number): void {
  if (count > EARLIER_WRITES_MAX) throw new DecodeError(`a write can follow at most ${EARLIER_WRITES_MAX} others`);
}

/** Returns whether a peer may submit this item. Only the leader writes the other items. */
function isAllowedFromPeer(item: KvItem): boolean {
  switch (item.kind) {
    case 'mutate':
    case 'openSession':
    case 'closeSession':
    case 'store':
    case 'compact':
    case 'grantLease':
    case 'alarm':
    case 'auth':
    // Peers may submit this item because the cluster's first watch enables history, and that watch can start on any
    // node.
    case 'keepHistory':
      return true;
    case 'revokeLease':
      return item.term === undefined;
    case 'expireSessions':
    case 'checkpointLeases':
    case 'raiseRevision':
      return false;
    default:
      return unreachable(item);
  }
}

/** Throws {@link DecodeError} if the receiving node would not be able to decode the request. */
export function checkForwardedRequest(request: ForwardedKvRequest): void {
  const out = new ByteWriter(64);
  writeForwardedRequest(out, request);
  readForwardedRequest(new ByteReader(out.finish()));
}
