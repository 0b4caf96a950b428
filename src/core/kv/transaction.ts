/**
 * Applies a mutation to the keys as a single atomic write. Mutations from `node.kv` and from etcd clients differ in
 * their validation and their error messages.
 *
 * A budget limits the size of the result, but never affects what is written. If the budget has been exceeded when a
 * function returns, its result is incomplete.
 *
 * A write yields whenever its share of the turn is used up, and continues in a later turn.
 *
 * Sessions cache rejections together with their messages. The messages in this file are therefore part of the
 * replicated state, and must be identical in all versions.
 */
import { unreachable } from '../../base/assert.ts';
import { binaryText, compareBytes, EMPTY_BYTES } from '../../base/bytes.ts';
import type { Steps, Work } from '../../base/steps.ts';
import {
  type KeyValue,
  type KvMutation,
  type KvOperation,
  type KvRelation,
  type KvResult,
  NO_LEASE,
  sizeLimitReason,
  type StoreCompare,
  type StoreOperation,
} from '../../model/kv/kv.ts';
import { validateStoreRequest } from '../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { isBeforeCreation, KEY_OVERHEAD_BYTES, type Keyspace } from './keyspace.ts';
import type { ResultBudget } from './result-budget.ts';
import { COST, SLICE_WORK } from './work-costs.ts';

export type Refused = { readonly kind: 'refused'; readonly code: 'INVALID' | 'NO_SPACE'; readonly reason: string };

type Put = Extract<StoreOperation, { kind: 'put' }>;

/** An operation to perform, with all comparisons already evaluated. */
type Step = Exclude<StoreOperation, { kind: 'txn' }> | Branch;
interface Branch {
  readonly kind: 'branch';
  readonly succeeded: boolean;
  readonly steps: readonly Step[];
}

/** The revision at which ranges are read, and the limits for reading them. */
interface ReadScope {
  readonly revision: number;
  readonly work: Work;
  readonly budget?: ResultBudget;
}

/** The limits of one write. */
export interface WriteLimits {
  readonly bytesMax: number;
  readonly budget: ResultBudget;
  readonly work: Work;
}

/** Applies a mutation from `node.kv`. If it is rejected, nothing changes. */
export function* mutate(keys: Keyspace, mutation: KvMutation, limits: WriteLimits): Steps<KvResult | Refused> {
  const problem = validateMutation(mutation);
  if (problem !== undefined) return invalid(problem);
  const step =
    mutation.kind === 'txn'
      ? yield* resolveStep(keys, mutation, { revision: keys.revision, work: limits.work })
      : mutation;
  if (!fitsQuota(keys, step, limits.bytesMax)) return noSpace(sizeLimitReason(limits.bytesMax));
  return step.kind === 'put' ? writePut(keys, step, limits) : yield* write(keys, step, limits);
}

/** Applies a mutation from an etcd client. If it is rejected, nothing changes. */
export function* mutateStore(
  keys: Keyspace,
  operation: StoreOperation,
  limits: WriteLimits,
): Steps<KvResult | Refused> {
  const problem = validateStoreRequest(operation);
  if (problem !== undefined) return invalid(problem);
  const step =
    operation.kind === 'txn'
      ? yield* resolveStep(keys, operation, { revision: keys.revision, work: limits.work })
      : operation;
  // etcd checks the lease first for a single put, but the keys first in a transaction.
  const missing =
    (step.kind === 'put' ? validateLease(keys, step) : undefined) ??
    validatePuts(keys, step) ??
    validateReads(keys, step);
  if (missing !== undefined) return invalid(missing);
  if (!fitsQuota(keys, step, limits.bytesMax)) return noSpace(STORE_ERRORS.noSpace);
  return step.kind === 'put' ? writePut(keys, step, limits) : yield* write(keys, step, limits);
}

/**
 * Counts a write against the budget without performing it. Each of its operations is measured against the state before
 * the write. The store may change between the steps.
 */
export function* estimate(keys: Keyspace, operation: StoreOperation, budget: ResultBudget, work: Work): Steps<void> {
  const scope = { revision: keys.revision, budget, work };
  const release = keys.keepFrom(scope.revision + 1);
  try {
    const step = yield* resolveStep(keys, operation, scope);
    if (validateReads(keys, step) === undefined) yield* measure(keys, step, scope);
  } finally {
    release();
  }
}

