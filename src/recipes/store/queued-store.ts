/**
 * Wraps a transport in one queue for all of a client's requests. They wait for flow control, except for those that keep
 * the session's lease. The writes that are waiting at the end of an event loop iteration share transactions.
 */
import { UnreachableError } from '../../client/client-errors.ts';
import type { LeaseId, StoreQuery, StoreTransaction } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { StoreRefusedError } from '../errors.ts';
import { type FlowCall, FlowControl, type Permit } from './flow-control.ts';
import {
  type Caller,
  decodeText,
  entryBytes,
  firstKey,
  type InTurn,
  isLeaseNotFound,
  type ReadResult,
  requestBytes,
  responseBytes,
  REVOKE_MS,
  type Silence,
  type Store,
  type StoreWatchOutcome,
  type TxnResult,
  UNREACHABLE_AFTER_MS,
  type WatchOptions,
} from './store.ts';
import { type Committed, newBatch, type PendingWrite, sendBatch, type Write, type Writer } from './write-batches.ts';

/**
 * The number of waiting requests that start in one turn of the event loop. Otherwise, hundreds of responses would each
 * start a request in one turn, and their responses would arrive together again. A lease renewal needs several turns,
 * so such long turns can cost a process with little CPU its lease.
 */
const STARTS_PER_TURN = 16;

interface Request<T> extends FlowCall {
  readonly limitMs: number;
  readonly caller?: Caller | undefined;
  send(limitMs: number): Promise<T>;
  responseBytes?(response: T): number;
}

interface PendingRequest extends Request<unknown> {
  readonly isWrite: false;
  readonly queuedAt: number;
  resolve(response: unknown): void;
  reject(error: unknown): void;
}

type Pending = PendingRequest | PendingWrite;

export class QueuedStore implements Store {
  readonly transport: Store;
  readonly #timers: Timers;
  readonly #flow: FlowControl<Pending>;
  #writes = 0;
  #isScheduled = false;
  #isClosed = false;

  constructor(transport: Store, timers: Timers) {
    this.transport = transport;
    this.#timers = timers;
    this.#flow = new FlowControl(() => timers.now());
  }

