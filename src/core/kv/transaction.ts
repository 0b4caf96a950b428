/**
 * Applies a mutation to the keys, as one write: it takes effect as a whole, or not at all. Mutations of `node.kv` and those of etcd's clients differ in
 * what is checked before, and in the texts of refusals.
 *
 * A budget limits the result that is built, and never changes what is written. If it is exceeded afterwards, the result is incomplete.
 *
 * Sessions store refusals with their text, so the texts here are part of the replicated state: replicas of two versions must agree on them.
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
import { problemOfRequest } from '../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { KEY_OVERHEAD_BYTES, type Keyspace } from './keyspace.ts';
import type { ResultBudget } from './result-budget.ts';

export type Refused = { readonly kind: 'refused'; readonly code: 'INVALID' | 'NO_SPACE'; readonly reason: string };

type Put = Extract<StoreOperation, { kind: 'put' }>;

/** What is to be done, after all compares are decided. */
type Step = Exclude<StoreOperation, { kind: 'txn' }> | Branch;
interface Branch {
  readonly kind: 'branch';
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

/** A mutation of `node.kv`. If it is refused, nothing has changed. */
export function mutate(
  keys: Keyspace,
  mutation: KvMutation,
  bytesMax: number,
  budget: ResultBudget,
): KvResult | Refused {
  const problem = problemOf(mutation);
  if (problem !== undefined) return invalid(problem);
  return write(keys, stepOf(keys, mutation), { bytesMax, noSpace: `the store may hold ${bytesMax} bytes` }, budget);
}

/** A mutation of a client of etcd. If it is refused, nothing has changed. */
export function mutateStore(
  keys: Keyspace,
  operation: StoreOperation,
  bytesMax: number,
  budget: ResultBudget,
): KvResult | Refused {
  const problem = problemOfRequest(operation);
  if (problem !== undefined) return invalid(problem);
  const step = stepOf(keys, operation);
  // etcd looks for the lease of a single put first, and for the keys first in a transaction.
  const missing =
    (step.kind === 'put' ? problemOfLease(keys, step) : undefined) ??
    problemOfPuts(keys, step) ??
    problemOfReads(keys, step);
  return missing === undefined
    ? write(keys, step, { bytesMax, noSpace: STORE_ERRORS.noSpace }, budget)
    : invalid(missing);
}

/** Performs an operation that only reads. Unlike in a write, its comparisons count against the budget. */
export function readStore(keys: Keyspace, operation: StoreOperation, budget: ResultBudget): KvResult | Refused {
  const problem = problemOfRequest(operation);
  if (problem !== undefined) return invalid(problem);
  const step = stepOf(keys, operation, budget);
  const missing = problemOfReads(keys, step);
  return missing === undefined ? perform(keys, step, keys.revision, budget) : invalid(missing);
}

/** Counts a write against the budget without performing it. Each of its operations is measured on the state before the write. */
export function estimate(keys: Keyspace, operation: StoreOperation, budget: ResultBudget): void {
  const step = stepOf(keys, operation, budget);
  if (problemOfReads(keys, step) === undefined) measure(keys, step, budget);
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

/** Why a read at the revision is refused; undefined if it can be answered. */
export function problemOfRevision({ revision: now, compacted }: Keyspace, revision = 0): string | undefined {
  if (revision === 0) return undefined;
  if (revision > now) return STORE_ERRORS.futureRevision;
  return revision < compacted ? STORE_ERRORS.compacted : undefined;
}

export function invalid(reason: string): Refused {
  return { kind: 'refused', code: 'INVALID', reason };
}

/** With a budget, comparisons beyond it are not evaluated: the request is then refused. */
function stepOf(keys: Keyspace, operation: StoreOperation, budget?: ResultBudget): Step {
  if (operation.kind !== 'txn') return operation;
  const succeeded = operation.compares.every((compare) => holds(keys, compare, budget));
  const branch = succeeded ? operation.success : operation.failure;
  return { kind: 'branch', succeeded, steps: branch.map((part) => stepOf(keys, part, budget)) };
}

/** By how much it would change `keys.bytes`, but for what it deletes. */
export function growthBy(keys: Keyspace, operation: StoreOperation): number {
  return growthOf(keys, stepOf(keys, operation));
}

function write(
  keys: Keyspace,
  step: Step,
  { bytesMax, noSpace }: { readonly bytesMax: number; readonly noSpace: string },
  budget: ResultBudget,
): KvResult | Refused {
  // Far from the limit a put needs no second search for its key.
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
      // It was there before the transaction, which may have deleted it since.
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

/** The put keeps a part of what is there. */
function isUpdate({ ignoreValue, ignoreLease }: Put): boolean {
  return ignoreValue === true || ignoreLease === true;
}

/** Of all puts, before anything changes; in etcd's order. */
function problemOfPuts(keys: Keyspace, step: Step): string | undefined {
  if (step.kind === 'branch') return firstOf(step.steps, (part) => problemOfPuts(keys, part));
  if (step.kind !== 'put') return undefined;
  return isUpdate(step) && !keys.has(step.key) ? STORE_ERRORS.keyNotFound : problemOfLease(keys, step);
}

function problemOfLease({ leases }: Keyspace, { lease = NO_LEASE }: Put): string | undefined {
  return lease === NO_LEASE || leases.has(lease) ? undefined : STORE_ERRORS.leaseNotFound;
}

function problemOfReads(keys: Keyspace, step: Step): string | undefined {
  if (step.kind === 'branch') return firstOf(step.steps, (part) => problemOfReads(keys, part));
  return step.kind === 'range' ? problemOfRevision(keys, step.revision) : undefined;
}

function firstOf(steps: readonly Step[], problemOfStep: (step: Step) => string | undefined): string | undefined {
  for (const step of steps) {
    const problem = problemOfStep(step);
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

/** Of a key that is not there, the lease, the revisions and the version are 0. */
function holdsFor(kv: KeyValue | undefined, compare: StoreCompare): boolean {
  const { target, operand, relation } = compare;
  if (target === 'value') return relates(compareBytes(kv?.value ?? EMPTY_BYTES, operand), relation);
  if (target !== 'lease') return relates((kv?.[target] ?? 0) - operand, relation);
  const [lease, wanted] = [BigInt(kv?.lease ?? NO_LEASE), BigInt(operand)];
  return relates(Number(lease > wanted) - Number(lease < wanted), relation);
}

function relates(difference: number, relation: KvRelation): boolean {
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

/** Why a mutation of `node.kv` is invalid in any state; undefined if it is valid. */
function problemOf(mutation: KvMutation): string | undefined {
  if (mutation.kind !== 'txn') return problemOfOperation(mutation);
  const { compares, success, failure } = mutation;
  if (compares.some(({ key }) => key.length === 0)) return 'a key is empty';
  for (const branch of [success, failure]) {
    for (const operation of branch) {
      const problem = problemOfOperation(operation);
      if (problem !== undefined) return problem;
    }
    if (writesTwice(branch)) return 'a transaction writes one key twice';
  }
  return undefined;
}

function problemOfOperation({ key }: KvOperation): string | undefined {
  if (key.length === 0) return 'a key is empty';
  return key.length > KV_KEY_BYTES_MAX ? `a key may have ${KV_KEY_BYTES_MAX} bytes` : undefined;
}

/** Refused as in etcd: the version and revision of the key would not be defined. */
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
