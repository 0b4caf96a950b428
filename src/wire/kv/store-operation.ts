/**
 * Encodes operations from etcd clients. Operations that `node.kv` also supports use the same type numbers in both
 * encodings. Type numbers are append-only, because the log outlives the version that wrote it.
 */
import { unreachable } from '../../base/assert.ts';
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { KvRelation, StoreCompare, StoreOperation, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import { readLease, writeLease } from './lease.ts';
import { KV_TXN_PARTS_MAX, LARGE_TXN_PARTS_MAX } from './limits.ts';

const PUT = 1;
const DELETE = 2;
const RANGE = 3;
const TXN = 4;
/** A transaction with a higher operation limit. It requires the `etcd-3.5` feature. */
const LARGE_TXN = 5;

export const RELATIONS: readonly KvRelation[] = ['equal', 'notEqual', 'less', 'greater'];
const COMPARE_TARGETS: readonly StoreCompare['target'][] = [
  'version',
  'createRevision',
  'modRevision',
  'value',
  'lease',
];
const ORDERS: readonly StoreQuery['order'][] = [undefined, 'ascend', 'descend'];
const TARGETS: readonly StoreQuery['target'][] = ['key', 'version', 'createRevision', 'modRevision', 'value'];

export function writeStoreOperation(out: ByteWriter, operation: StoreOperation): void {
  switch (operation.kind) {
    case 'put': {
      const { prevKv, ignoreValue = false, ignoreLease = false, lease = NO_LEASE } = operation;
      writeFlags(out.u8(PUT), [prevKv, ignoreValue, ignoreLease]);
      writeLease(out, lease);
      out.blob(operation.key).blob(operation.value);
      return;
    }
    case 'delete':
      out.u8(DELETE).bool(operation.prevKv).blob(operation.key).blob(operation.rangeEnd);
      return;
    case 'range':
      writeStoreQuery(out.u8(RANGE), operation);
      return;
    case 'txn':
      writeTransaction(out.u8(operation.isLarge === true ? LARGE_TXN : TXN), operation);
      return;
    default:
      unreachable(operation);
  }
}

/**
 * Reads an operation. Keys and values are views into the reader's buffer. Throws {@link DecodeError} if the data is
 * malformed.
 */
export function readStoreOperation(reader: ByteReader, depth = 0, partsMax: number = KV_TXN_PARTS_MAX): StoreOperation {
  const kind = reader.u8();
  switch (kind) {
    case PUT: {
      const flags = readFlags(reader, 3);
      const prevKv = (flags & 1) !== 0;
      const ignoreValue = (flags & 2) !== 0;
      const ignoreLease = (flags & 4) !== 0;
      const lease = readLease(reader);
      return { kind: 'put', lease, key: reader.blob(), value: reader.blob(), prevKv, ignoreValue, ignoreLease };
    }
    case DELETE: {
      const prevKv = reader.bool();
      return { kind: 'delete', key: reader.blob(), rangeEnd: reader.blob(), prevKv };
    }
    case RANGE:
      return readRange(reader);
    case TXN:
      if (depth > KV_TXN_PARTS_MAX) throw new DecodeError('transactions are nested too deeply');
      return readTransaction(reader, depth + 1, partsMax);
    case LARGE_TXN:
      if (depth > 0) throw new DecodeError('a nested transaction must not set its own operation limit');
      return { ...readTransaction(reader, 1, LARGE_TXN_PARTS_MAX), isLarge: true };
    default:
      throw new DecodeError(`unknown key operation ${kind}`);
  }
}

/** Reads the start of an encoded operation, and returns whether it is a put that includes its value. */
export function startsWithPutOfValue(reader: ByteReader): boolean {
  return reader.u8() === PUT && (reader.u8() & 2) === 0;
}

/** Returns whether the first byte of an encoded operation marks a transaction with `isLarge`. */
export function isLargeTransactionType(firstByte: number | undefined): boolean {
  return firstByte === LARGE_TXN;
}

export function writeStoreQuery(out: ByteWriter, query: StoreQuery): void {
  const { revision = 0, minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
  out.blob(query.key).blob(query.rangeEnd).varint(query.limit);
  writeFlags(out, [query.keysOnly, query.countOnly]);
  out
    .u8(ORDERS.indexOf(query.order))
    .u8(TARGETS.indexOf(query.target ?? 'key'))
    .varint(revision);
  out.varint(minModRevision).varint(maxModRevision).varint(minCreateRevision).varint(maxCreateRevision);
}

/** Like `readCompare`, this avoids object spreads, which would dominate the cost of applying a transaction. */
function readRange(reader: ByteReader): Extract<StoreOperation, { kind: 'range' }> {
  const key = reader.blob();
  const rangeEnd = reader.blob();
  const limit = reader.varint();
  const flags = readFlags(reader, 2);
  const order = reader.u8();
  const target = TARGETS[reader.u8()];
  if (order >= ORDERS.length || target === undefined) throw new DecodeError('unknown sort order in a range request');
  return {
    kind: 'range',
    key,
    rangeEnd,
    limit,
    keysOnly: (flags & 1) !== 0,
    countOnly: (flags & 2) !== 0,
    order: ORDERS[order],
    target,
    revision: reader.varint(),
    minModRevision: reader.varint(),
    maxModRevision: reader.varint(),
    minCreateRevision: reader.varint(),
    maxCreateRevision: reader.varint(),
  };
}

function writeTransaction(out: ByteWriter, { compares, success, failure }: StoreTransaction): void {
  out.varint(compares.length);
  for (const compare of compares) writeCompare(out, compare);
  for (const branch of [success, failure]) {
    out.varint(branch.length);
    for (const operation of branch) writeStoreOperation(out, operation);
  }
}

function readTransaction(reader: ByteReader, depth: number, partsMax: number): StoreTransaction {
  const compares = readList(reader, partsMax, () => readCompare(reader));
  const success = readList(reader, partsMax, () => readStoreOperation(reader, depth, partsMax));
  const failure = readList(reader, partsMax, () => readStoreOperation(reader, depth, partsMax));
  return { kind: 'txn', compares, success, failure };
}

function writeCompare(out: ByteWriter, compare: StoreCompare): void {
  out.u8(COMPARE_TARGETS.indexOf(compare.target)).u8(RELATIONS.indexOf(compare.relation));
  out.blob(compare.key).blob(compare.rangeEnd ?? EMPTY_BYTES);
  if (compare.target === 'value') out.blob(compare.operand);
  else if (compare.target === 'lease') writeLease(out, compare.operand);
  // Use a float, because clients may compare with a negative number.
  else out.f64(compare.operand);
}

function readCompare(reader: ByteReader): StoreCompare {
  const target = COMPARE_TARGETS[reader.u8()];
  const relation = RELATIONS[reader.u8()];
  if (target === undefined || relation === undefined) throw new DecodeError('unknown key comparison');
  const key = reader.blob();
  const rangeEnd = reader.blob();
  if (target === 'value') return { key, rangeEnd, relation, target, operand: reader.blob() };
  return target === 'lease'
    ? { key, rangeEnd, relation, target, operand: readLease(reader) }
    : { key, rangeEnd, relation, target, operand: reader.f64() };
}

export function readList<T>(reader: ByteReader, partsMax: number, readOne: () => T): T[] {
  const count = reader.count();
  if (count > partsMax) throw new DecodeError(`too many comparisons or operations in a transaction: ${count}`);
  const parts: T[] = [];
  for (let i = 0; i < count; i++) parts.push(readOne());
  return parts;
}

/** Writes one bit per flag, starting with the least significant bit. */
function writeFlags(out: ByteWriter, flags: readonly boolean[]): void {
  out.u8(flags.reduce((bits, flag, at) => bits + (flag ? 1 << at : 0), 0));
}

function readFlags(reader: ByteReader, count: number): number {
  const bits = reader.u8();
  if (bits >= 1 << count) throw new DecodeError(`unknown operation flags ${bits}`);
  return bits;
}
