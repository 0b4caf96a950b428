/**
 * The wait queue behind locks and elections. Each waiter has a key `NAME/LEASE`, with the lease ID in hexadecimal, and
 * the oldest key is first. Go's `concurrency` package, `etcdctl lock` and `etcdctl elect` share the same queues.
 */
import { listBehind } from '../../model/kv/item-list.ts';
import { EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import type { StoreAccess, StoreWatchOutcome } from '../../api/store-access.ts';
import type {
  KeyRange,
  KeyValue,
  KvEvent,
  KvResult,
  LeaseId,
  Revision,
  StoreOperation,
  StoreQuery,
  StoreTransaction,
} from '../../model/kv/kv.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { EtcdError } from './etcd-error.ts';
import { callStore } from './store-responses.ts';

/** The TTL of the lease that is created for callers who do not supply one. As in etcd, it is not renewed. */
const LEASE_SECONDS = 60;

export interface LockWaiter {
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  /** The revision at which the key was created. */
  readonly createRevision: Revision;
}

export interface Joined {
  readonly place: LockWaiter;
  readonly revision: Revision;
  /** The existing key, if an earlier call with the same lease created one. */
  readonly before: KeyValue | undefined;
}

export class LockQueue {
  readonly #store: StoreAccess;
  /** The range that covers all keys in the queue. */
  readonly range: KeyRange;

  constructor(store: StoreAccess, name: Uint8Array) {
    this.#store = store;
    this.range = prefixRange(Buffer.concat([name, utf8('/')]));
  }

  /** Adds a waiter for this lease, or returns the existing one. */
  async join(given: LeaseId, value: Uint8Array): Promise<Joined> {
    const lease = given === NO_LEASE ? await this.#newLease() : given;
    const key = Buffer.concat([this.range.key, utf8(BigInt(lease).toString(16))]);
    const { revision, result } = await this.transact({
      kind: 'txn',
      compares: [{ key, target: 'createRevision', relation: 'equal', operand: 0 }],
      success: [{ kind: 'put', key, value, prevKv: false, lease }],
      failure: [{ kind: 'range', ...firstKeyQuery({ key, rangeEnd: EMPTY_BYTES }) }],
    });
    const [found] = result.results;
    const before = found?.kind === 'range' ? found.kvs[0] : undefined;
    return { place: { key, lease, createRevision: before?.createRevision ?? revision }, revision, before };
  }

  /**
   * Waits until this waiter is at the front of the queue, and resolves with a revision at which that was true. If the
   * call ends first, the waiter's key is deleted, provided that this call created it.
   */
  async waitUntilFirst(call: GrpcCall, { place, before }: Joined): Promise<Revision> {
    try {
      for (;;) {
        const { revision, ahead } = await this.#findPredecessor(place);
        if (ahead === undefined) return revision;
        const keys = [ahead.key, place.key].map((key) => ({ key, rangeEnd: EMPTY_BYTES }));
        await this.waitForEvent(call, keys, revision + 1, ({ kind }) => kind === 'delete');
      }
    } finally {
      if (call.isOver && before === undefined) await this.leave(place);
    }
  }

  /** Deletes the key if it still belongs to this waiter. */
  async leave(place: LockWaiter): Promise<Revision> {
    const { key } = place;
    const success: StoreOperation[] = [{ kind: 'delete', key, rangeEnd: EMPTY_BYTES, prevKv: false }];
    return (await this.transact({ kind: 'txn', compares: [compareCreateRevision(place)], success, failure: [] }))
      .revision;
  }

  /** Returns the key at the front of the queue. */
  async first(): Promise<{ readonly revision: Revision; readonly kv: KeyValue | undefined }> {
    const { revision, kvs } = await this.read({
      ...firstKeyQuery(this.range),
      order: 'ascend',
      target: 'createRevision',
    });
    return { revision, kv: kvs[0] };
  }

  /**
   * Waits for an event in these ranges that satisfies `isEnough`, starting at `startRevision`. It also resolves if
   * events may have been lost to compaction, so the caller must check the state again.
   */
  waitForEvent(
    call: GrpcCall,
    ranges: readonly KeyRange[],
    startRevision: Revision,
    isEnough: (event: KvEvent) => boolean,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (why?: string): void => {
        for (const watch of watches) watch.close();
        call.onCancel = undefined;
        if (why === undefined) resolve();
        else reject(new EtcdError('unavailable', `etcdserver: server stopped: ${why}`));
      };
      const onOutcome = (outcome: StoreWatchOutcome): void => {
        if (outcome.kind === 'ended' || outcome.kind === 'refused') end(outcome.reason);
        else if (outcome.kind === 'compacted') end();
        // Checking the state again is quicker than reading a long list of events.
        else if (listBehind(outcome) !== undefined || outcome.events.some(isEnough)) end();
      };
      const watches = ranges.map((range) => this.#store.watch({ ...range, startRevision, prevKv: false }, onOutcome));
      const onCancel = (): void => end('the caller stopped waiting');
      if (call.isOver) onCancel();
      else call.onCancel = onCancel;
    });
  }

  async read(query: StoreQuery): Promise<{ readonly revision: Revision; readonly kvs: readonly KeyValue[] }> {
    const operation: StoreOperation = { kind: 'range', ...query };
    const request = { kind: 'store', operation, consistency: 'linearizable' } as const;
    const { revision, result } = await callStore(this.#store, request, 'range');
    return { revision, kvs: result.kvs };
  }

  transact(
    operation: StoreTransaction,
  ): Promise<{ readonly revision: Revision; readonly result: Extract<KvResult, { kind: 'txn' }> }> {
    return callStore(this.#store, { kind: 'store', operation, consistency: 'linearizable' }, 'txn');
  }

  async #newLease(): Promise<LeaseId> {
    const request = { kind: 'grantLease', id: NO_LEASE, ttlSeconds: LEASE_SECONDS } as const;
    return (await callStore(this.#store, request, 'lease')).result.id;
  }

  /**
   * Returns the waiter immediately ahead of this one. Each waiter watches only its predecessor, so a deletion wakes
   * just one waiter.
   */
  async #findPredecessor({
    key,
    createRevision,
  }: LockWaiter): Promise<{ revision: Revision; ahead: KeyValue | undefined }> {
    const { revision, result } = await this.transact({
      kind: 'txn',
      compares: [{ key, target: 'createRevision', relation: 'equal', operand: createRevision }],
      success: [
        {
          kind: 'range',
          ...firstKeyQuery(this.range),
          order: 'descend',
          target: 'createRevision',
          maxCreateRevision: createRevision - 1,
        },
      ],
      failure: [],
    });
    if (!result.succeeded) throw new EtcdError('unknown', 'mutex: session is expired');
    const [found] = result.results;
    return { revision, ahead: found?.kind === 'range' ? found.kvs[0] : undefined };
  }
}

export function compareCreateRevision({ key, createRevision }: LockWaiter): StoreTransaction['compares'][number] {
  return { key, target: 'createRevision', relation: 'equal', operand: createRevision };
}

/** Returns a query for only the first key in the range. */
function firstKeyQuery(range: KeyRange): StoreQuery {
  return { ...range, limit: 1, keysOnly: false, countOnly: false };
}
