/**
 * A read that can span many turns. It sees the store as it was when the read started, because it retains that revision
 * until it is released. A large result is not copied: the read lists the addresses of its records, and the caller
 * encodes them from the store as fast as its client reads.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { Steps, Work } from '../../base/steps.ts';
import { ITEM_OVERHEAD_BYTES, ListExpiredError, type SizedList, SMALL_RESULT_BYTES } from '../../model/kv/item-list.ts';
import type {
  ItemList,
  KeyValue,
  KvReply,
  KvResult,
  LeaseId,
  PinnedLists,
  Revision,
  StoreCompare,
  StoreOperation,
  StoreQuery,
} from '../../model/kv/kv.ts';
import type { AddressList } from './address-list.ts';
import type { Keyspace } from './keyspace.ts';
import type { ResultBudget } from './result-budget.ts';
import { holdsFor, invalid, validateRevision } from './transaction.ts';

/** The approximate heap memory of one copied key-value pair, in addition to its bytes. */
const PAIR_HEAP_BYTES = 256;
/** The cost of one operation or comparison, relative to examining one key. */
const OPERATION_COST = 16;
/** Copying this much of a result, as measured by its budget, takes at most as long as examining one key. */
const COPIED_BYTES_PER_UNIT = 32;

type Range = { readonly kind: 'range' } & StoreQuery;

/** An operation with all its comparisons evaluated. */
type Resolved = Range | { readonly kind: 'txn'; readonly succeeded: boolean; readonly steps: readonly Resolved[] };

interface Listed {
  readonly found: AddressList;
  readonly isKeyOnly: boolean;
}

export class PinnedRead implements PinnedLists {
  /** The store's revision when the read started. */
  readonly revision: Revision;
  /** The compacted revision when the read started. */
  readonly compacted: Revision;
  readonly firstRevision: Revision;
  /** The work that the current step may do. The caller sets it before each step. */
  readonly work: Work = { left: 0 };
  isReleased = false;
  /** Set whenever a list is read. The caller clears it, to find reads that are no longer being used. */
  wasRead = false;
  readonly #keys: Keyspace;
  readonly #writtenBefore: number;
  readonly #lists: Map<KvResult, Listed> = new Map();
  #budget: ResultBudget | undefined;
  #copiedBytes = 0;
  #oldest: Revision;
  #unpin: () => void;

  constructor(keys: Keyspace) {
    this.#keys = keys;
    this.revision = keys.revision;
    this.compacted = keys.compacted;
    this.firstRevision = keys.firstRevision;
    this.#writtenBefore = keys.written;
    this.#oldest = keys.revision;
    this.#unpin = keys.keepFrom(keys.revision + 1);
  }

