/**
 * Encodes the key-value store's replies, which are sent between nodes and stored in snapshots as part of sessions. Type
 * numbers are append-only.
 */
import { unreachable } from '../../base/assert.ts';
import { type ByteReader, type ByteWriter, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { KeyValue, KvReply, KvResult, KvStateRefusal } from '../../model/kv/kv.ts';
import type { LogIndex } from '../../model/ids.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import {
  isKvResult,
  responseFrom,
  type StoreRefusal,
  type StoreResponse,
  type StoreResult,
} from '../../model/kv/store-request.ts';
import { readAuthView, readList, writeAuthView } from './auth-view.ts';
import { readLease, writeLease } from './lease.ts';
import { KV_TXN_PARTS_MAX, LARGE_TXN_PARTS_MAX } from './limits.ts';

const STATE_REFUSALS: readonly KvStateRefusal[] = [
  'SESSION_EXPIRED',
  'SESSION_STALE',
  'SESSION_WINDOW',
  'SESSIONS_FULL',
  'REPLY_GONE',
  'INVALID',
  'NO_SPACE',
];
const REFUSALS: readonly StoreRefusal[] = ['NO_LEADER', 'BUSY', 'TOO_LARGE', 'STORAGE_FULL', 'NOT_A_MEMBER', 'STOPPED'];
const REASON_BYTES_MAX = 512;
const ELLIPSIS = '...';
/** This is added to a result's type number if each key is followed by its lease. */
const WITH_LEASES = 16;

type StoreOnlyResult = Exclude<StoreResult, KvResult>;

export type ForwardedResponse =
  | StoreResponse
  /** The read is large, so the forwarding node must serve it from its own replica once it has applied `index`. */
  | { readonly kind: 'readLocally'; readonly index: LogIndex };

/** Returns true if the code comes from the state machine, and not from a node that could not serve the request. */
export function isStateRefusal(code: StoreRefusal): code is StoreRefusal & KvStateRefusal {
  return !REFUSALS.includes(code);
}

export function writeKeyValue(out: ByteWriter, kv: KeyValue): void {
  out.blob(kv.key).varint(kv.createRevision).varint(kv.modRevision).varint(kv.version).blob(kv.value);
}

/** Reads a key-value pair. The key and value are views into the reader's buffer. */
export function readKeyValue(reader: ByteReader): KeyValue {
  const key = reader.blob();
  const createRevision = reader.varint();
  const modRevision = reader.varint();
  const version = reader.varint();
  return { key, value: reader.blob(), createRevision, modRevision, version };
}

export function writeReply(out: ByteWriter, reply: KvReply): void {
  if (reply.kind === 'refused') {
    out.u8(2).u8(STATE_REFUSALS.indexOf(reply.code)).text(reply.reason);
    return;
  }
  out.u8(1).varint(reply.revision);
  writeResult(out, reply.result);
}

/** Reads a reply. Throws {@link DecodeError} if the data is malformed. */
export function readReply(reader: ByteReader): KvReply {
  const kind = reader.u8();
  if (kind === 1) return { kind: 'done', revision: reader.varint(), result: readResult(reader, 0) };
  if (kind !== 2) throw new DecodeError(`unknown key-value reply type ${kind}`);
  const code = STATE_REFUSALS[reader.u8()];
  if (code === undefined) throw new DecodeError('unknown error code in a key-value reply');
  return { kind: 'refused', code, reason: reader.text(REASON_BYTES_MAX) };
}

export function writeResponse(out: ByteWriter, response: ForwardedResponse): void {
  switch (response.kind) {
    case 'done': {
      const { revision, result } = response;
      if (isKvResult(result)) writeReply(out.u8(1), { kind: 'done', revision, result });
      else writeStoreResult(out.u8(4).varint(revision), result);
      return;
    }
    case 'refused': {
      const { code, reason } = response;
      if (isStateRefusal(code)) writeReply(out.u8(1), { kind: 'refused', code, reason: fit(reason) });
      else out.u8(2).u8(REFUSALS.indexOf(code)).text(fit(reason));
      return;
    }
    case 'unknown': {
      const reason = fit(response.reason);
      if (response.isCommitted === true) writeReply(out.u8(1), { kind: 'refused', code: 'REPLY_GONE', reason });
      else out.u8(3).text(reason);
      return;
    }
    case 'readLocally':
      out.u8(5).varint(response.index);
      return;
    default:
      unreachable(response);
  }
}

/** Shortens a reason that the receiver would reject, together with all other responses in its frame. */
function fit(reason: string): string {
  if (reason.length * 3 <= REASON_BYTES_MAX || utf8(reason).length <= REASON_BYTES_MAX) return reason;
  const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(REASON_BYTES_MAX - ELLIPSIS.length));
  return reason.slice(0, read) + ELLIPSIS;
}

