/**
 * A reference model of etcd's store, written from its documentation to be as simple as possible. It keeps a separate
 * map of keys for every revision. The real store's responses and watch events are compared with it.
 */
import { binaryText, compareBytes, EMPTY_BYTES } from '../../../src/base/bytes.ts';
import type { WatchRequest } from '../../../src/model/kv/store-request.ts';
import {
  type KeyRange,
  type KeyValue,
  type KvEvent,
  type KvReply,
  type KvResult,
  type LeaseId,
  NO_LEASE,
  type StoreCompare,
  type StoreOperation,
  type StoreQuery,
} from '../../../src/model/kv/kv.ts';
import { validateStoreRequest } from '../../../src/wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../../src/wire/kv/store-errors.ts';
import type { StoreStep } from './store-steps.ts';

type Keys = ReadonlyMap<string, KeyValue>;

/** Thrown inside a transaction to abort it. */
class Refusal extends Error {}

export class StoreModel {
  readonly #states: Map<number, Keys> = new Map([[1, new Map()]]);
  readonly #events: KvEvent[] = [];
  readonly #leases: Set<LeaseId> = new Set();
  revision = 1;
  compacted = 1;

  apply(step: Exclude<StoreStep, { kind: 'watch' }>): KvReply {
    try {
      return { kind: 'done', result: this.#apply(step), revision: this.revision };
    } catch (error) {
      if (error instanceof Refusal) return { kind: 'refused', code: 'INVALID', reason: error.message };
      throw error;
    }
  }

  /** Skips to a later revision without a write. */
  skipTo(revision: number): void {
    if (revision <= this.revision) return;
    this.#states.set(revision, this.#stateAt(this.revision));
    this.revision = revision;
  }

  /** A skipped revision has the keys of the last one before it. */
  #stateAt(revision: number): Keys {
    return this.#states.get(revision) ?? ([...this.#states].findLast(([at]) => at < revision)?.[1] as Keys);
  }

