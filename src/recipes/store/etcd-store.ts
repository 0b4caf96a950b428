/**
 * Implements the store on top of the etcd v3 API. The server can be etcd or a funknode cluster. Requests and new
 * watches are subject to flow control, except for those that keep the session's lease.
 */
import { UnreachableError } from '../../client/client-errors.ts';
import { LEASE_EXISTS, NO_LEASE } from '../../io/etcd-client/etcd-failures.ts';
import { RPC } from '../../io/etcd-client/etcd-rpc.ts';
import type { LeaseId, StoreOperation, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { StoreRefusedError } from '../errors.ts';
import { EtcdCalls, type EtcdCallOptions } from './etcd-calls.ts';
import { toKeyValue, rangeRequest, toKvResult, txnRequest } from '../../io/etcd-client/etcd-messages.ts';
import { EtcdWatch } from './etcd-watch.ts';
import { type Call, FlowControl, type Permit } from './flow-control.ts';
import { Pacer } from './pacer.ts';
import type { ResolvedSource } from './source.ts';
import {
  type Caller,
  decodeText,
  entryBytes,
  firstKey,
  type ReadResult,
  requestBytes,
  responseBytes,
  type Silence,
  type Store,
  type StoreWatchOutcome,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
} from './store.ts';
import { TokenRefusals } from './token-refusals.ts';

const DEFAULT_OPTIONS: EtcdCallOptions = { limitMs: UNREACHABLE_AFTER_MS };
/** Revoking uses a shorter timeout, so that it does not delay shutdown. */
const REVOKE_OPTIONS: EtcdCallOptions = { limitMs: 2_000, traffic: 'urgent' };
/** A transaction with a larger value is sent on a connection of its own. */
const UPLOAD_BYTES_MIN = 32 * 1_024;

interface Request<T> extends Call {
  readonly limitMs: number;
  readonly caller?: Caller | undefined;
  readonly send: (limitMs: number) => Promise<T>;
  readonly responseBytes?: (response: T) => number;
}

interface Queued extends Call {
  start: ((permit: Permit<Queued>) => void) | undefined;
}

export class EtcdStore implements Store {
  onReplaced?: () => void;
  readonly #calls: EtcdCalls;
  readonly #watches: Set<EtcdWatch> = new Set();
  readonly #tokenRefusals: TokenRefusals = new TokenRefusals();
  readonly #pacer: Pacer = new Pacer();
  readonly #flow: FlowControl<Queued> = new FlowControl(() => performance.now());
  #isClosed = false;

  /**
   * `find` resolves the store's address. It is called on the first request, and again on the next request if it throws.
   */
  constructor(find: () => ResolvedSource) {
    const moveWatches = (): void => {
      for (const watch of this.#watches) watch.move();
    };
    this.#calls = new EtcdCalls(find, moveWatches, () => {
      moveWatches();
      this.onReplaced?.();
    });
    this.#calls.onLeaderChanged = () => {
      for (const watch of this.#watches) if (watch.isUrgent) watch.move(0);
    };
  }

  read(query: StoreQuery, limitMs: number = UNREACHABLE_AFTER_MS, caller?: Caller): Promise<ReadResult> {
    return this.#inTurn<ReadResult>({
      key: decodeText(query.key),
      bytes: query.key.length,
      limitMs,
      caller,
      send: async (leftMs) => {
        const { response } = await this.#calls.call(RPC.range, rangeRequest(query), { limitMs: leftMs });
        return { revision: response.header?.revision ?? 0, kvs: response.kvs.map(toKeyValue), count: response.count };
      },
      responseBytes: ({ kvs }) => entryBytes(kvs),
    });
  }

  txn(
    transaction: StoreTransaction,
    limitMs: number = UNREACHABLE_AFTER_MS,
    isAdmitted = false,
    isPipelined = false,
  ): Promise<TxnResult> {
    const bytes = requestBytes([transaction]);
    const key = firstKey(transaction.success);
    const send = async (leftMs: number): Promise<TxnResult> => {
      const traffic = bytes > UPLOAD_BYTES_MIN && hasLargeValue(transaction) ? 'upload' : undefined;
      const isWatching = this.#watches.size > 0;
      const callOptions = {
        limitMs: leftMs,
        key,
        bytes,
        traffic,
        isWrite: !isReadOnly(transaction),
        isWatching,
        isPipelined,
      } as const;
      const { response, isRepeated } = await this.#calls.call(RPC.txn, txnRequest(transaction), callOptions);
      const { succeeded, responses, header } = response;
      return { revision: header?.revision ?? 0, succeeded, results: responses.map(toKvResult), isRepeated };
    };
    if (isAdmitted) return send(limitMs);
    return this.#inTurn({ key, bytes, limitMs, send, responseBytes: ({ results }) => responseBytes(results) });
  }

  async grant(lease: LeaseId, ttlSeconds: number): Promise<number> {
    const send = (limitMs: number) => this.#calls.call(RPC.leaseGrant, { ID: lease, TTL: ttlSeconds }, { limitMs });
    try {
      // Each TTL is a flow, so that a new session waits only for the pacer, not for a whole burst of timers.
      const { response } = await this.#inTurn({ key: `/.lease/${ttlSeconds}/`, bytes: 0, ...DEFAULT_OPTIONS, send });
      return response.TTL;
    } catch (error) {
      // An earlier attempt succeeded, but its response was lost.
      if (!(error instanceof StoreRefusedError && LEASE_EXISTS.test(error.message))) throw error;
      return await this.renew(lease, DEFAULT_OPTIONS.limitMs);
    }
  }

  async renew(lease: LeaseId, limitMs: number): Promise<number> {
    return (await this.#calls.call(RPC.leaseKeepAlive, { ID: lease }, { limitMs, traffic: 'urgent' })).response.TTL;
  }

  async revoke(lease: LeaseId): Promise<void> {
    try {
      await this.#calls.call(RPC.leaseRevoke, { ID: lease }, REVOKE_OPTIONS);
    } catch (error) {
      if (!(error instanceof StoreRefusedError && NO_LEASE.test(error.message))) throw error;
    }
  }

  async keysOf(lease: LeaseId): Promise<readonly Uint8Array[]> {
    const { response } = await this.#calls.call(RPC.leaseTimeToLive, { ID: lease, keys: true }, DEFAULT_OPTIONS);
    return response.keys;
  }

  watch(
    request: WatchRequest,
    listener: (outcome: StoreWatchOutcome) => void,
    onOutage?: (error: unknown) => void,
    isUrgent = false,
  ): () => void {
    // The watch would otherwise wait forever for the store to respond.
    if (this.#isClosed) return () => undefined;
    const watch = new EtcdWatch(request, {
      member: async (caller) => {
        const probe = { key: request.key, limit: 1, keysOnly: true };
        const { response, wasDelayed } = await this.#inTurn({
          // New watches form a group, so that a recipe that has just read its keys does not wait for another round.
          key: `/.watch/${decodeText(request.key)}`,
          bytes: request.key.length,
          limitMs: UNREACHABLE_AFTER_MS,
          caller,
          send: (limitMs) => this.#calls.call(RPC.range, probe, { limitMs }),
        });
        const isBehind = (response.header?.revision ?? 0) < request.startRevision - 1;
        return { member: await this.#calls.member(isUrgent), mayBeRestored: wasDelayed || isBehind };
      },
      login: this.#calls,
      refusals: this.#tokenRefusals,
      isUrgent,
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

  /** Sends a request when it is its turn. */
  async #inTurn<T>(request: Request<T>): Promise<T> {
    const queued: Queued = { key: request.key, bytes: request.bytes, start: undefined };
    let { limitMs } = request;
    const admitted = this.#flow.admit(queued);
    // An admitted request must not overtake those that are about to start.
    let permit = this.#pacer.hasWaiting ? undefined : admitted;
    if (permit === undefined) {
      const queuedAt = performance.now();
      // The wait counts only while the store was silent, so that an outage fails all calls at about the same time.
      const leftMs = (): number => request.limitMs - Math.min(performance.now() - queuedAt, this.silence().ms);
      permit = await new Promise<Permit<Queued>>((resolve) => {
        queued.start = (granted) => {
          const isAbandoned = this.#isClosed || request.caller?.isOver() === true || leftMs() <= 0;
          if (isAbandoned) resolve(granted);
          else this.#pacer.add(() => resolve(granted));
        };
        if (admitted !== undefined) queued.start(admitted);
      });
      limitMs = leftMs();
    }
    try {
      if (request.caller?.isOver() === true) throw request.caller.giveUp();
      if (limitMs <= 0) throw new UnreachableError(`no response: ${this.silence().reason ?? 'the request timed out'}`);
      const response = await request.send(limitMs);
      if (request.responseBytes !== undefined) permit.received(queued, request.responseBytes(response));
      return response;
    } finally {
      permit.release();
      for (let next = this.#flow.next(); next !== undefined; next = this.#flow.next()) next.calls[0]?.start?.(next);
    }
  }
}

function hasLargeValue(operation: StoreOperation): boolean {
  if (operation.kind === 'txn') return operation.success.some(hasLargeValue);
  return operation.kind === 'put' && operation.value.length > UPLOAD_BYTES_MIN;
}
