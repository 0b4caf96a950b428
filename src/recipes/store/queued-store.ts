/**
 * The part of a store that does not depend on how requests reach it. Requests are subject to flow control, except for
 * those that keep the session's lease.
 */
import { UnreachableError } from '../../client/client-errors.ts';
import type { LeaseId, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { StoreRefusedError } from '../errors.ts';
import { type Call, FlowControl, type Permit } from './flow-control.ts';
import { Pacer } from './pacer.ts';
import {
  type Caller,
  decodeText,
  entryBytes,
  firstKey,
  isLeaseNotFound,
  type ReadResult,
  requestBytes,
  responseBytes,
  type Silence,
  type Store,
  type StoreWatchOutcome,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
} from './store.ts';

/** Revoking uses a shorter timeout, so that it does not delay shutdown. */
const REVOKE_MS = 2_000;

interface Request<T> extends Call {
  readonly limitMs: number;
  readonly caller?: Caller | undefined;
  readonly send: (limitMs: number) => Promise<T>;
  readonly responseBytes?: (response: T) => number;
}

interface Queued extends Call {
  start: ((permit: Permit<Queued>) => void) | undefined;
}

export abstract class QueuedStore implements Store {
  onReplaced?: () => void;
  protected isClosed = false;
  protected readonly timers: Timers;
  readonly #pacer: Pacer;
  readonly #flow: FlowControl<Queued>;

  constructor(timers: Timers) {
    this.timers = timers;
    this.#pacer = new Pacer(timers);
    this.#flow = new FlowControl(() => timers.now());
  }

  read(query: StoreQuery, limitMs: number = UNREACHABLE_AFTER_MS, caller?: Caller): Promise<ReadResult> {
    return this.inTurn<ReadResult>({
      key: decodeText(query.key),
      bytes: query.key.length,
      limitMs,
      caller,
      send: (leftMs) => this.sendRead(query, leftMs),
      responseBytes: ({ kvs }) => entryBytes(kvs),
    });
  }

  txn(
    transaction: StoreTransaction,
    limitMs: number = UNREACHABLE_AFTER_MS,
    isAdmitted = false,
    isPipelined = false,
  ): Promise<TxnResult> {
    if (isAdmitted) return this.sendTxn(transaction, limitMs, isPipelined);
    return this.inTurn<TxnResult>({
      key: firstKey(transaction.success),
      bytes: requestBytes([transaction]),
      limitMs,
      send: (leftMs) => this.sendTxn(transaction, leftMs, isPipelined),
      responseBytes: ({ results }) => responseBytes(results),
    });
  }

  async grant(lease: LeaseId, ttlSeconds: number): Promise<number> {
    const send = (limitMs: number): Promise<number> => this.sendGrant(lease, ttlSeconds, limitMs);
    try {
      // Each TTL is a flow, so that a new session waits only for the pacer, not for a whole burst of timers.
      return await this.inTurn({ key: `/.lease/${ttlSeconds}/`, bytes: 0, limitMs: UNREACHABLE_AFTER_MS, send });
    } catch (error) {
      // An earlier attempt succeeded, but its response was lost.
      if (!isRefusal(error, STORE_ERRORS.leaseExists)) throw error;
      return await this.renew(lease, UNREACHABLE_AFTER_MS);
    }
  }

  async revoke(lease: LeaseId): Promise<void> {
    try {
      await this.sendRevoke(lease, REVOKE_MS);
    } catch (error) {
      if (!isLeaseNotFound(error)) throw error;
    }
  }

  abstract renew(lease: LeaseId, limitMs: number): Promise<number>;
  abstract keysOf(lease: LeaseId): Promise<readonly Uint8Array[]>;
  abstract watch(
    request: WatchRequest,
    listener: (outcome: StoreWatchOutcome) => void,
    onOutage?: (error: unknown) => void,
  ): () => void;
  abstract silence(): Silence;
  abstract close(): void;
  protected abstract sendRead(query: StoreQuery, limitMs: number): Promise<ReadResult>;
  protected abstract sendTxn(transaction: StoreTransaction, limitMs: number, isPipelined: boolean): Promise<TxnResult>;
  protected abstract sendGrant(lease: LeaseId, ttlSeconds: number, limitMs: number): Promise<number>;
  protected abstract sendRevoke(lease: LeaseId, limitMs: number): Promise<unknown>;

  /** Sends a request when it is its turn. */
  protected async inTurn<T>(request: Request<T>): Promise<T> {
    const queued: Queued = { key: request.key, bytes: request.bytes, start: undefined };
    let { limitMs } = request;
    const admitted = this.#flow.admit(queued);
    // An admitted request must not overtake those that are about to start.
    let permit = this.#pacer.hasWaiting ? undefined : admitted;
    if (permit === undefined) {
      const queuedAt = this.timers.now();
      // The wait counts only while the store was silent, so that an outage fails all calls at about the same time.
      const leftMs = (): number => request.limitMs - Math.min(this.timers.now() - queuedAt, this.silence().ms);
      permit = await new Promise<Permit<Queued>>((resolve) => {
        queued.start = (granted) => {
          const isAbandoned = this.isClosed || request.caller?.isOver() === true || leftMs() <= 0;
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

function isRefusal(error: unknown, text: string): boolean {
  return error instanceof StoreRefusedError && error.message.includes(text);
}