  /** Returns the result that a read would have had at `revision`, or undefined if the store never had that revision. */
  readAt(revision: number, query: StoreQuery): KvResult | undefined {
    const at = query.revision || revision;
    if (!this.#states.has(revision) || at > this.revision) return undefined;
    return this.#range(this.#stateAt(at), { ...query, revision: 0 });
  }

  /** Returns all events that a watch should receive if it is never canceled. */
  eventsOf(request: WatchRequest, start: number): KvEvent[] {
    return this.#events.flatMap((event) => {
      const { kind, kv } = event;
      const isWanted = kv.modRevision >= start && isIn(request, binaryText(kv.key)) && !request.without?.includes(kind);
      return isWanted ? [request.prevKv ? event : { kind, kv }] : [];
    });
  }

  #apply(step: Exclude<StoreStep, { kind: 'watch' }>): KvResult {
    switch (step.kind) {
      case 'read':
        if (step.query.key.length === 0) throw new Refusal(STORE_ERRORS.emptyKey);
        return this.#range(this.#now(), step.query);
      case 'store': {
        const problem = validateStoreRequest(step.operation);
        if (problem !== undefined) throw new Refusal(problem);
        this.#check(step.operation, step.operation.kind !== 'txn');
        this.#checkReads(step.operation);
        return this.#write((keys, events) => this.#perform(step.operation, keys, events, this.#now()));
      }
      case 'compact':
        if (step.revision <= this.compacted) throw new Refusal(STORE_ERRORS.compacted);
        if (step.revision > this.revision) throw new Refusal(STORE_ERRORS.futureRevision);
        this.compacted = step.revision;
        break;
      case 'grantLease':
        if (step.ttlSeconds > 9_000_000_000) throw new Refusal(STORE_ERRORS.leaseTooLong);
        if (this.#leases.has(step.id)) throw new Refusal(STORE_ERRORS.leaseExists);
        this.#leases.add(step.id);
        break;
      case 'revokeLease':
        if (!this.#leases.delete(step.id)) throw new Refusal(STORE_ERRORS.leaseNotFound);
        this.#write((keys, events) => {
          for (const kv of within(keys, { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }))
            if (kv.lease === step.id) this.#delete(keys, events, kv);
        });
    }
    return { kind: 'session', session: 0 };
  }

  #now(): Keys {
    return this.#states.get(this.revision) as Keys;
  }

  #write<T>(write: (keys: Map<string, KeyValue>, events: KvEvent[]) => T): T {
    const keys = new Map(this.#now());
    const events: KvEvent[] = [];
    const result = write(keys, events);
    if (events.length === 0) return result;
    this.revision += 1;
    this.#states.set(this.revision, keys);
    this.#events.push(...events);
    return result;
  }

  /** Selects the branches to run. All comparisons are evaluated before anything is written. */
  #branch(
    operation: Extract<StoreOperation, { kind: 'txn' }>,
    before: Keys,
  ): { succeeded: boolean; parts: readonly StoreOperation[] } {
    const succeeded = operation.compares.every((compare) => {
      const kvs = within(before, { key: compare.key, rangeEnd: compare.rangeEnd ?? EMPTY_BYTES });
      if (kvs.length === 0) return compare.target !== 'value' && holds(undefined, compare);
      return kvs.every((kv) => holds(kv, compare));
    });
    return { succeeded, parts: succeeded ? operation.success : operation.failure };
  }

  #check(operation: StoreOperation, isLeaseFirst: boolean): void {
    if (operation.kind === 'txn')
      for (const part of this.#branch(operation, this.#now()).parts) this.#check(part, false);
    if (operation.kind !== 'put') return;
    const { key, lease = NO_LEASE, ignoreLease, ignoreValue } = operation;
    const isLeaseMissing = lease !== NO_LEASE && !this.#leases.has(lease);
    if (isLeaseFirst && isLeaseMissing) throw new Refusal(STORE_ERRORS.leaseNotFound);
    if ((ignoreLease || ignoreValue) && !this.#now().has(binaryText(key))) throw new Refusal(STORE_ERRORS.keyNotFound);
    if (isLeaseMissing) throw new Refusal(STORE_ERRORS.leaseNotFound);
  }

  #checkReads(operation: StoreOperation): void {
    if (operation.kind === 'txn') for (const part of this.#branch(operation, this.#now()).parts) this.#checkReads(part);
    if (operation.kind === 'range') this.#range(this.#now(), operation);
  }

  #perform(operation: StoreOperation, keys: Map<string, KeyValue>, events: KvEvent[], before: Keys): KvResult {
    switch (operation.kind) {
      case 'put': {
        const name = binaryText(operation.key);
        const prev = keys.get(name);
        if (prev === undefined && (operation.ignoreLease || operation.ignoreValue))
          throw new Refusal(STORE_ERRORS.keyNotFound);
        const lease = operation.ignoreLease ? prev?.lease : operation.lease;
        const kv: KeyValue = {
          key: operation.key,
          value: operation.ignoreValue ? (prev as KeyValue).value : operation.value,
          createRevision: prev?.createRevision ?? this.revision + 1,
          modRevision: this.revision + 1,
          version: (prev?.version ?? 0) + 1,
          ...(lease !== undefined && lease !== NO_LEASE && { lease }),
        };
        keys.set(name, kv);
        events.push(this.#event('put', kv));
        return { kind: 'put', prev: operation.prevKv ? prev : undefined };
      }
      case 'delete': {
        const found = within(keys, operation);
        for (const kv of found) this.#delete(keys, events, kv);
        return { kind: 'delete', deleted: found.length, prevs: operation.prevKv ? found : [] };
      }
      case 'range':
        return this.#range(keys, operation);
      case 'txn': {
        const { succeeded, parts } = this.#branch(operation, before);
        return { kind: 'txn', succeeded, results: parts.map((part) => this.#perform(part, keys, events, before)) };
      }
    }
  }

  #delete(keys: Map<string, KeyValue>, events: KvEvent[], { key }: KeyValue): void {
    keys.delete(binaryText(key));
    const kv = { key, value: EMPTY_BYTES, createRevision: 0, modRevision: this.revision + 1, version: 0 };
    events.push(this.#event('delete', kv));
  }

  #event(kind: KvEvent['kind'], kv: KeyValue): KvEvent {
    const prev = this.#now().get(binaryText(kv.key));
    // If a transaction deleted and re-created the key, etcd reports no previous value.
    return prev === undefined || kv.createRevision === kv.modRevision ? { kind, kv } : { kind, kv, prev };
  }

  #range(newest: Keys, query: StoreQuery): Extract<KvResult, { kind: 'range' }> {
    const { revision = 0, limit, order, target = 'key' } = query;
    if (revision > this.revision) throw new Refusal(STORE_ERRORS.futureRevision);
    if (revision > 0 && revision < this.compacted) throw new Refusal(STORE_ERRORS.compacted);
    const found = within(revision === 0 ? newest : this.#stateAt(revision), query);
    const count = found.length;
    if (query.countOnly) return { kind: 'range', kvs: [], more: false, count };
    const { minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
    const hasFilter = minModRevision + maxModRevision + minCreateRevision + maxCreateRevision > 0;
    const isCutFirst = limit > 0 && order === undefined && !hasFilter;
    const kvs = (isCutFirst ? found.slice(0, limit + 1) : found)
      .filter(({ modRevision }) => modRevision >= minModRevision && modRevision <= (maxModRevision || Infinity))
      .filter(
        ({ createRevision }) =>
          createRevision >= minCreateRevision && createRevision <= (maxCreateRevision || Infinity),
      )
      .sort((a, b) => (order === 'descend' ? -1 : 1) * compared(a, b, target));
    const more = limit > 0 && kvs.length > limit;
    const listed = more ? kvs.slice(0, limit) : kvs;
    return {
      kind: 'range',
      kvs: query.keysOnly ? listed.map((kv) => ({ ...kv, value: EMPTY_BYTES })) : listed,
      more,
      count,
    };
  }
}

function compared(a: KeyValue, b: KeyValue, target: Exclude<StoreQuery['target'], undefined>): number {
  return target === 'key' || target === 'value' ? compareBytes(a[target], b[target]) : a[target] - b[target];
}

function within(keys: Keys, range: KeyRange): KeyValue[] {
  return [...keys.values()]
    .filter(({ key }) => isIn(range, binaryText(key)))
    .sort((a, b) => compareBytes(a.key, b.key));
}

function isIn({ key, rangeEnd }: KeyRange, name: string): boolean {
  const from = binaryText(key);
  const end = binaryText(rangeEnd);
  return end === '' ? name === from : name >= from && (end === '\0' || name < end);
}

function holds(kv: KeyValue | undefined, compare: StoreCompare): boolean {
  const { target, relation, operand } = compare;
  let difference: number;
  if (target === 'value') difference = compareBytes(kv?.value ?? EMPTY_BYTES, operand);
  else if (target === 'lease') difference = Number(BigInt(kv?.lease ?? 0) - BigInt(operand));
  else difference = (kv?.[target] ?? 0) - operand;
  if (relation === 'equal') return difference === 0;
  if (relation === 'notEqual') return difference !== 0;
  return relation === 'less' ? difference < 0 : difference > 0;
}