function* measure(keys: Keyspace, step: Step, scope: Required<ReadScope>): Steps<void> {
  const { revision, budget, work } = scope;
  if (work.left <= 0) yield;
  if (budget.isExceeded) return;
  work.left -= COST.request;
  if (step.kind === 'branch') {
    for (const part of step.steps) if (part.kind !== 'put' || part.prevKv) yield* measure(keys, part, scope);
  } else if (step.kind === 'range') {
    // The revision may have been compacted during an earlier step.
    if (validateRevision(keys, step.revision) === undefined)
      yield* keys.measure(step, step.revision || revision, budget, work);
  } else if (step.prevKv) {
    const rangeEnd = step.kind === 'put' ? EMPTY_BYTES : step.rangeEnd;
    yield* keys.measure(
      { key: step.key, rangeEnd, limit: 0, keysOnly: false, countOnly: false },
      revision,
      budget,
      work,
    );
  } else if (step.kind === 'delete')
    budget.scan(
      step.rangeEnd.length === 0 ? Number(keys.has(step.key)) : yield* keys.reader.count(step, revision, work),
    );
}

/** Returns an error message if the revision cannot be read, or undefined if it can. */
export function validateRevision(
  { revision: now, firstRevision, compacted }: Pick<Keyspace, 'revision' | 'firstRevision' | 'compacted'>,
  revision = 0,
): string | undefined {
  if (revision === 0) return undefined;
  if (revision > now) return STORE_ERRORS.futureRevision;
  return revision < compacted || isBeforeCreation(revision, firstRevision) ? STORE_ERRORS.compacted : undefined;
}

export function invalid(reason: string): Refused {
  return { kind: 'refused', code: 'INVALID', reason };
}

/**
 * Evaluates an operation's comparisons. If a budget is given, comparisons that exceed it are skipped, and the request
 * is then rejected.
 */
function* resolveStep(keys: Keyspace, operation: StoreOperation, scope: ReadScope): Steps<Step> {
  if (operation.kind !== 'txn') return operation;
  let succeeded = true;
  for (const compare of operation.compares) {
    if (scope.work.left <= 0) yield;
    const { key, rangeEnd = EMPTY_BYTES } = compare;
    scope.work.left -= COST.request;
    succeeded = rangeEnd.length === 0 ? holdsFor(keys.view(key), compare) : yield* holdsForAll(keys, compare, scope);
    if (!succeeded) break;
  }
  const steps: Step[] = [];
  for (const part of succeeded ? operation.success : operation.failure)
    steps.push(part.kind === 'txn' ? yield* resolveStep(keys, part, scope) : part);
  return { kind: 'branch', succeeded, steps };
}

/** What a write would do to `keys.bytes`. */
export interface WriteChanges {
  /** Each put, with the number of bytes that it adds. The number is negative if it replaces a larger value. */
  readonly puts: readonly { readonly put: Put; readonly growth: number }[];
  /** The size of each existing key that is deleted individually, by the key's `binaryText`. */
  readonly deletions: ReadonlyMap<string, number>;
}

/** Returns undefined if the operation compares too many keys to find out its changes in one step. */
export function changesBy(keys: Keyspace, operation: StoreOperation): WriteChanges | undefined {
  const resolved = resolveStep(keys, operation, { revision: keys.revision, work: { left: SLICE_WORK } }).next();
  if (resolved.done !== true) return undefined;
  const puts: WriteChanges['puts'][number][] = [];
  const deletions = new Map<string, number>();
  const visit = (step: Step): void => {
    if (step.kind === 'branch') for (const part of step.steps) visit(part);
    else if (step.kind === 'put') puts.push({ put: step, growth: growthOf(keys, step) });
    else if (step.kind === 'delete' && step.rangeEnd.length === 0) {
      const kv = keys.view(step.key);
      if (kv !== undefined) deletions.set(binaryText(kv.key), kv.key.length + kv.value.length + KEY_OVERHEAD_BYTES);
    }
  };
  visit(resolved.value);
  return { puts, deletions };
}

