/**
 * Decodes etcd KV requests directly into store operations. Keys and values are views into the request buffer, not
 * copies. The functions throw `DecodeError` or `EtcdError` on invalid input.
 */
import { EMPTY_BYTES } from '../../../base/bytes.ts';
import { DecodeError } from '../../../base/errors.ts';
import {
  type KvConsistency,
  type KvRelation,
  type LeaseId,
  NO_LEASE,
  type StoreCompare,
  type StoreOperation,
  type StoreQuery,
  type StoreTransaction,
} from '../../../model/kv/kv.ts';
import { KV_TXN_PARTS_MAX, LARGE_TXN_PARTS_MAX } from '../../../wire/kv/limits.ts';
import { STORE_ERRORS } from '../../../wire/kv/store-errors.ts';
import { EtcdError } from '../etcd-error.ts';
import { FieldReader } from '../../../wire/etcd/field-reader.ts';

type Put = Extract<StoreOperation, { kind: 'put' }>;
type Delete = Extract<StoreOperation, { kind: 'delete' }>;
type Range = Extract<StoreOperation, { kind: 'range' }>;

/** A StoreRequest of kind `store`. */
interface StoreRead<Operation extends StoreOperation> {
  readonly kind: 'store';
  readonly operation: Operation;
  readonly consistency: KvConsistency;
}

/** These tables are indexed by the values of etcd's enums. */
const ORDERS: readonly StoreQuery['order'][] = [undefined, 'ascend', 'descend'];
const TARGETS: readonly Exclude<StoreQuery['target'], undefined>[] = [
  'key',
  'version',
  'createRevision',
  'modRevision',
  'value',
];
const RELATIONS: readonly KvRelation[] = ['equal', 'greater', 'less', 'notEqual'];
const COMPARED: readonly StoreCompare['target'][] = ['version', 'createRevision', 'modRevision', 'value', 'lease'];

export function readPut(bytes: Uint8Array): Put {
  let key = EMPTY_BYTES;
  let value = EMPTY_BYTES;
  let lease: LeaseId = NO_LEASE;
  let prevKv = false;
  let ignoreValue = false;
  let ignoreLease = false;
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes();
    else if (reader.field === 2) value = reader.bytes();
    else if (reader.field === 3) lease = reader.int64Text();
    else if (reader.field === 4) prevKv = reader.bool();
    else if (reader.field === 5) ignoreValue = reader.bool();
    else if (reader.field === 6) ignoreLease = reader.bool();
    else reader.skip();
  }
  return { kind: 'put', key, value, lease, prevKv, ignoreValue, ignoreLease };
}

export function readDelete(bytes: Uint8Array): Delete {
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  let prevKv = false;
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes();
    else if (reader.field === 2) rangeEnd = reader.bytes();
    else if (reader.field === 3) prevKv = reader.bool();
    else reader.skip();
  }
  return { kind: 'delete', key, rangeEnd, prevKv };
}

/**
 * Decodes a Range request. The operation is built as a single object literal, because object spreads would dominate the
 * cost of a read.
 */
export function readRange(bytes: Uint8Array): StoreRead<Range> {
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  let limit = 0;
  let revision = 0;
  let order = 0;
  let target = 0;
  let isStale = false;
  let keysOnly = false;
  let countOnly = false;
  let minModRevision = 0;
  let maxModRevision = 0;
  let minCreateRevision = 0;
  let maxCreateRevision = 0;
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes();
    else if (reader.field === 2) rangeEnd = reader.bytes();
    else if (reader.field === 3) limit = readNonNegative(reader);
    else if (reader.field === 4) revision = readNonNegative(reader);
    else if (reader.field === 5) order = reader.uint32();
    else if (reader.field === 6) target = reader.uint32();
    else if (reader.field === 7) isStale = reader.bool();
    else if (reader.field === 8) keysOnly = reader.bool();
    else if (reader.field === 9) countOnly = reader.bool();
    else if (reader.field === 10) minModRevision = readNonNegative(reader);
    else if (reader.field === 11) maxModRevision = readNonNegative(reader);
    else if (reader.field === 12) minCreateRevision = readNonNegative(reader);
    else if (reader.field === 13) maxCreateRevision = readNonNegative(reader);
    else reader.skip();
  }
  if (order >= ORDERS.length || target >= TARGETS.length)
    throw new EtcdError('invalidArgument', 'etcdserver: invalid sort option');
  const operation: Range = {
    kind: 'range',
    key,
    rangeEnd,
    limit,
    revision,
    keysOnly,
    countOnly,
    order: ORDERS[order],
    target: TARGETS[target] as Exclude<StoreQuery['target'], undefined>,
    minModRevision,
    maxModRevision,
    minCreateRevision,
    maxCreateRevision,
  };
  return { kind: 'store', operation, consistency: isStale ? 'stale' : 'linearizable' };
}

