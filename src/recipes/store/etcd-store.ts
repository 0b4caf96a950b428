/** Implements the store on top of the etcd v3 API. The server can be etcd or a funknode cluster. */
import { rangeRequest, toKeyValue, toKvResult, txnRequest } from '../../io/etcd-client/etcd-messages.ts';
import { RPC } from '../../io/etcd-client/etcd-rpc.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import type { LeaseId, StoreOperation, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { EtcdCalls } from './etcd-calls.ts';
import { EtcdWatch } from './etcd-watch.ts';
import { QueuedStore } from './queued-store.ts';
import type { ResolvedSource } from './source.ts';
import {
  decodeText,
  firstKey,
  type ReadResult,
  requestBytes,
  type Silence,
  type StoreWatchOutcome,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
} from './store.ts';
import { TokenRefusals } from './token-refusals.ts';

/** A transaction with a larger value is sent on a connection of its own. */
const UPLOAD_BYTES_MIN = 32 * 1_024;

export class EtcdStore extends QueuedStore {
  readonly #calls: EtcdCalls;
  readonly #watches: Set<EtcdWatch> = new Set();
  readonly #tokenRefusals: TokenRefusals = new TokenRefusals();

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   */
  constructor(find: () => ResolvedSource) {
    super(SYSTEM_TIMERS);
    const moveWatches = (): void => {
      for (const watch of this.#watches) watch.move();
    };
    this.#calls = new EtcdCalls(find, moveWatches, () => {
      moveWatches();
      this.onReplaced?.();
    });
    this.#calls.onLeaderChanged = () => {
      for (const watch of this.#watches) if (watch.prefersLeader) watch.move(0);
    };
  }

  protected async sendRead(query: StoreQuery, limitMs: number): Promise<ReadResult> {
    const { response } = await this.#calls.call(RPC.range, rangeRequest(query), { limitMs });
    return { revision: response.header?.revision ?? 0, kvs: response.kvs.map(toKeyValue), count: response.count };
  }

  protected async sendTxn(transaction: StoreTransaction, limitMs: number, isPipelined: boolean): Promise<TxnResult> {
    const bytes = requestBytes([transaction]);
    const { response, isRepeated } = await this.#calls.call(RPC.txn, txnRequest(transaction), {
      limitMs,
      key: firstKey(transaction.success),
      bytes,
      traffic: bytes > UPLOAD_BYTES_MIN && hasLargeValue(transaction) ? 'upload' : undefined,
      isWrite: !isReadOnly(transaction),
      isWatching: this.#watches.size > 0,
      isPipelined,
    });
    const { succeeded, responses, header } = response;
    return { revision: header?.revision ?? 0, succeeded, results: responses.map(toKvResult), isRepeated };
  }

  protected async sendGrant(lease: LeaseId, ttlSeconds: number, limitMs: number): Promise<number> {
    return (await this.#calls.call(RPC.leaseGrant, { ID: lease, TTL: ttlSeconds }, { limitMs })).response.TTL;
  }

  protected sendRevoke(lease: LeaseId, limitMs: number): Promise<unknown> {
    return this.#calls.call(RPC.leaseRevoke, { ID: lease }, { limitMs, traffic: 'urgent' });
  }

  async renew(lease: LeaseId, limitMs: number): Promise<number> {
    return (await this.#calls.call(RPC.leaseKeepAlive, { ID: lease }, { limitMs, traffic: 'urgent' })).response.TTL;
  }

  async keysOf(lease: LeaseId): Promise<readonly Uint8Array[]> {
    const { response } = await this.#calls.call(
      RPC.leaseTimeToLive,
      { ID: lease, keys: true },
      { limitMs: UNREACHABLE_AFTER_MS },
    );
    return response.keys;
  }

  watch(
    request: WatchRequest,
    listener: (outcome: StoreWatchOutcome) => void,
    onOutage?: (error: unknown) => void,
    prefersLeader = false,
  ): () => void {
    // The watch would otherwise wait forever for the store to respond.
    if (this.isClosed) return () => undefined;
    const watch = new EtcdWatch(request, {
      member: async (caller) => {
        const probe = { key: request.key, limit: 1, keysOnly: true };
        const { response, wasDelayed } = await this.inTurn({
          // New watches form a group, so that a recipe that has just read its keys does not wait for another round.
          key: `/.watch/${decodeText(request.key)}`,
          bytes: request.key.length,
          limitMs: UNREACHABLE_AFTER_MS,
          caller,
          send: (limitMs) => this.#calls.call(RPC.range, probe, { limitMs }),
        });
        const isBehind = (response.header?.revision ?? 0) < request.startRevision - 1;
        return { member: await this.#calls.member(prefersLeader), mayBeRestored: wasDelayed || isBehind };
      },
      login: this.#calls,
      onFailed: (member) => this.#calls.forgetLeader(member),
      refusals: this.#tokenRefusals,
      prefersLeader,
      onOutage,
      onOutcome: (outcome) => {
        if (outcome.kind !== 'events') this.#watches.delete(watch);
        listener(outcome);
      },
    });
    this.#watches.add(watch);
    return () => {
      this.#watches.delete(watch);
      watch.close();
    };
  }

  silence(): Silence {
    return this.#calls.silence;
  }

  close(): void {
    this.isClosed = true;
    for (const watch of this.#watches) watch.close();
    this.#watches.clear();
    this.#calls.close();
  }
}

function hasLargeValue(operation: StoreOperation): boolean {
  if (operation.kind === 'txn') return operation.success.some(hasLargeValue);
  return operation.kind === 'put' && operation.value.length > UPLOAD_BYTES_MIN;
}
