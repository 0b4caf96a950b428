/**
 * Applies a mutation to the keys as a single atomic write. Mutations from `node.kv` and from etcd clients differ in
 * their validation and their error messages.
 *
 * A budget limits the size of the result, but never affects what is written. If the budget has been exceeded when a
 * function returns, its result is incomplete.
 *
 * Sessions cache rejections together with their messages. The messages in this file are therefore part of the
 * replicated state, and must be identical in all versions.
 */
import { unreachable } from '../../base/assert.ts';
import { binaryText, compareBytes, EMPTY_BYTES } from '../../base/bytes.ts';
import {
  type KeyValue,
  type KvMutation,
  type KvOperation,
  type KvRelation,
  type KvResult,
  NO_LEASE,
  type StoreCompare,
  type StoreOperation,
} from '../../model/kv.ts';
import { KV_KEY_BYTES_MAX } from '../../wire/kv/limits.ts';
import { validateStoreRequest } from '../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { KEY_OVERHEAD_BYTES, type Keyspace } from './keyspace.ts';
import type { ResultBudget } from './result-budget.ts';

export type Refused = { readonly kind: 'refused'; readonly code: 'INVALID' | 'NO_SPACE'; readonly reason: string };

type Put = Extract<StoreOperation, { kind: 'put' }>;

