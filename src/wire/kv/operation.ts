/** Encodes operations on the key-value store. Type numbers are append-only, because new versions must read old logs. */
import { unreachable } from '../../base/assert.ts';
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { KvCompare, KvMutation, KvOperation, KvTransaction, RangeQuery } from '../../model/kv/kv.ts';
import { KV_REQUEST_BYTES_MAX, KV_TXN_PARTS_MAX } from './limits.ts';
import { readList, RELATIONS } from './store-operation.ts';

const PUT = 1;
const DELETE = 2;
const RANGE = 3;
const TXN = 4;

const TARGETS: readonly KvCompare['target'][] = ['version', 'createRevision', 'modRevision', 'value'];

const KEYS_ONLY = 1;
const COUNT_ONLY = 2;

const LIMITS: Limits = { parts: KV_TXN_PARTS_MAX, valueBytes: KV_REQUEST_BYTES_MAX };
type Limits = { readonly parts: number; readonly valueBytes: number };

export function writeMutation(out: ByteWriter, mutation: KvMutation): void {
  if (mutation.kind === 'txn') writeTransaction(out, mutation);
  else writeOperation(out, mutation);
}

/**
 * Reads a mutation. Keys and values are views into the reader's buffer. Throws {@link DecodeError} if the data is
 * malformed.
 */
export function readMutation(reader: ByteReader, limits: Limits = LIMITS): KvMutation {
  const kind = reader.u8();
  if (kind === TXN) return readTransaction(reader, limits);
  const operation = readOperationOf(kind, reader, limits);
  if (operation.kind === 'range') throw new DecodeError('expected a write operation, but got a range request');
  return operation;
}

/** Reads the start of an encoded mutation, and returns whether it is a put. */
export function startsWithPut(reader: ByteReader): boolean {
  return reader.u8() === PUT;
}

export function writeQuery(out: ByteWriter, query: RangeQuery): void {
  out.blob(query.key).blob(query.rangeEnd).varint(query.limit);
  out.u8((query.keysOnly ? KEYS_ONLY : 0) | (query.countOnly ? COUNT_ONLY : 0));
}

export function readQuery(reader: ByteReader): RangeQuery {
  const key = reader.blob();
  const rangeEnd = reader.blob();
  const limit = reader.varint();
  const flags = reader.u8();
  if (flags > (KEYS_ONLY | COUNT_ONLY)) throw new DecodeError(`query flags ${flags} are unknown`);
  return { key, rangeEnd, limit, keysOnly: (flags & KEYS_ONLY) !== 0, countOnly: (flags & COUNT_ONLY) !== 0 };
}

function writeOperation(out: ByteWriter, operation: KvOperation): void {
  switch (operation.kind) {
    case 'put':
      out.u8(PUT).bool(operation.prevKv).blob(operation.key).blob(operation.value);
      return;
    case 'delete':
      out.u8(DELETE).bool(operation.prevKv).blob(operation.key).blob(operation.rangeEnd);
      return;
    case 'range':
      out.u8(RANGE);
      writeQuery(out, operation);
      return;
    default:
      unreachable(operation);
  }
}

function readOperationOf(kind: number, reader: ByteReader, limits: Limits): KvOperation {
  switch (kind) {
    case PUT: {
      const prevKv = reader.bool();
      return { kind: 'put', key: reader.blob(), value: reader.blob(limits.valueBytes), prevKv };
    }
    case DELETE: {
      const prevKv = reader.bool();
      return { kind: 'delete', key: reader.blob(), rangeEnd: reader.blob(), prevKv };
    }
    case RANGE:
      return { kind: 'range', ...readQuery(reader) };
    default:
      throw new DecodeError(`unknown key operation ${kind}`);
  }
}

function writeTransaction(out: ByteWriter, { compares, success, failure }: KvTransaction): void {
  out.u8(TXN).varint(compares.length);
  for (const compare of compares) writeCompare(out, compare);
  for (const branch of [success, failure]) {
    out.varint(branch.length);
    for (const operation of branch) writeOperation(out, operation);
  }
}

function readTransaction(reader: ByteReader, limits: Limits): KvTransaction {
  const compares = readList(reader, limits.parts, () => readCompare(reader, limits));
  const success = readList(reader, limits.parts, () => readOperationOf(reader.u8(), reader, limits));
  const failure = readList(reader, limits.parts, () => readOperationOf(reader.u8(), reader, limits));
  return { kind: 'txn', compares, success, failure };
}

function writeCompare(out: ByteWriter, compare: KvCompare): void {
  out.u8(TARGETS.indexOf(compare.target)).u8(RELATIONS.indexOf(compare.relation)).blob(compare.key);
  if (compare.target === 'value') out.blob(compare.operand);
  else out.varint(compare.operand);
}

function readCompare(reader: ByteReader, limits: Limits): KvCompare {
  const target = TARGETS[reader.u8()];
  const relation = RELATIONS[reader.u8()];
  if (target === undefined || relation === undefined) throw new DecodeError('unknown key comparison');
  const key = reader.blob();
  if (target === 'value') return { key, relation, target, operand: reader.blob(limits.valueBytes) };
  return { key, relation, target, operand: reader.varint() };
}