  read(query: StoreQuery, limitMs: number = UNREACHABLE_AFTER_MS, caller?: Caller): Promise<ReadResult> {
    return this.#request<ReadResult>({
      key: decodeText(query.key),
      bytes: query.key.length,
      limitMs,
      caller,
      send: (leftMs) => this.transport.read(query, leftMs),
      responseBytes: ({ kvs }) => entryBytes(kvs),
    });
  }

  txn(transaction: StoreTransaction, limitMs: number = UNREACHABLE_AFTER_MS): Promise<TxnResult> {
    return this.#request<TxnResult>({
      key: firstKey(transaction.success),
      bytes: requestBytes([transaction]),
      limitMs,
      send: (leftMs) => this.transport.txn(transaction, leftMs),
      responseBytes: ({ results }) => responseBytes(results),
    });
  }

  /** Passes the write to `writer` when it is its turn, together with others that have a subject. */
  write(write: Write, writer: Writer): Promise<Committed> {
    const { subject, operations, caller } = write;
    return new Promise((resolve, reject) => {
      const call = { key: subject ?? firstKey(operations), bytes: requestBytes(operations) };
      const pending = {
        isWrite: true,
        write,
        writer,
        caller,
        order: this.#writes++,
        resolve,
        reject,
        ...call,
      } as const;
      this.#add(pending, subject !== undefined);
    });
  }

  /** If the lease already exists, it is renewed. */
  async grant(lease: LeaseId, ttlSeconds: number, limitMs: number = UNREACHABLE_AFTER_MS): Promise<number> {
    const send = (leftMs: number): Promise<number> => this.transport.grant(lease, ttlSeconds, leftMs);
    try {
      // Each TTL is a flow, so that a new session does not wait for a whole burst of timers.
      return await this.#request({ key: `/.lease/${ttlSeconds}/`, bytes: 0, limitMs, send });
    } catch (error) {
      // An earlier attempt succeeded, but its response was lost.
      if (!(error instanceof StoreRefusedError && error.message.includes(STORE_ERRORS.leaseExists))) throw error;
      return await this.renew(lease, limitMs);
    }
  }

  renew(lease: LeaseId, limitMs: number): Promise<number> {
    return this.transport.renew(lease, limitMs);
  }

  /** Succeeds even if there is no such lease. */
  async revoke(lease: LeaseId): Promise<void> {
    try {
      await this.transport.revoke(lease, REVOKE_MS);
    } catch (error) {
      if (!isLeaseNotFound(error)) throw error;
    }
  }

  keysOf(lease: LeaseId): Promise<readonly Uint8Array[]> {
    return this.transport.keysOf(lease);
  }

  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void, options?: WatchOptions): () => void {
    // New watches form a group, so that a recipe that has just read its keys does not wait for another round.
    const call = {
      key: `/.watch/${decodeText(request.key)}`,
      bytes: request.key.length,
      limitMs: UNREACHABLE_AFTER_MS,
    };
    const inTurn: InTurn = (send, caller) => this.#request({ ...call, caller, send });
    return this.transport.watch(request, listener, { ...options, inTurn });
  }

  silence(): Silence | undefined {
    return this.transport.silence();
  }

  close(): void {
    this.#isClosed = true;
    this.transport.close();
    this.#schedule();
  }

  #request<T>(request: Request<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      this.#add({ isWrite: false, queuedAt: this.#timers.now(), resolve, reject, ...request } as PendingRequest, false);
    });
  }

  /** A call starts at once, unless others may join it or are waiting before it. */
  #add(pending: Pending, mayShare: boolean): void {
    const permit = mayShare ? void this.#flow.enqueue(pending) : this.#flow.admit(pending);
    if (permit === undefined) this.#schedule();
    else this.#start(permit);
  }

  #schedule(): void {
    // The transport now rejects every request, and a test cluster's timers may have stopped.
    if (this.#isClosed) return void Promise.resolve().then(() => this.#startWaiting());
    if (this.#isScheduled || !this.#flow.hasWaiting) return;
    this.#isScheduled = true;
    this.#timers.soon(() => {
      this.#isScheduled = false;
      this.#startWaiting();
    });
  }

  #startWaiting(): void {
    for (let starts = 0; this.#flow.hasWaiting;) {
      if (starts === STARTS_PER_TURN) return this.#schedule();
      const fits = newBatch();
      const permit = this.#flow.next((pending, bytes) => !pending.isWrite || fits(pending, bytes));
      if (permit === undefined) return;
      if (this.#start(permit)) starts += 1;
    }
  }

  /** Returns false if none of the callers is waiting any longer. */
  #start(permit: Permit<Pending>): boolean {
    const calls = permit.calls.filter((pending) => !this.#rejectIfOver(pending));
    const [first] = calls;
    if (first === undefined) {
      permit.release();
      return false;
    }
    void (first.isWrite ? sendBatch(calls as PendingWrite[], permit) : this.#send(first, permit)).then(() => {
      permit.release();
      this.#schedule();
    });
    return true;
  }

  #rejectIfOver(pending: Pending): boolean {
    if (pending.caller?.isOver() === true) pending.reject(pending.caller.giveUp());
    else if (pending.isWrite || this.#leftMs(pending) > 0) return false;
    else pending.reject(new UnreachableError(`no response: ${this.silence()?.reason ?? 'the request timed out'}`));
    return true;
  }

  /** The wait counts only while the store was silent, so that an outage fails all calls at about the same time. */
  #leftMs({ limitMs, queuedAt }: PendingRequest): number {
    return limitMs - Math.min(this.#timers.now() - queuedAt, this.silence()?.ms ?? 0);
  }

  async #send(pending: PendingRequest, permit: Permit<Pending>): Promise<void> {
    try {
      const response = await pending.send(Math.max(1, this.#leftMs(pending)));
      if (pending.responseBytes !== undefined) permit.received(pending, pending.responseBytes(response));
      pending.resolve(response);
    } catch (error) {
      pending.reject(error);
    }
  }
}
