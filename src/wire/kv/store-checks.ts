/**
 * Applies the etcd validation rules that do not depend on the store's state. The server checks a request before writing
 * it to the log, and the replicas check it again.
 */
import { binaryText } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { type KeyRange, NO_LEASE, type StoreOperation, type StoreTransaction } from '../../model/kv/kv.ts';
import { KV_TXN_PARTS_MAX, LARGE_TXN_PARTS_MAX } from './limits.ts';
import { STORE_ERRORS } from './store-errors.ts';

/** Returns etcd's error message for an invalid request, or undefined if it is valid. */
export function validateStoreRequest(
  operation: StoreOperation,
  partsMax: number = operation.kind === 'txn' && operation.isLarge === true ? LARGE_TXN_PARTS_MAX : KV_TXN_PARTS_MAX,
): string | undefined {
  const problem = validateOperation(operation, partsMax);
  if (problem !== undefined || operation.kind !== 'txn') return problem;
  const hasDuplicates = [operation.success, operation.failure].some(
    (branch) => mayWriteTwice(branch) && collectWrites(branch) === undefined,
  );
  return hasDuplicates ? STORE_ERRORS.duplicateKey : undefined;
}

/** Sets `isLarge` on a valid transaction that exceeds the default operation limit. */
export function markIfLarge(operation: StoreOperation): StoreOperation {
  if (operation.kind !== 'txn' || validateTransaction(operation, KV_TXN_PARTS_MAX) === undefined) return operation;
  return { ...operation, isLarge: true };
}

/** Returns whether the request can be served without a log entry. */
export function isReadOnly(operation: StoreOperation): boolean {
  if (operation.kind === 'txn') return operation.success.every(isReadOnly) && operation.failure.every(isReadOnly);
  return operation.kind === 'range';
}

function validateOperation(operation: StoreOperation, partsMax: number): string | undefined {
  if (operation.kind === 'txn') return validateTransaction(operation, partsMax);
  if (operation.key.length === 0) return STORE_ERRORS.emptyKey;
  if (operation.kind !== 'put') return undefined;
  const { value, lease = NO_LEASE, ignoreValue = false, ignoreLease = false } = operation;
  if (ignoreValue && value.length > 0) return STORE_ERRORS.valueProvided;
  return ignoreLease && lease !== NO_LEASE ? STORE_ERRORS.leaseProvided : undefined;
}

function validateTransaction({ compares, success, failure }: StoreTransaction, partsMax: number): string | undefined {
  const parts = Math.max(compares.length, success.length, failure.length);
  if (parts > partsMax) return STORE_ERRORS.tooManyOperations;
  // The check for duplicate keys takes quadratic time in the number of nested transactions.
  if (parts > KV_TXN_PARTS_MAX && [success, failure].some((branch) => countTransactions(branch) > KV_TXN_PARTS_MAX))
    return STORE_ERRORS.tooManyOperations;
  if (compares.some(({ key }) => key.length === 0)) return STORE_ERRORS.emptyKey;
  for (const operation of [...success, ...failure]) {
    // Nested transactions get a smaller limit, which also bounds the depth.
    const problem = validateOperation(operation, partsMax - parts);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function countTransactions(branch: readonly StoreOperation[]): number {
  return branch.filter(({ kind }) => kind === 'txn').length;
}

/** Rules out duplicates cheaply for the usual branch, which writes only single keys that have different hashes. */
function mayWriteTwice(branch: readonly StoreOperation[]): boolean {
  const hashes = new Set<number>();
  for (const operation of branch) {
    if (operation.kind === 'range') continue;
    if (operation.kind === 'txn' || (operation.kind === 'delete' && operation.rangeEnd.length > 0)) return true;
    // V8 stores 30 bits without allocating.
    const hash = crc32c(operation.key) >>> 2;
    if (hashes.has(hash)) return true;
    hashes.add(hash);
  }
  return false;
}

interface Writes {
  readonly puts: Set<string>;
  readonly deletes: readonly TextRange[];
}

interface TextRange {
  readonly from: string;
  readonly end: string;
}

/**
 * Returns the writes in a branch, or undefined if it puts a key twice or both puts and deletes it. This follows etcd's
 * algorithm, including the cases that it misses: a deletion without an upper bound never conflicts with anything, and a
 * nested transaction's deletions do not conflict with puts in an earlier nested transaction.
 */
function collectWrites(branch: readonly StoreOperation[]): Writes | undefined {
  let deletes = merge(branch.flatMap((operation) => (operation.kind === 'delete' ? textRange(operation) : [])));
  const puts = new Set<string>();
  for (const operation of branch) {
    if (operation.kind !== 'txn') continue;
    const success = collectWrites(operation.success);
    const failure = collectWrites(operation.failure);
    if (success === undefined || failure === undefined) return undefined;
    // Both branches may put the same key, because only one of them is executed.
    const inside = new Set([...success.puts, ...failure.puts]);
    for (const key of inside) if (puts.has(key) || isInRanges(deletes, key)) return undefined;
    for (const key of inside) puts.add(key);
    if (success.deletes.length + failure.deletes.length > 0)
      deletes = merge(deletes.concat(success.deletes, failure.deletes));
  }
  for (const operation of branch) {
    if (operation.kind !== 'put') continue;
    const key = binaryText(operation.key);
    if (puts.has(key) || isInRanges(deletes, key)) return undefined;
    puts.add(key);
  }
  return { puts, deletes };
}

function textRange({ key, rangeEnd }: KeyRange): TextRange {
  const from = binaryText(key);
  return { from, end: rangeEnd.length === 0 ? `${from}\0` : binaryText(rangeEnd) };
}

/**
 * Sorts ranges and merges those that overlap. Nested transactions can hold 200,000 deletions, which is too many to
 * compare with every put.
 */
function merge(ranges: TextRange[]): TextRange[] {
  const merged: TextRange[] = [];
  for (const range of ranges.sort((a, b) => Number(a.from > b.from) - Number(a.from < b.from))) {
    if (range.end <= range.from) continue;
    const last = merged.at(-1);
    if (last === undefined || last.end < range.from) merged.push(range);
    else if (last.end < range.end) merged[merged.length - 1] = { from: last.from, end: range.end };
  }
  return merged;
}

/** Returns whether the key is in one of the ranges, which must come from {@link merge}. */
function isInRanges(ranges: readonly TextRange[], key: string): boolean {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as TextRange).from <= key) low = middle + 1;
    else high = middle;
  }
  return low > 0 && key < (ranges[low - 1] as TextRange).end;
}