/**
 * The operation limit applies to each list, so nested transactions could have hundreds of thousands of parts in total,
 * which a small heap cannot hold. This allows for any transaction with one level of nesting at the default limit.
 */
const TOTAL_PARTS_MAX = 32_768;

interface Decoding {
  readonly partsMax: number;
  partsLeft: number;
  hasFresh: boolean;
  hasStale: boolean;
}

/**
 * Decodes a transaction. A read-only transaction may be served from stale data if all of its reads are serializable.
 * This does not apply to a transaction that contains only comparisons, because software transactional memory (STM)
 * clients use one at commit time to check that their reads are still valid.
 */
export function readTransaction(
  bytes: Uint8Array,
  partsMax: number = LARGE_TXN_PARTS_MAX,
): StoreRead<StoreTransaction> {
  const decoding: Decoding = {
    partsMax,
    partsLeft: Math.max(TOTAL_PARTS_MAX, 3 * partsMax),
    hasFresh: false,
    hasStale: false,
  };
  const operation = readParts(bytes, decoding, 0);
  return { kind: 'store', operation, consistency: decoding.hasStale && !decoding.hasFresh ? 'stale' : 'linearizable' };
}

function readParts(bytes: Uint8Array, decoding: Decoding, depth: number): StoreTransaction {
  // Each level of nesting reduces the number of operations allowed inside it, so a transaction nested this deeply
  // always exceeds the operation limit.
  if (depth > KV_TXN_PARTS_MAX) throw new EtcdError('invalidArgument', STORE_ERRORS.tooManyOperations);
  const compares: StoreCompare[] = [];
  const success: StoreOperation[] = [];
  const failure: StoreOperation[] = [];
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) compares.push(readCompare(reader.bytes()));
    else if (reader.field === 2) success.push(readOperation(reader.bytes(), decoding, depth));
    else if (reader.field === 3) failure.push(readOperation(reader.bytes(), decoding, depth));
    else reader.skip();
    // Stop at the limit, because a decoded part takes fifty times the space of an empty one in the request.
    if (reader.field <= 3) decoding.partsLeft -= 1;
    if (decoding.partsLeft < 0 || Math.max(compares.length, success.length, failure.length) > decoding.partsMax)
      throw new EtcdError('invalidArgument', STORE_ERRORS.tooManyOperations);
  }
  return { kind: 'txn', compares, success, failure };
}

function readOperation(bytes: Uint8Array, decoding: Decoding, depth: number): StoreOperation {
  let operation: StoreOperation | undefined;
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) {
      const range = readRange(reader.bytes());
      if (range.consistency === 'linearizable') decoding.hasFresh = true;
      else decoding.hasStale = true;
      operation = range.operation;
    } else if (reader.field === 2) operation = readPut(reader.bytes());
    else if (reader.field === 3) operation = readDelete(reader.bytes());
    else if (reader.field === 4) operation = readParts(reader.bytes(), decoding, depth + 1);
    else reader.skip();
  }
  // etcd returns this error for an empty operation.
  if (operation === undefined) throw new EtcdError('invalidArgument', STORE_ERRORS.keyNotFound);
  return operation;
}

function readCompare(bytes: Uint8Array): StoreCompare {
  let relation = 0;
  let target = 0;
  let key = EMPTY_BYTES;
  let rangeEnd = EMPTY_BYTES;
  /**
   * The last operand received, and its field number. If that field does not match the comparison target, etcd compares
   * against 0.
   */
  let field = 0;
  let number = 0;
  let value = EMPTY_BYTES;
  let lease = NO_LEASE;
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    if (reader.field === 1) relation = reader.uint32();
    else if (reader.field === 2) target = reader.uint32();
    else if (reader.field === 3) key = reader.bytes();
    else if (reader.field === 64) rangeEnd = reader.bytes();
    else if (reader.field < 4 || reader.field > 8) reader.skip();
    else {
      field = reader.field;
      if (field === 7) value = reader.bytes();
      else if (field === 8) lease = reader.int64Text();
      else number = reader.int64();
    }
  }
  const related = RELATIONS[relation];
  const compared = COMPARED[target];
  if (related === undefined || compared === undefined) throw new DecodeError('unknown comparison');
  const matchesTarget = field === target + 4;
  if (compared === 'value')
    return { key, rangeEnd, relation: related, target: compared, operand: matchesTarget ? value : EMPTY_BYTES };
  if (compared === 'lease')
    return { key, rangeEnd, relation: related, target: compared, operand: matchesTarget ? lease : NO_LEASE };
  return { key, rangeEnd, relation: related, target: compared, operand: matchesTarget ? number : 0 };
}

/** Reads a non-negative integer. A negative value is treated as 0, which means that the field is not set. */
function readNonNegative(reader: FieldReader): number {
  return Math.max(0, reader.int64());
}
