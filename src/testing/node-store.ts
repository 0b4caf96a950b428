/**
 * The store that recipes use in a test cluster. It calls the node directly, but has the same retry and error behavior
 * as the gRPC client.
 */
import { assert } from '../base/assert.ts';
import { UnreachableError } from '../client/client-errors.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import type { LeaseId, Revision, StoreQuery, StoreTransaction } from '../model/kv/kv.ts';
import type { Timers } from '../model/ports/timers.ts';
import type {
  StoreResponse,
  StoreRefusal,
  StoreRequest,
  StoreResult,
  WatchRequest,
} from '../model/kv/store-request.ts';
import type { NodeLoop } from '../node/node-loop.ts';
import { StoreRefusedError } from '../recipes/errors.ts';
import type { ReadResult, Store, StoreWatchOutcome, TxnResult } from '../recipes/store/store.ts';
import { responseToEtcdError } from '../servers/etcd-api/store-responses.ts';
import { STORE_ERRORS } from '../wire/kv/store-errors.ts';

const LIMIT_MS = 10_000;
const REVOKE_LIMIT_MS = 2_000;
const ATTEMPT_MS = 3_000;
const RETRY_MS = 50;
const TRANSIENT: readonly StoreRefusal[] = ['NO_LEADER', 'BUSY', 'NOT_A_MEMBER', 'STOPPED', 'OLD_MEMBER'];

interface Done<Kind extends StoreResult['kind']> {
  readonly revision: Revision;
  readonly result: Extract<StoreResult, { kind: Kind }>;
  /** Whether an earlier attempt may have taken effect. */
  readonly isRepeated: boolean;
}

export class NodeStore implements Store {
  readonly #loop: Promise<NodeLoop>;
  readonly #timers: Timers;
  readonly #watches: Set<() => void> = new Set();
  #isClosed = false;

  /** Requests wait for `loop`, which resolves when the node has started. */
  constructor(loop: Promise<NodeLoop>, timers: Timers) {
    this.#loop = loop;
    this.#timers = timers;
  }

  async read(query: StoreQuery, limitMs?: number): Promise<ReadResult> {
    const request = { kind: 'store', operation: { kind: 'range', ...query }, consistency: 'linearizable' } as const;
    const { revision, result } = await this.#call(request, 'range', limitMs);
    return { revision, kvs: result.kvs, count: result.count };
  }

  async txn(operation: StoreTransaction, limitMs?: number): Promise<TxnResult> {
    const request = { kind: 'store', operation, consistency: 'linearizable' } as const;
    const { revision, result, isRepeated } = await this.#call(request, 'txn', limitMs);
    return { revision, succeeded: result.succeeded, results: result.results, isRepeated };
  }

  async grant(id: LeaseId, ttlSeconds: number): Promise<number> {
    try {
      return (await this.#call({ kind: 'grantLease', id, ttlSeconds }, 'lease')).result.ttlSeconds;
    } catch (error) {
      if (!isRefusal(error, STORE_ERRORS.leaseExists)) throw error;
      return await this.renew(id, LIMIT_MS);
    }
  }

  async renew(id: LeaseId, limitMs: number): Promise<number> {
    const { result } = await this.#call({ kind: 'renewLease', id }, 'lease', limitMs);
    return result.remainingSeconds < 0 ? 0 : result.ttlSeconds;
  }

  async revoke(id: LeaseId): Promise<void> {
    try {
      await this.#call({ kind: 'revokeLease', id }, 'done', REVOKE_LIMIT_MS);
    } catch (error) {
      if (!isRefusal(error, STORE_ERRORS.leaseNotFound)) throw error;
    }
  }

  async keysOf(id: LeaseId): Promise<readonly Uint8Array[]> {
    return (await this.#call({ kind: 'readLease', id, withKeys: true }, 'lease')).result.keys;
  }

  async leases(): Promise<readonly LeaseId[]> {
    return (await this.#call({ kind: 'listLeases' }, 'leases')).result.ids;
  }

  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): () => void {
    let close = (): void => undefined;
    const end = (): void => {
      this.#watches.delete(end);
      close();
    };
    this.#watches.add(end);
    void this.#loop.then((loop) => {
      if (!this.#watches.has(end) || loop.isStopped) return;
      ({ close } = loop.watches.watch(request, (outcome) => {
        if (outcome.kind !== 'events') this.#watches.delete(end);
        // Treat a stopped node as an outage, which watches do not report.
        if (!loop.isStopped) listener(outcome);
      }));
    });
    return end;
  }

  close(): void {
    this.#isClosed = true;
    for (const end of this.#watches) end();
  }

  async #call<Kind extends StoreResult['kind']>(
    request: StoreRequest,
    kind: Kind,
    limitMs: number = LIMIT_MS,
  ): Promise<Done<Kind>> {
    const loop = await this.#loop;
    const until = this.#timers.now() + limitMs;
    for (let isRepeated = false; ; ) {
      const response = await this.#attempt(loop, request, Math.min(ATTEMPT_MS, until - this.#timers.now()));
      if (response.kind === 'done') {
        assert(response.result.kind === kind, 'the result type must match the request type');
        return { revision: response.revision, result: response.result as Done<Kind>['result'], isRepeated };
      }
      isRepeated ||= response.kind === 'unknown';
      const isInDoubt = isRepeated && kind === 'txn';
      const { message } = responseToEtcdError(response);
      if (response.kind === 'refused' && !TRANSIENT.includes(response.code))
        throw isInDoubt
          ? new OutcomeUnknownError(`one attempt got no response, and the retry was refused: ${message}`)
          : new StoreRefusedError(message);
      if (loop.isStopped || this.#isClosed || this.#timers.now() + RETRY_MS >= until)
        throw new (isInDoubt ? OutcomeUnknownError : UnreachableError)(`no response: ${message}`);
      await new Promise<void>((resolve) => {
        this.#timers.after(RETRY_MS, resolve);
      });
    }
  }

  async #attempt(loop: NodeLoop, request: StoreRequest, limitMs: number): Promise<StoreResponse> {
    if (loop.isStopped) return { kind: 'refused', code: 'STOPPED', reason: 'the node has stopped' };
    if (loop.keysRefusal !== undefined) return { kind: 'refused', code: 'NOT_A_MEMBER', reason: loop.keysRefusal };
    return await new Promise((resolve) => {
      const timer = this.#timers.after(limitMs, () => resolve({ kind: 'unknown', reason: 'the request timed out' }));
      loop.callStore(request, (response) => {
        timer.cancel();
        resolve(response);
      });
    });
  }
}

function isRefusal(error: unknown, text: string): boolean {
  return error instanceof StoreRefusedError && error.message === text;
}