function fitsQuota(keys: Keyspace, step: Step, bytesMax: number): boolean {
  // A put that is well within the quota does not need a second key lookup.
  const fits = step.kind === 'put' && keys.bytes + step.key.length + step.value.length + KEY_OVERHEAD_BYTES <= bytesMax;
  const growth = fits ? 0 : growthOf(keys, step);
  return growth <= 0 || keys.bytes + growth <= bytesMax;
}

function noSpace(reason: string): Refused {
  return { kind: 'refused', code: 'NO_SPACE', reason };
}

function* write(keys: Keyspace, step: Step, limits: WriteLimits): Steps<KvResult | Refused> {
  const result = yield* perform(keys, step, limits);
  if (result.kind === 'refused') yield* keys.rollBack(limits.work);
  else keys.commit();
  return result;
}

/** Writes a single key without a generator, which would slow down the most common request. */
function writePut(keys: Keyspace, step: Put, limits: WriteLimits): KvResult | Refused {
  const result = performPut(keys, step, limits);
  keys.commit();
  return result;
}

function growthOf(keys: Keyspace, step: Step): number {
  if (step.kind === 'branch') return step.steps.reduce((sum, part) => sum + growthOf(keys, part), 0);
  return step.kind === 'put' && step.ignoreValue !== true ? keys.growthBy(step.key, step.value) : 0;
}

function performPut(keys: Keyspace, step: Put, { budget, work }: WriteLimits): KvResult | Refused {
  // The key existed before the transaction, but an earlier step may have deleted it.
  if (isUpdate(step) && !keys.has(step.key)) return invalid(STORE_ERRORS.keyNotFound);
  const { written } = keys;
  const prev = keys.put(step, keys.revision + 1, budget);
  work.left -= COST.put + (keys.written - written + (prev?.value.length ?? 0)) * COST.byte;
  return { kind: 'put', prev };
}

function* perform(keys: Keyspace, step: Step, limits: WriteLimits): Steps<KvResult | Refused> {
  const { budget, work } = limits;
  switch (step.kind) {
    case 'put':
      return performPut(keys, step, limits);
    case 'delete':
      return yield* keys.delete(step, keys.revision + 1, budget, work);
    case 'range':
      return step.rangeEnd.length === 0 ? keys.range(step, budget) : yield* keys.rangeSteps(step, budget, work);
    case 'branch': {
      const results: KvResult[] = [];
      for (const part of step.steps) {
        if (work.left <= 0) yield;
        const result = part.kind === 'put' ? performPut(keys, part, limits) : yield* perform(keys, part, limits);
        if (result.kind === 'refused') return result;
        results.push(result);
        work.left -= COST.request;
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

function* holdsForAll(keys: Keyspace, compare: StoreCompare, { revision, work, budget }: ReadScope): Steps<boolean> {
  const range = { key: compare.key, rangeEnd: compare.rangeEnd ?? EMPTY_BYTES };
  if (budget !== undefined && (budget.isExceeded || !budget.scan(yield* keys.reader.count(range, revision, work))))
    return false;
  const holds = (kv: KeyValue): boolean => {
    if (compare.target === 'value') work.left -= Math.min(kv.value.length, compare.operand.length) * COST.byte;
    return holdsFor(kv, compare);
  };
  return (yield* keys.reader.every(range, revision, holds, work)) ?? holdsFor(undefined, compare);
}

/** For a key that does not exist, the lease, the revisions and the version are 0, and no value matches. */
export function holdsFor(kv: KeyValue | undefined, compare: StoreCompare): boolean {
  const { target, operand, relation } = compare;
  if (target === 'value') return kv !== undefined && satisfiesRelation(compareBytes(kv.value, operand), relation);
  if (target !== 'lease') return satisfiesRelation((kv?.[target] ?? 0) - operand, relation);
  const lease = BigInt(kv?.lease ?? NO_LEASE);
  const wanted = BigInt(operand);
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
  if (mutation.kind !== 'txn') return mutation.key.length === 0 ? 'a key is empty' : undefined;
  const { compares, success, failure } = mutation;
  if (compares.some(({ key }) => key.length === 0)) return 'a key is empty';
  for (const branch of [success, failure]) {
    if (branch.some(({ key }) => key.length === 0)) return 'a key is empty';
    if (writesTwice(branch)) return 'a transaction writes one key twice';
  }
  return undefined;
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
