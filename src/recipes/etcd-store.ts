/** Implements the store on top of the etcd v3 API. The server can be etcd or a funknode cluster. */
import { LEASE_EXISTS, NO_LEASE } from '../io/etcd-client/etcd-failures.ts';
import { RPC } from '../io/etcd-client/etcd-rpc.ts';
import type { LeaseId, StoreQuery, StoreTransaction } from '../model/kv.ts';
import type { WatchRequest } from '../model/store-request.ts';
import { isReadOnly } from '../wire/kv/store-checks.ts';
import { StoreRefusedError } from './errors.ts';
import { EtcdCalls, type EtcdCallOptions } from './etcd-calls.ts';
import { toKeyValue, rangeRequest, toKvResult, txnRequest } from './etcd-messages.ts';
import { EtcdWatch } from './etcd-watch.ts';
import type { ResolvedSource } from './source.ts';
import type { ReadAnswer, Store, StoreWatchOutcome, TxnAnswer } from './store.ts';

const DEFAULT_OPTIONS: EtcdCallOptions = { limitMs: 10_000 };
/** Revoking uses a shorter timeout, so that it does not delay shutdown. */
const REVOKE_OPTIONS: EtcdCallOptions = { limitMs: 2_000 };

export class EtcdStore implements Store {
  readonly #calls: EtcdCalls;
  readonly #watches: Set<EtcdWatch> = new Set();
  #isClosed = false;

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   */
  constructor(find: () => ResolvedSource) {
    this.#calls = new EtcdCalls(find, () => {
      for (const watch of this.#watches) watch.move();
    });
  }

  async read(query: StoreQuery, limitMs: number = DEFAULT_OPTIONS.limitMs): Promise<ReadAnswer> {
    const { response } = await this.#calls.ask(RPC.range, rangeRequest(query), { limitMs });
    return { revision: response.header?.revision ?? 0, kvs: response.kvs.map(toKeyValue), count: response.count };
  }

  async txn(transaction: StoreTransaction, limitMs: number = DEFAULT_OPTIONS.limitMs): Promise<TxnAnswer> {
    const callOptions = { limitMs, isWrite: !isReadOnly(transaction) };
    const { response, isRepeated } = await this.#calls.ask(RPC.txn, txnRequest(transaction), callOptions);
    const { succeeded, responses, header } = response;
    return { revision: header?.revision ?? 0, succeeded, results: responses.map(toKvResult), isRepeated };
  }

  async grant(lease: LeaseId, ttlSeconds: number): Promise<number> {
    try {
      const { response } = await this.#calls.ask(RPC.leaseGrant, { ID: lease, TTL: ttlSeconds }, DEFAULT_OPTIONS);
      return response.TTL;
    } catch (error) {
      // An earlier attempt succeeded, but its response was lost.
      if (!(error instanceof StoreRefusedError && LEASE_EXISTS.test(error.message))) throw error;
      return await this.renew(lease, DEFAULT_OPTIONS.limitMs);
    }
  }

  async renew(lease: LeaseId, limitMs: number): Promise<number> {
    return (await this.#calls.ask(RPC.leaseKeepAlive, { ID: lease }, { limitMs })).response.TTL;
  }

  async revoke(lease: LeaseId): Promise<void> {
    try {
      await this.#calls.ask(RPC.leaseRevoke, { ID: lease }, REVOKE_OPTIONS);
    } catch (error) {
      if (!(error instanceof StoreRefusedError && NO_LEASE.test(error.message))) throw error;
    }
  }

  async keysOf(lease: LeaseId): Promise<readonly Uint8Array[]> {
    const { response } = await this.#calls.ask(RPC.leaseTimeToLive, { ID: lease, keys: true }, DEFAULT_OPTIONS);
    return response.keys;
  }

  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): () => void {
    // The watch would otherwise wait forever for the store to respond.
    if (this.#isClosed) return () => undefined;
    const watch = new EtcdWatch(request, {
      member: async () => {
        const probe = { key: request.key, limit: 1, keysOnly: true };
        const { response, wasDelayed } = await this.#calls.ask(RPC.range, probe, DEFAULT_OPTIONS);
        const isBehind = (response.header?.revision ?? 0) < request.startRevision - 1;
        return { member: await this.#calls.member(), mayBeRestored: wasDelayed || isBehind };
      },
      token: () => this.#calls.token,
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

  close(): void {
    this.#isClosed = true;
    for (const watch of this.#watches) watch.close();
    this.#watches.clear();
    this.#calls.close();
  }
}
