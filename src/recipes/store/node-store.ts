/** Implements the store on top of a node in this process, which forwards requests to the leader itself. */
import { sleep } from '../../api/abortable.ts';
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { backoffMs } from '../../base/backoff.ts';
import { UnreachableError } from '../../client/client-errors.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { ClusterId } from '../../model/ids.ts';
import type { LeaseId, Revision, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type {
  StoreRefusal,
  StoreRequest,
  StoreResponse,
  StoreResult,
  WatchRequest,
} from '../../model/kv/store-request.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { isResultLimitText, STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { StoreRefusedError } from '../errors.ts';
import { manyListeners } from '../session.ts';
import { CallDeadlines, type Deadline } from './call-deadlines.ts';
import { NodeWatches, type StoreNode } from './node-watches.ts';
import {
  type ReadResult,
  type Silence,
  type Store,
  type StoreWatchOutcome,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
  type WatchOptions,
} from './store.ts';
import type { OnStoreResponse, SubmitOptions } from '../../api/direct-store.ts';
import { withOwnLists } from '../../wire/kv/response-chunks.ts';

const BACKOFF_MS = 50;
const BACKOFF_MS_MAX = 1_000;
const TRANSIENT: readonly StoreRefusal[] = ['NO_LEADER', 'BUSY', 'NOT_A_MEMBER', 'STOPPED'];
/** The recipes recognize these refusals by etcd's messages. */
const ETCD_MESSAGES: Readonly<Partial<Record<StoreRefusal, string>>> = {
  NO_SPACE: STORE_ERRORS.noSpace,
  STORAGE_FULL: STORE_ERRORS.noSpace,
  TOO_LARGE: 'etcdserver: request is too large',
};

/** The node's limit on the keys in one result does not apply, as on the etcd port. */
const STREAMED: SubmitOptions = { delivery: 'streamed' };

interface Done<Kind extends StoreResult['kind']> {
  readonly revision: Revision;
  readonly result: Extract<StoreResult, { kind: Kind }>;
  /** Whether an earlier attempt may have taken effect. */
  readonly isRepeated: boolean;
}

export class NodeStore implements Store {
  onReplaced?: () => void;
  readonly #timers: Timers;
  readonly #find: () => StoreNode | Promise<StoreNode>;
  readonly #deadlines: CallDeadlines;
  readonly #watches: NodeWatches;
  readonly #closed: AbortController = manyListeners(new AbortController());
  #node: StoreNode | undefined;
  #cluster: ClusterId | undefined;

  /** `find` is called on the first request, and again on the next request if it throws. */
  constructor(find: () => StoreNode | Promise<StoreNode>, timers: Timers) {
    this.#timers = timers;
    this.#find = find;
    this.#deadlines = new CallDeadlines(timers);
    this.#watches = new NodeWatches((query, limitMs) => this.read(query, limitMs), this.#closed.signal, timers);
  }

  async renew(id: LeaseId, limitMs: number): Promise<number> {
    const { result } = await this.#call<'lease'>({ kind: 'renewLease', id }, limitMs);
    return result.remainingSeconds < 0 ? 0 : result.ttlSeconds;
  }

  async keysOf(id: LeaseId): Promise<readonly Uint8Array[]> {
    return (await this.#call<'lease'>({ kind: 'readLease', id, withKeys: true }, UNREACHABLE_AFTER_MS)).result.keys;
  }

  async leases(): Promise<readonly LeaseId[]> {
    return (await this.#call<'leases'>({ kind: 'listLeases' }, UNREACHABLE_AFTER_MS)).result.ids;
  }

  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void, options?: WatchOptions): () => void {
    return this.#closed.signal.aborted ? () => undefined : this.#watches.add(request, listener, options);
  }

  silence(): Silence {
    return this.#deadlines.silence;
  }

  close(): void {
    this.#closed.abort();
    this.#watches.close();
    this.#deadlines.expireAll('the client is closed');
  }

  async read(query: StoreQuery, limitMs: number = UNREACHABLE_AFTER_MS): Promise<ReadResult> {
    const request = { kind: 'store', operation: { kind: 'range', ...query }, consistency: 'linearizable' } as const;
    const { revision, result } = await this.#call<'range'>(request, limitMs);
    return { revision, kvs: result.kvs, count: result.count };
  }

  async txn(operation: StoreTransaction, limitMs: number = UNREACHABLE_AFTER_MS): Promise<TxnResult> {
    const request = { kind: 'store', operation, consistency: 'linearizable' } as const;
    const { revision, result, isRepeated } = await this.#call<'txn'>(request, limitMs);
    return { revision, succeeded: result.succeeded, results: result.results, isRepeated };
  }

  async grant(id: LeaseId, ttlSeconds: number, limitMs: number): Promise<number> {
    return (await this.#call<'lease'>({ kind: 'grantLease', id, ttlSeconds }, limitMs)).result.ttlSeconds;
  }

  async revoke(id: LeaseId, limitMs: number): Promise<void> {
    await this.#call({ kind: 'revokeLease', id }, limitMs);
  }

  async #open(): Promise<StoreNode> {
    const node = await this.#find();
    if (this.#node === undefined && !this.#closed.signal.aborted) this.#watches.follow(node);
    this.#node = node;
    return node;
  }

  async #call<Kind extends StoreResult['kind']>(request: StoreRequest, limitMs: number): Promise<Done<Kind>> {
    if (this.#closed.signal.aborted) throw new UnreachableError('no response: the client is closed');
    const node = this.#node ?? (await this.#open());
    const deadline = this.#deadlines.start(limitMs);
    try {
      for (let retries = 0, isRepeated = false; ; retries++) {
        const response = await this.#attempt(node, request, deadline);
        if (response.kind === 'done')
          return { revision: response.revision, result: response.result as Done<Kind>['result'], isRepeated };
        const { reason } = response;
        isRepeated ||= response.kind === 'unknown';
        const isInDoubt = isRepeated && request.kind === 'store' && !isReadOnly(request.operation);
        if (response.kind === 'refused' && !TRANSIENT.includes(response.code)) {
          const known = ETCD_MESSAGES[response.code];
          const message =
            known === undefined || known === reason || isResultLimitText(reason) ? reason : `${known}: ${reason}`;
          throw isInDoubt
            ? new OutcomeUnknownError(`one attempt got no response, and the retry was refused: ${message}`)
            : new StoreRefusedError(message);
        }
        const delayMs = backoffMs(retries, BACKOFF_MS, BACKOFF_MS_MAX);
        const mayRetry = delayMs < deadline.leftMs && !(response.kind === 'refused' && response.code === 'STOPPED');
        if (mayRetry)
          await withoutContext(() => sleep(delayMs, this.#closed.signal, this.#timers)).catch(() => undefined);
        if (!mayRetry || this.#closed.signal.aborted)
          throw new (isInDoubt ? OutcomeUnknownError : UnreachableError)(`no response: ${reason}`);
      }
    } finally {
      this.#deadlines.end(deadline);
    }
  }

  #attempt(node: StoreNode, request: StoreRequest, deadline: Deadline): Promise<StoreResponse> {
    return new Promise((resolve) => {
      deadline.onExpired = (reason) => resolve({ kind: 'unknown', reason });
      const onResponse: OnStoreResponse = (response, cluster) => {
        const isResponse =
          response.kind === 'done' || (response.kind === 'refused' && !TRANSIENT.includes(response.code));
        this.#deadlines.onOutcome(isResponse ? undefined : response.reason);
        if (response.kind === 'done' && cluster !== this.#cluster) this.#onCluster(cluster);
        if (response.kind === 'done') this.#watches.onRevision(response.revision);
        resolve(withOwnLists(response));
      };
      node.store.submit(request, onResponse, STREAMED);
    });
  }

  #onCluster(cluster: ClusterId | undefined): void {
    const isReplaced = this.#cluster !== undefined && cluster !== undefined;
    this.#cluster = cluster ?? this.#cluster;
    if (!isReplaced) return;
    this.#watches.onReplaced();
    this.onReplaced?.();
  }
}
