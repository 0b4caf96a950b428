/**
 * The queue behind locks and elections: who waits has a key `NAME/LEASE`, with the lease in hexadecimal digits, and the oldest key is first. Go's package
 * `concurrency` and `etcdctl lock` and `elect` stand in the same queues.
 */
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
} from '../../model/kv.ts';
import { prefixRange } from '../../model/prefix-range.ts';
import { NO_LEASE } from '../../model/kv.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { EtcdError } from './etcd-error.ts';
import { askStore } from './store-answers.ts';

/** Of the lease for a caller that has none. It is not renewed, as in etcd. */
const LEASE_SECONDS = 60;

export interface Place {
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  /** Since when it is there. */
  readonly createRevision: Revision;
}

export interface Joined {
  readonly place: Place;
  readonly revision: Revision;
  /** What was there already, from an earlier call with the same lease. */
  readonly before: KeyValue | undefined;
}

export class LockQueue {
  readonly #store: StoreAccess;
  /** All keys of the queue. */
  readonly range: KeyRange;

  constructor(store: StoreAccess, name: Uint8Array) {
    this.#store = store;
    this.range = prefixRange(Buffer.concat([name, utf8('/')]));
  }

  /** Takes a place for this lease, or finds the one that it has. */
  async join(given: LeaseId, value: Uint8Array): Promise<Joined> {
    const lease = given === NO_LEASE ? await this.#newLease() : given;
    const key = Buffer.concat([this.range.key, utf8(BigInt(lease).toString(16))]);
    const { revision, result } = await this.transact({
      kind: 'txn',
      compares: [{ key, target: 'createRevision', relation: 'equal', operand: 0 }],
      success: [{ kind: 'put', key, value, prevKv: false, lease }],
      failure: [{ kind: 'range', ...queryOf({ key, rangeEnd: EMPTY_BYTES }) }],
    });
    const [found] = result.results;
    const before = found?.kind === 'range' ? found.kvs[0] : undefined;
    return { place: { key, lease, createRevision: before?.createRevision ?? revision }, revision, before };
  }

  /** Ends when nobody is before this place; the revision is one at which that was so. If the call is over first, a place that it took is given back. */
  async untilFirst(call: GrpcCall, { place, before }: Joined): Promise<Revision> {
    try {
      for (;;) {
        const { revision, ahead } = await this.#lookAhead(place);
        if (ahead === undefined) return revision;
        const keys = [ahead.key, place.key].map((key) => ({ key, rangeEnd: EMPTY_BYTES }));
        await this.untilEvent(call, keys, revision + 1, ({ kind }) => kind === 'delete');
      }
    } finally {
      if (call.isOver && before === undefined) await this.leave(place);
    }
  }

  /** Deletes the key, if it is still that of this place. */
  async leave(place: Place): Promise<Revision> {
    const { key } = place;
    const success: StoreOperation[] = [{ kind: 'delete', key, rangeEnd: EMPTY_BYTES, prevKv: false }];
    return (await this.transact({ kind: 'txn', compares: [isStill(place)], success, failure: [] })).revision;
  }

  /** The one who is first. */
  async first(): Promise<{ readonly revision: Revision; readonly kv: KeyValue | undefined }> {
    const { revision, kvs } = await this.read({ ...queryOf(this.range), order: 'ascend', target: 'createRevision' });
    return { revision, kv: kvs[0] };
  }

  /** Ends with the first event of these ranges from `startRevision` on that is enough, and where some may be missing: then look again. */
  untilEvent(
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
        else if (outcome.events.some(isEnough)) end();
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
    const { revision, result } = await askStore(this.#store, request, 'range');
    return { revision, kvs: result.kvs };
  }

  transact(
    operation: StoreTransaction,
  ): Promise<{ readonly revision: Revision; readonly result: Extract<KvResult, { kind: 'txn' }> }> {
    return askStore(this.#store, { kind: 'store', operation, consistency: 'linearizable' }, 'txn');
  }

  async #newLease(): Promise<LeaseId> {
    const request = { kind: 'grantLease', id: NO_LEASE, ttlSeconds: LEASE_SECONDS } as const;
    return (await askStore(this.#store, request, 'lease')).result.id;
  }

  /** The last of those before the place: when it goes, nobody else has to look. */
  async #lookAhead({ key, createRevision }: Place): Promise<{ revision: Revision; ahead: KeyValue | undefined }> {
    const { revision, result } = await this.transact({
      kind: 'txn',
      compares: [{ key, target: 'createRevision', relation: 'equal', operand: createRevision }],
      success: [
        {
          kind: 'range',
          ...queryOf(this.range),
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

export function isStill({ key, createRevision }: Place): StoreTransaction['compares'][number] {
  return { key, target: 'createRevision', relation: 'equal', operand: createRevision };
}

/** The first key only. */
function queryOf(range: KeyRange): StoreQuery {
  return { ...range, limit: 1, keysOnly: false, countOnly: false };
}