/** An operation to perform, with all comparisons already evaluated. */
type Step = Exclude<StoreOperation, { kind: 'txn' }> | Branch;
interface Branch {
  readonly kind: 'branch';
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

/** Applies a mutation from `node.kv`. If it is rejected, nothing changes. */
export function mutate(
  keys: Keyspace,
  mutation: KvMutation,
  bytesMax: number,
  budget: ResultBudget,
): KvResult | Refused {
  const problem = validateMutation(mutation);
  if (problem !== undefined) return invalid(problem);
  return write(
    keys,
    resolveStep(keys, mutation),
    { bytesMax, noSpace: `the store may hold ${bytesMax} bytes` },
    budget,
  );
}

/** Applies a mutation from an etcd client. If it is rejected, nothing changes. */
export function mutateStore(
  keys: Keyspace,
  operation: StoreOperation,
  bytesMax: number,
  budget: ResultBudget,
): KvResult | Refused {
  const problem = validateStoreRequest(operation);
  if (problem !== undefined) return invalid(problem);
  const step = resolveStep(keys, operation);
  // etcd checks the lease first for a single put, but the keys first in a transaction.
  const missing =
    (step.kind === 'put' ? validateLease(keys, step) : undefined) ??
    validatePuts(keys, step) ??
    validateReads(keys, step);
  return missing === undefined
    ? write(keys, step, { bytesMax, noSpace: STORE_ERRORS.noSpace }, budget)
    : invalid(missing);
}

/** Performs a read-only operation. Its comparisons count against the budget, unlike the comparisons in a write. */
export function readStore(keys: Keyspace, operation: StoreOperation, budget: ResultBudget): KvResult | Refused {
  const problem = validateStoreRequest(operation);
  if (problem !== undefined) return invalid(problem);
  const step = resolveStep(keys, operation, budget);
  const missing = validateReads(keys, step);
  return missing === undefined ? perform(keys, step, keys.revision, budget) : invalid(missing);
}

/**
 * Counts a write against the budget without performing it. Each of its operations is measured against the state before
 * the write.
 */
export function estimate(keys: Keyspace, operation: StoreOperation, budget: ResultBudget): void {
  const step = resolveStep(keys, operation, budget);
  if (validateReads(keys, step) === undefined) measure(keys, step, budget);
}

function measure(keys: Keyspace, step: Step, budget: ResultBudget): void {
  if (budget.isExceeded) return;
  if (step.kind === 'branch') for (const part of step.steps) measure(keys, part, budget);
  else if (step.kind === 'range') keys.measure(step, budget);
  else if (step.prevKv) {
    const rangeEnd = step.kind === 'put' ? EMPTY_BYTES : step.rangeEnd;
    keys.measure({ key: step.key, rangeEnd, limit: 0, keysOnly: false, countOnly: false }, budget);
  } else if (step.kind === 'delete') budget.scan(keys.count(step));
}

/** Returns an error message if the revision cannot be read, or undefined if it can. */
export function validateRevision({ revision: now, compacted }: Keyspace, revision = 0): string | undefined {
  if (revision === 0) return undefined;
  if (revision > now) return STORE_ERRORS.futureRevision;
  return revision < compacted ? STORE_ERRORS.compacted : undefined;
}

export function invalid(reason: string): Refused {
  return { kind: 'refused', code: 'INVALID', reason };
}

/**
 * Evaluates an operation's comparisons. If a budget is given, comparisons that exceed it are skipped, and the request
 * is then rejected.
 */
function resolveStep(keys: Keyspace, operation: StoreOperation, budget?: ResultBudget): Step {
  if (operation.kind !== 'txn') return operation;
  const succeeded = operation.compares.every((compare) => holds(keys, compare, budget));
  const branch = succeeded ? operation.success : operation.failure;
  return { kind: 'branch', succeeded, steps: branch.map((part) => resolveStep(keys, part, budget)) };
}

/** Returns the amount by which the operation would change `keys.bytes`, ignoring deletions. */
export function growthBy(keys: Keyspace, operation: StoreOperation): number {
  return growthOf(keys, resolveStep(keys, operation));
}

function write(
  keys: Keyspace,
  step: Step,
  { bytesMax, noSpace }: { readonly bytesMax: number; readonly noSpace: string },
  budget: ResultBudget,
): KvResult | Refused {
  // A put that is well within the quota does not need a second key lookup.
  const fits = step.kind === 'put' && keys.bytes + step.key.length + step.value.length + KEY_OVERHEAD_BYTES <= bytesMax;
  const growth = fits ? 0 : growthOf(keys, step);
  if (growth > 0 && keys.bytes + growth > bytesMax) return { kind: 'refused', code: 'NO_SPACE', reason: noSpace };
  const result = perform(keys, step, keys.revision + 1, budget);
  if (result.kind === 'refused') keys.rollBack();
  else keys.commit();
  return result;
}

function growthOf(keys: Keyspace, step: Step): number {
  if (step.kind === 'branch') return step.steps.reduce((sum, part) => sum + growthOf(keys, part), 0);
  return step.kind === 'put' && step.ignoreValue !== true ? keys.growthBy(step.key, step.value) : 0;
}

function perform(keys: Keyspace, step: Step, revision: number, budget: ResultBudget): KvResult | Refused {
  switch (step.kind) {
    case 'put': {
      // The key existed before the transaction, but an earlier step may have deleted it.
      if (isUpdate(step) && !keys.has(step.key)) return invalid(STORE_ERRORS.keyNotFound);
      return { kind: 'put', prev: keys.put(step, revision, budget) };
    }
    case 'delete':
      return { kind: 'delete', ...keys.delete(step, revision, budget) };
    case 'range':
      return keys.range(step, budget);
    case 'branch': {
      const results: KvResult[] = [];
      for (const part of step.steps) {
        const result = perform(keys, part, revision, budget);
        if (result.kind === 'refused') return result;
        results.push(result);
      }
      return { kind: 'txn', succeeded: step.succeeded, results };
    }
    default:
      return unreachable(step);
  }
}

/** Returns true if the put keeps the key's existing value or lease. */
function isUpdate({ ignoreValue, ignoreLease }: Put): boolean {
  return ignoreValue === true || ignoreLease === true;
}

/** Validates all puts before anything changes, in the same order as etcd. */
function validatePuts(keys: Keyspace, step: Step): string | undefined {
  if (step.kind === 'branch') return firstProblem(step.steps, (part) => validatePuts(keys, part));
  if (step.kind !== 'put') return undefined;
  return isUpdate(step) && !keys.has(step.key) ? STORE_ERRORS.keyNotFound : validateLease(keys, step);
}

function validateLease({ leases }: Keyspace, { lease = NO_LEASE }: Put): string | undefined {
  return lease === NO_LEASE || leases.has(lease) ? undefined : STORE_ERRORS.leaseNotFound;
}

function validateReads(keys: Keyspace, step: Step): string | undefined {
  if (step.kind === 'branch') return firstProblem(step.steps, (part) => validateReads(keys, part));
  return step.kind === 'range' ? validateRevision(keys, step.revision) : undefined;
}

function firstProblem(steps: readonly Step[], validateStep: (step: Step) => string | undefined): string | undefined {
  for (const step of steps) {
    const problem = validateStep(step);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function holds(keys: Keyspace, compare: StoreCompare, budget: ResultBudget | undefined): boolean {
  const { key, rangeEnd = EMPTY_BYTES, target } = compare;
  const range = { key, rangeEnd };
  if (budget !== undefined && rangeEnd.length > 0 && (budget.isExceeded || !budget.scan(keys.count(range))))
    return false;
  return keys.every(range, (kv) => holdsFor(kv, compare)) ?? (target !== 'value' && holdsFor(undefined, compare));
}

/** For a key that does not exist, the lease, the revisions and the version are 0. */
function holdsFor(kv: KeyValue | undefined, compare: StoreCompare): boolean {
  const { target, operand, relation } = compare;
  if (target === 'value') return satisfiesRelation(compareBytes(kv?.value ?? EMPTY_BYTES, operand), relation);
  if (target !== 'lease') return satisfiesRelation((kv?.[target] ?? 0) - operand, relation);
  const [lease, wanted] = [BigInt(kv?.lease ?? NO_LEASE), BigInt(operand)];
  return satisfiesRelation(Number(lease > wanted) - Number(lease < wanted), relation);
}

function satisfiesRelation(difference: number, relation: KvRelation): boolean {
  switch (relation) {
    case 'equal':
      return difference === 0;
    case 'notEqual':
      return difference !== 0;
    case 'less':
      return difference < 0;
    case 'greater':
      return difference > 0;
    default:
      return unreachable(relation);
  }
}

/**
 * Returns an error message if a mutation from `node.kv` is invalid regardless of the state, or undefined if it is
 * valid.
 */
function validateMutation(mutation: KvMutation): string | undefined {
  if (mutation.kind !== 'txn') return validateOperation(mutation);
  const { compares, success, failure } = mutation;
  if (compares.some(({ key }) => key.length === 0)) return 'a key is empty';
  for (const branch of [success, failure]) {
    for (const operation of branch) {
      const problem = validateOperation(operation);
      if (problem !== undefined) return problem;
    }
    if (writesTwice(branch)) return 'a transaction writes one key twice';
  }
  return undefined;
}

function validateOperation({ key }: KvOperation): string | undefined {
  if (key.length === 0) return 'a key is empty';
  return key.length > KV_KEY_BYTES_MAX ? `a key may have ${KV_KEY_BYTES_MAX} bytes` : undefined;
}

/**
 * Returns true if the operations write the same key twice. This is rejected, as in etcd, because the key's version and
 * revision would be undefined.
 */
function writesTwice(operations: readonly KvOperation[]): boolean {
  const puts = new Set<string>();
  for (const operation of operations) {
    if (operation.kind !== 'put') continue;
    const name = binaryText(operation.key);
    if (puts.has(name)) return true;
    puts.add(name);
  }
  return operations.some(
    (operation) => operation.kind === 'delete' && [...puts].some((name) => covers(operation, name)),
  );
}

function covers({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }, name: string): boolean {
  const from = binaryText(key);
  if (rangeEnd.length === 0) return name === from;
  const isWithoutEnd = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return name >= from && (isWithoutEnd || name < binaryText(rangeEnd));
}
