/** Implements the store on top of the etcd v3 API. The server can be etcd or a funknode cluster. */
import { rangeRequest, toKeyValue, toKvResult, txnRequest } from '../../io/etcd-client/etcd-messages.ts';
import { RPC } from '../../io/etcd-client/etcd-rpc.ts';
import type { LeaseId, StoreOperation, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { EtcdCalls } from './etcd-calls.ts';
import { EtcdWatch } from './etcd-watch.ts';
import type { StoreAddress } from './store-address.ts';
import {
  AT_ONCE,
  firstKey,
  type ReadResult,
  requestBytes,
  type Silence,
  type Store,
  type StoreWatchOutcome,
  type TxnOptions,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
  type WatchOptions,
} from './store.ts';
import { TokenRefusals } from './token-refusals.ts';

/** A transaction with a larger value is sent on a connection of its own. */
const UPLOAD_BYTES_MIN = 32 * 1_024;

export class EtcdStore implements Store {
  onReplaced?: () => void;
  #isClosed = false;
  readonly #calls: EtcdCalls;
  readonly #watches: Set<EtcdWatch> = new Set();
  readonly #tokenRefusals: TokenRefusals = new TokenRefusals();

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   */
  constructor(find: () => StoreAddress) {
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

  async read(query: StoreQuery, limitMs: number = UNREACHABLE_AFTER_MS): Promise<ReadResult> {
    const { response } = await this.#calls.call(RPC.range, rangeRequest(query), { limitMs });
    return { revision: response.header?.revision ?? 0, kvs: response.kvs.map(toKeyValue), count: response.count };
  }

  async txn(
    transaction: StoreTransaction,
    limitMs: number = UNREACHABLE_AFTER_MS,
    options?: TxnOptions,
  ): Promise<TxnResult> {
    const bytes = requestBytes([transaction]);
    const { response, isRepeated } = await this.#calls.call(RPC.txn, txnRequest(transaction), {
      limitMs,
      key: firstKey(transaction.success),
      bytes,
      traffic: bytes > UPLOAD_BYTES_MIN && hasLargeValue(transaction) ? 'upload' : undefined,
      isWrite: !isReadOnly(transaction),
      isWatching: this.#watches.size > 0,
      isPipelined: options?.isPipelined === true,
    });
    const { succeeded, responses, header } = response;
    return { revision: header?.revision ?? 0, succeeded, results: responses.map(toKvResult), isRepeated };
  }

  async grant(lease: LeaseId, ttlSeconds: number, limitMs: number): Promise<number> {
    return (await this.#calls.call(RPC.leaseGrant, { ID: lease, TTL: ttlSeconds }, { limitMs })).response.TTL;
  }

  async revoke(lease: LeaseId, limitMs: number): Promise<void> {
    await this.#calls.call(RPC.leaseRevoke, { ID: lease }, { limitMs, traffic: 'urgent' });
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
    { onOutage, prefersLeader = false, inTurn = AT_ONCE }: WatchOptions = {},
  ): () => void {
    // The watch would otherwise wait forever for the store to respond.
    if (this.#isClosed) return () => undefined;
    const watch = new EtcdWatch(request, {
      member: async (caller) => {
        const probe = { key: request.key, limit: 1, keysOnly: true };
        const { response, wasDelayed } = await inTurn(
          (limitMs) => this.#calls.call(RPC.range, probe, { limitMs }),
          caller,
        );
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
    this.#isClosed = true;
    for (const watch of this.#watches) watch.close();
    this.#watches.clear();
    this.#calls.close();
  }
}

function hasLargeValue(operation: StoreOperation): boolean {
  if (operation.kind === 'txn') return operation.success.some(hasLargeValue);
  return operation.kind === 'put' && operation.value.length > UPLOAD_BYTES_MIN;
}