  /** The memory that this read uses, or is about to use. */
  get heldBytes(): number {
    return (this.#budget?.listedBytes ?? 0) + this.#copiedBytes;
  }

  /** An estimate of the compacted history that cannot be freed because of this read. */
  get retainedBytes(): number {
    return this.#keys.compacted > this.#oldest ? this.#keys.written - this.#writtenBefore : 0;
  }

  /**
   * Performs a valid, read-only operation. A result that is larger than `copiedBytesMax` is returned as lists. The
   * first step must run in the same turn as the constructor.
   */
  *perform(operation: StoreOperation, budget: ResultBudget, copiedBytesMax: number): Steps<KvReply> {
    this.#budget = budget;
    this.#pin(this.#oldestIn(operation));
    const resolved = operation.kind === 'range' ? operation : yield* this.#resolve(operation, budget);
    const problem = this.#validate(resolved);
    if (problem !== undefined) return invalid(problem);
    const result = yield* this.#select(resolved, budget);
    if (budget.isExceeded) return invalid(budget.problem);
    const { revision } = this;
    if (budget.bytes > copiedBytesMax) return { kind: 'done', revision, result, lists: this };
    const only = this.#lists.get(result);
    // The most common range is small enough to copy without further steps.
    if (only !== undefined && result.kind === 'range' && budget.bytes <= SMALL_RESULT_BYTES) {
      const { found, isKeyOnly } = only;
      const kvs = this.#keys.reader.records.readAll(found.slice(0, found.length), isKeyOnly);
      this.work.left -= budget.bytes / COPIED_BYTES_PER_UNIT;
      return { kind: 'done', revision, result: { kind: 'range', kvs, more: result.more, count: result.count } };
    }
    this.#copiedBytes = budget.bytes + budget.keys * PAIR_HEAP_BYTES;
    return { kind: 'done', revision, result: yield* this.#copy(result) };
  }

  /**
   * Returns a checksum of the keys as of a revision (0 for the latest), which is equal on all replicas that have that
   * revision. Returns an error message if the revision is not available.
   */
  *hash(revision: Revision): Steps<number | string> {
    const problem = validateRevision(this, revision);
    if (problem !== undefined) return problem;
    const at = revision || this.revision;
    if (this.#keys.isNewest(at)) return this.#keys.sum;
    this.#pin(at);
    return yield* this.#keys.reader.sum(at, this.work);
  }

  /** Returns the sorted keys that are attached to a lease. */
  leaseKeys(id: LeaseId): Steps<Uint8Array[] | SizedList<Uint8Array>> {
    this.#copiedBytes = this.#keys.leases.keyCountOf(id) * ITEM_OVERHEAD_BYTES;
    return this.#keys.leaseKeys(id, this.work);
  }

  listOf(result: KvResult): ItemList<KeyValue> | undefined {
    const listed = this.#lists.get(result);
    if (listed === undefined) return undefined;
    const { found, isKeyOnly } = listed;
    const { reader } = this.#keys;
    return {
      length: found.length,
      read: (from, countMax, bytesMax) => {
        if (this.isReleased) throw new ListExpiredError();
        this.wasRead = true;
        const batch = reader.batchAt(found, from, { countMax, bytesMax, isKeyOnly });
        return batch.map((address) => reader.records.view(address, isKeyOnly));
      },
    };
  }

  release(): void {
    this.isReleased = true;
    this.#unpin();
  }

  #pin(revision: Revision): void {
    if (revision >= this.#oldest) return;
    this.#oldest = revision;
    this.#unpin();
    this.#unpin = this.#keys.keepFrom(revision + 1);
  }

  /** Returns the oldest available revision that either branch of the operation reads. */
  #oldestIn(operation: StoreOperation): Revision {
    if (operation.kind === 'range') return Math.max(this.compacted, operation.revision || this.revision);
    if (operation.kind !== 'txn') return this.revision;
    const parts = [...operation.success, ...operation.failure];
    return parts.reduce((oldest, part) => Math.min(oldest, this.#oldestIn(part)), this.revision);
  }

  *#resolve(operation: StoreOperation, budget: ResultBudget): Steps<Resolved> {
    if (operation.kind !== 'txn') return operation as Range;
    let succeeded = true;
    for (const compare of operation.compares) succeeded &&= yield* this.#holds(compare, budget);
    const steps: Resolved[] = [];
    for (const part of succeeded ? operation.success : operation.failure)
      steps.push(yield* this.#resolve(part, budget));
    return { kind: 'txn', succeeded, steps };
  }

  /** Evaluates a comparison. One that exceeds the budget is skipped, and the request is then rejected. */
  *#holds(compare: StoreCompare, budget: ResultBudget): Steps<boolean> {
    const { revision, work } = this;
    const { reader } = this.#keys;
    const range = { key: compare.key, rangeEnd: compare.rangeEnd ?? EMPTY_BYTES };
    if (work.left <= 0) yield;
    work.left -= OPERATION_COST;
    if (range.rangeEnd.length > 0 && (budget.isExceeded || !budget.scan(yield* reader.count(range, revision, work))))
      return false;
    const operandCost = compare.target === 'value' ? compare.operand.length / 32 : 0;
    const holds = (kv: KeyValue): boolean => {
      work.left -= operandCost;
      return holdsFor(kv, compare);
    };
    const result = yield* reader.every(range, revision, holds, work);
    return result ?? holdsFor(undefined, compare);
  }

  #validate(step: Resolved): string | undefined {
    if (step.kind === 'range') return validateRevision(this, step.revision);
    return step.steps.reduce<string | undefined>((problem, part) => problem ?? this.#validate(part), undefined);
  }

  /** Returns the result without its pairs, whose addresses are added to the lists. */
  *#select(step: Resolved, budget: ResultBudget): Steps<KvResult> {
    if (step.kind === 'txn') {
      const results: KvResult[] = [];
      for (const part of step.steps) {
        if (this.work.left <= 0) yield;
        results.push(yield* this.#select(part, budget));
      }
      return { kind: 'txn', succeeded: step.succeeded, results };
    }
    this.work.left -= OPERATION_COST;
    const { found, more, count } = yield* this.#keys.reader.select(
      step,
      step.revision || this.revision,
      budget,
      this.work,
    );
    const result: KvResult = { kind: 'range', kvs: [], more, count };
    if (found.length > 0) this.#lists.set(result, { found, isKeyOnly: step.keysOnly });
    return result;
  }

  *#copy(result: KvResult): Steps<KvResult> {
    if (result.kind === 'txn') {
      const results: KvResult[] = [];
      for (const part of result.results) {
        if (this.work.left <= 0) yield;
        results.push(yield* this.#copy(part));
      }
      return { kind: 'txn', succeeded: result.succeeded, results };
    }
    const listed = this.#lists.get(result);
    if (listed === undefined || result.kind !== 'range') return result;
    const kvs = yield* this.#keys.reader.copy(listed.found, listed.isKeyOnly, this.work);
    return { kind: 'range', kvs, more: result.more, count: result.count };
  }
}
