/**
 * An in-memory store with etcd's semantics, shared by several simulated processes whose connections can be cut. It
 * reads the time from `Date`.
 */
import { binaryText, compareBytes } from '../../src/base/bytes.ts';
import { UnreachableError } from '../../src/client/client-errors.ts';
import { OutcomeUnknownError } from '../../src/api/handle-errors.ts';
import type {
  KeyRange,
  KeyValue,
  KvEvent,
  KvResult,
  LeaseId,
  StoreCompare,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../../src/model/kv/kv.ts';
import type { WatchRequest } from '../../src/model/kv/store-request.ts';
import { StoreRefusedError } from '../../src/recipes/errors.ts';
import type { ReadResult, Store, StoreWatchOutcome, TxnResult } from '../../src/recipes/store/store.ts';
import { validateStoreRequest } from '../../src/wire/kv/store-checks.ts';

const RETRY_DELAY_MS = 100;
const LIMIT_MS = 10_000;

interface Watch {
  readonly request: WatchRequest;
  readonly listener: (outcome: StoreWatchOutcome) => void;
  readonly client: FakeClient;
  next: number;
}

interface Lease {
  ttlSeconds: number;
  endsAt: number;
}

export class FakeStore {
  revision = 1;
  compacted = 0;
  /** The number of requests and watches that all clients have started. */
  requests = 0;
  readonly keys: Map<string, KeyValue> = new Map();
  readonly leases: Map<LeaseId, Lease> = new Map();
  readonly watches: Set<Watch> = new Set();
  #events: KvEvent[] = [];
  /** The keys as of revision `compacted`. */
  #base: readonly (readonly [string, KeyValue])[] = [];

  /** Creates a connection for one process. */
  connect(): FakeClient {
    return new FakeClient(this);
  }

  /**
   * Deletes the keys that are attached to expired leases. It runs before each request, and tests call it when time
   * passes without any requests.
   */
  expire(): void {
    for (const [id, { endsAt }] of this.leases) if (endsAt <= Date.now()) this.endLease(id);
  }

  endLease(id: LeaseId): void {
    this.leases.delete(id);
    const hanging = [...this.keys.values()].filter(({ lease }) => lease === id);
    this.apply(hanging.map(({ key }) => ({ kind: 'delete', key, rangeEnd: new Uint8Array(0), prevKv: false })));
  }

  compact(): void {
    this.compacted = this.revision;
    this.#events = [];
    this.#base = [...this.keys];
  }

  /**
   * Takes a backup, and returns a function that restores it as etcd does, including its leases and its revision.
   * Restoring breaks all connections.
   */
  backup(): () => void {
    const { revision, compacted } = this;
    const keys = [...this.keys];
    const leases = [...this.leases];
    const events = [...this.#events];
    const base = this.#base;
    return () => {
      Object.assign(this, { revision, compacted });
      [this.#events, this.#base] = [[...events], base];
      this.keys.clear();
      for (const [name, kv] of keys) this.keys.set(name, kv);
      this.leases.clear();
      for (const [id, { ttlSeconds }] of leases)
        this.leases.set(id, { ttlSeconds, endsAt: Date.now() + ttlSeconds * 1_000 });
      for (const watch of this.watches) this.reconnect(watch);
    };
  }

  reconnect(watch: Watch): void {
    if (watch.client.isCut) return;
    this.watches.delete(watch);
    queueMicrotask(() => watch.listener({ kind: 'reconnected' }));
  }

  #keysAt(revision: number): Map<string, KeyValue> {
    if (revision === 0 || revision === this.revision) return this.keys;
    if (revision > this.revision)
      throw new StoreRefusedError('etcdserver: mvcc: required revision is a future revision');
    if (revision < this.compacted)
      throw new StoreRefusedError('etcdserver: mvcc: required revision has been compacted');
    const keys = new Map(this.#base);
    for (const { kind, kv } of this.#events.filter((event) => event.kv.modRevision <= revision))
      if (kind === 'put') keys.set(binaryText(kv.key), kv);
      else keys.delete(binaryText(kv.key));
    return keys;
  }

  select({ key, rangeEnd, revision = 0 }: KeyRange & { readonly revision?: number }): KeyValue[] {
    if (rangeEnd.length === 0) return [this.#keysAt(revision).get(binaryText(key)) ?? []].flat();
    const isIn = ({ key: one }: KeyValue): boolean =>
      compareBytes(one, key) >= 0 && (rangeEnd[0] === 0 || compareBytes(one, rangeEnd) < 0);
    return [...this.#keysAt(revision).values()].filter(isIn).sort((a, b) => compareBytes(a.key, b.key));
  }

  read({
    order = 'ascend',
    target = 'key',
    limit,
    minCreateRevision = 0,
    maxCreateRevision = 0,
    ...range
  }: StoreQuery): KeyValue[] {
    const found = this.select(range).filter(
      ({ createRevision }) =>
        createRevision >= minCreateRevision && (maxCreateRevision === 0 || createRevision <= maxCreateRevision),
    );
    if (target === 'createRevision' || target === 'modRevision') found.sort((a, b) => a[target] - b[target]);
    if (order === 'descend') found.reverse();
    return limit === 0 ? found : found.slice(0, limit);
  }

  holds({ key, target, operand, relation }: StoreCompare): boolean {
    if (target === 'lease' || relation === 'notEqual') throw new Error('no recipe compares this');
    const found = this.keys.get(binaryText(key));
    const sign = { less: -1, equal: 0, greater: 1 }[relation];
    if (target === 'value') return found !== undefined && Buffer.compare(found.value, operand) === sign;
    return Math.sign((found?.[target] ?? 0) - operand) === sign;
  }

  /** Returns the operations, together with those in the branches that nested transactions would take. */
  reached(operations: readonly StoreOperation[]): StoreOperation[] {
    return operations.flatMap((one) => {
      if (one.kind !== 'txn') return [one];
      return [one, ...this.reached(one.compares.every((compare) => this.holds(compare)) ? one.success : one.failure)];
    });
  }

  apply(operations: readonly StoreOperation[]): KvResult[] {
    const events: KvEvent[] = [];
    const revision = this.revision + 1;
    // As in etcd, the conditions of nested transactions are evaluated before anything is written.
    const holding = new Set(
      this.reached(operations).filter((one) => one.kind === 'txn' && one.compares.every((c) => this.holds(c))),
    );
    const perform = (operation: StoreOperation): KvResult => {
      if (operation.kind === 'range')
        return { kind: 'range', kvs: this.read(operation), more: false, count: this.select(operation).length };
      if (operation.kind === 'txn') {
        const succeeded = holding.has(operation);
        return { kind: 'txn', succeeded, results: (succeeded ? operation.success : operation.failure).map(perform) };
      }
      if (operation.kind === 'put') {
        const { key, value, lease } = operation;
        const former = this.keys.get(binaryText(key));
        const { createRevision = revision, version = 0 } = former ?? {};
        const kv = {
          key,
          value,
          createRevision,
          modRevision: revision,
          version: version + 1,
          ...(lease !== undefined && { lease }),
        };
        this.keys.set(binaryText(key), kv);
        events.push({ kind: 'put', kv });
        return { kind: 'put', prev: undefined };
      }
      const gone = this.select(operation);
      for (const { key } of gone) {
        this.keys.delete(binaryText(key));
        events.push({
          kind: 'delete',
          kv: { key, value: new Uint8Array(0), createRevision: 0, modRevision: revision, version: 0 },
        });
      }
      return { kind: 'delete', deleted: gone.length, prevs: [] };
    };
    const results = operations.map(perform);
    if (events.length > 0) this.revision = revision;
    this.#events.push(...events);
    for (const watch of this.watches) this.tell(watch);
    return results;
  }

  tell(watch: Watch): void {
    if (watch.client.isCut) return;
    const { key, rangeEnd, without = [] } = watch.request;
    if (watch.next <= this.compacted) {
      this.watches.delete(watch);
      queueMicrotask(() => watch.listener({ kind: 'compacted', compacted: this.compacted }));
      return;
    }
    const isIn = ({ kind, kv }: KvEvent): boolean =>
      kv.modRevision >= watch.next &&
      !without.includes(kind) &&
      (rangeEnd.length === 0
        ? compareBytes(kv.key, key) === 0
        : compareBytes(kv.key, key) >= 0 && compareBytes(kv.key, rangeEnd) < 0);
    const events = this.#events
      .slice(this.#events.findLastIndex(({ kv }) => kv.modRevision < watch.next) + 1)
      .filter(isIn);
    watch.next = Math.max(watch.next, this.revision + 1);
    const { revision } = this;
    if (events.length > 0)
      queueMicrotask(() => this.watches.has(watch) && watch.listener({ kind: 'events', revision, events }));
  }
}

export class FakeClient implements Store {
  /** Whether the connection is cut, so that no request reaches the store and no event arrives from it. */
  isCut = false;
  /** The number of upcoming writes that take effect but lose their response, so that they are retried. */
  answersLost = 0;
  /**
   * The number of upcoming writes that take effect but get no response before their timeout, while other requests
   * succeed.
   */
  writesUnanswered = 0;
  /** The reason for which writes are rejected, if they are. */
  refusal: string | undefined;
  /** The delay before the response to a lease grant. */
  grantTakesMs = 0;
  /** The store's limits for one transaction. */
  valueBytesMax = 1_000_000;
  partsMax = 128;
  #isClosed = false;
  readonly #store: FakeStore;

  constructor(store: FakeStore) {
    this.#store = store;
  }

  mend(): void {
    if (!this.isCut) return;
    this.isCut = false;
    for (const watch of this.#store.watches) if (watch.client === this) this.#store.reconnect(watch);
  }

  async read(query: StoreQuery, limitMs?: number): Promise<ReadResult> {
    await this.#arrive(limitMs);
    return { revision: this.#store.revision, kvs: this.#store.read(query), count: this.#store.select(query).length };
  }

  async txn(transaction: StoreTransaction, limitMs?: number): Promise<TxnResult> {
    await this.#arrive(limitMs);
    if (this.refusal !== undefined) throw new StoreRefusedError(this.refusal);
    const { compares, success, failure } = transaction;
    const isTooLarge = success.some((one) => one.kind === 'put' && one.value.length > this.valueBytesMax);
    const problem = isTooLarge ? 'etcdserver: request is too large' : validateStoreRequest(transaction, this.partsMax);
    if (problem !== undefined) throw new StoreRefusedError(problem);
    const unknown = this.#store
      .reached([transaction])
      .some((one) => one.kind === 'put' && one.lease !== undefined && !this.#store.leases.has(one.lease));
    const succeeded = compares.every((compare) => this.#store.holds(compare));
    if (unknown) throw new StoreRefusedError('etcdserver: requested lease not found');
    const results = this.#store.apply(succeeded ? success : failure);
    if (this.writesUnanswered > 0) {
      this.writesUnanswered -= 1;
      await sleep(limitMs ?? LIMIT_MS);
      throw new OutcomeUnknownError('no response: held back by the test');
    }
    if (this.answersLost > 0) {
      this.answersLost -= 1;
      return { ...(await this.txn(transaction)), isRepeated: true };
    }
    return { revision: this.#store.revision, succeeded, results, isRepeated: false };
  }

  async grant(lease: LeaseId, ttlSeconds: number): Promise<number> {
    await this.#arrive();
    this.#store.leases.set(lease, { ttlSeconds, endsAt: Date.now() + ttlSeconds * 1_000 });
    if (this.grantTakesMs > 0) await sleep(this.grantTakesMs);
    return ttlSeconds;
  }

  async renew(lease: LeaseId, limitMs?: number): Promise<number> {
    await this.#arrive(limitMs);
    const known = this.#store.leases.get(lease);
    if (known === undefined) return 0;
    known.endsAt = Date.now() + known.ttlSeconds * 1_000;
    return known.ttlSeconds;
  }

  async revoke(lease: LeaseId): Promise<void> {
    await this.#arrive();
    this.#store.endLease(lease);
  }

  async keysOf(lease: LeaseId): Promise<readonly Uint8Array[]> {
    await this.#arrive();
    return [...this.#store.keys.values()].filter((kv) => kv.lease === lease).map(({ key }) => key);
  }

  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): () => void {
    const watch = { request, listener, client: this, next: request.startRevision };
    this.#store.requests += 1;
    this.#store.watches.add(watch);
    this.#store.tell(watch);
    return () => this.#store.watches.delete(watch);
  }

  silence(): undefined {
    return undefined;
  }

  close(): void {
    this.isCut = true;
    this.#isClosed = true;
  }

  /** Retries for a limited time, as the real client does. */
  async #arrive(limitMs = LIMIT_MS): Promise<void> {
    this.#store.requests += 1;
    const until = Date.now() + limitMs;
    do {
      await Promise.resolve();
      if (!this.isCut) return this.#store.expire();
      await sleep(RETRY_DELAY_MS);
    } while (Date.now() < until && !this.#isClosed);
    throw new UnreachableError('no response: cut off by the test');
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}