/** Reads the response to a forwarded request. Throws {@link DecodeError} if the data is malformed. */
export function readResponse(reader: ByteReader): ForwardedResponse {
  const kind = reader.u8();
  switch (kind) {
    case 1:
      return responseFrom(readReply(reader));
    case 2: {
      const code = REFUSALS[reader.u8()];
      if (code === undefined) throw new DecodeError('unknown error code for a rejected key-value request');
      return { kind: 'refused', code, reason: reader.text(REASON_BYTES_MAX) };
    }
    case 3:
      return { kind: 'unknown', reason: reader.text(REASON_BYTES_MAX) };
    case 4:
      return { kind: 'done', revision: reader.varint(), result: readStoreResult(reader) };
    case 5:
      return { kind: 'readLocally', index: reader.varint() as LogIndex };
    default:
      throw new DecodeError(`unknown key-value response type ${kind}`);
  }
}

function writeResult(out: ByteWriter, result: KvResult): void {
  switch (result.kind) {
    case 'put': {
      const prevs = result.prev === undefined ? [] : [result.prev];
      writeKvs(out.u8(1 + leasesFlag(prevs)), prevs);
      return;
    }
    case 'delete':
      writeKvs(out.u8(2 + leasesFlag(result.prevs)).varint(result.deleted), result.prevs);
      return;
    case 'range':
      writeKvs(
        out
          .u8(3 + leasesFlag(result.kvs))
          .bool(result.more)
          .varint(result.count),
        result.kvs,
      );
      return;
    case 'txn':
      out.u8(4).bool(result.succeeded).varint(result.results.length);
      for (const part of result.results) writeResult(out, part);
      return;
    case 'session':
      out.u8(5).varint(result.session);
      return;
    default:
      unreachable(result);
  }
}

function readResult(reader: ByteReader, depth: number): KvResult {
  const number = reader.u8();
  const hasLeases = number > WITH_LEASES;
  const kind = hasLeases ? number - WITH_LEASES : number;
  switch (kind) {
    case 1:
      return { kind: 'put', prev: readKvs(reader, hasLeases)[0] };
    case 2:
      return { kind: 'delete', deleted: reader.varint(), prevs: readKvs(reader, hasLeases) };
    case 3: {
      const more = reader.bool();
      const count = reader.varint();
      return { kind: 'range', more, count, kvs: readKvs(reader, hasLeases) };
    }
    case 4: {
      const succeeded = reader.bool();
      const count = reader.count();
      if (depth > KV_TXN_PARTS_MAX || count > LARGE_TXN_PARTS_MAX)
        throw new DecodeError('a transaction has too many results');
      return { kind: 'txn', succeeded, results: Array.from({ length: count }, () => readResult(reader, depth + 1)) };
    }
    case 5:
      return { kind: 'session', session: reader.varint() };
    default:
      throw new DecodeError(`unknown key-value result type ${number}`);
  }
}

function writeStoreResult(out: ByteWriter, result: StoreOnlyResult): void {
  switch (result.kind) {
    case 'done':
      out.u8(1);
      return;
    case 'lease':
      writeLease(out.u8(2), result.id);
      // Add 1, so that -1 is encoded as 0.
      out.varint(result.ttlSeconds).varint(result.remainingSeconds + 1);
      out.varint(result.keys.length);
      for (const key of result.keys) out.blob(key);
      return;
    case 'leases':
      out.u8(3).varint(result.ids.length);
      for (const id of result.ids) writeLease(out, id);
      return;
    case 'hash':
      out.u8(4).u32(result.hash).varint(result.compacted);
      return;
    case 'auth':
      writeAuthView(out.u8(5), result.auth);
      return;
    default:
      unreachable(result);
  }
}

function readStoreResult(reader: ByteReader): StoreOnlyResult {
  const number = reader.u8();
  switch (number) {
    case 1:
      return { kind: 'done' };
    case 2: {
      const lease = { id: readLease(reader), ttlSeconds: reader.varint(), remainingSeconds: reader.varint() - 1 };
      return { kind: 'lease', ...lease, keys: readList(reader, () => reader.blob()) };
    }
    case 3:
      return { kind: 'leases', ids: readList(reader, () => readLease(reader)) };
    case 4:
      return { kind: 'hash', hash: reader.u32(), compacted: reader.varint() };
    case 5:
      return { kind: 'auth', auth: readAuthView(reader) };
    default:
      throw new DecodeError(`unknown etcd result type ${number}`);
  }
}

export function leasesFlag(kvs: readonly KeyValue[]): number {
  return kvs.some(({ lease }) => lease !== undefined) ? WITH_LEASES : 0;
}

export function writeKvs(out: ByteWriter, kvs: readonly KeyValue[]): void {
  const hasLeases = leasesFlag(kvs) > 0;
  out.varint(kvs.length);
  for (const kv of kvs) {
    writeKeyValue(out, kv);
    if (hasLeases) writeLease(out, kv.lease ?? NO_LEASE);
  }
}

export function readKvs(reader: ByteReader, hasLeases: boolean): KeyValue[] {
  const count = reader.count();
  const kvs: KeyValue[] = [];
  for (let i = 0; i < count; i++) {
    const kv = readKeyValue(reader);
    const lease = hasLeases ? readLease(reader) : NO_LEASE;
    kvs.push(lease === NO_LEASE ? kv : { ...kv, lease });
  }
  return kvs;
}
