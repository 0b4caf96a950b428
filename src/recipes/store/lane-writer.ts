/** Wraps a transport so that each write takes effect at most once, however often it is retried (lane-records.ts). */
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { assert } from '../../base/assert.ts';
import type { LeaseId, Revision, StoreTransaction } from '../../model/kv/kv.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { StoreRefusedError } from '../errors.ts';
import { canceling, inLane, type WriteLane, outcomeIn, whenInTurn } from './lane-records.ts';
import { firstIn, isLeaseNotFound, isNoSpace, reading, type Store, type TxnResult } from './store.ts';
import type { Committed, LaneWrite, Write, Writer } from './write-batches.ts';
import { WriteGroups } from './write-groups.ts';

/** The maximum number of attempts per write. Each attempt may take the lease's whole remaining time. */
const WRITE_ATTEMPTS_MAX = 3;

export const RESTORED =
  'the store has lost writes made by this process: it was restored from a backup, or the keys were deleted';
export const GONE = 'the store expired or revoked the lease';

/** The lease that the lanes are attached to. */
interface LaneLease {
  readonly id: LeaseId;
  /** Aborted with a `LostError` when the lease is lost. */
  readonly signal: AbortSignal;
  held(): boolean;
  remainingMs(): number;
  lose(why: string): void;
  /** Returns the key for a new lane. */
  newLane(): string;
  onWritten(key: string, revision: Revision): void;
}

export class LaneWriter implements Writer {
  readonly #store: Store;
  readonly #lease: LaneLease;
  readonly #groups: WriteGroups;
  /** The lanes that no write is using. */
  readonly #lanes: WriteLane[] = [];
  #writeCount = 0;

  constructor(store: Store, timers: Timers, lease: LaneLease) {
    this.#store = store;
    this.#lease = lease;
    this.#groups = new WriteGroups((transaction) => this.#txn(transaction, true), timers);
  }

  /** See `Session.write`. */
  async send(write: Write): Promise<Committed> {
    const { compares, operations, otherwise = [], isIdempotent = false } = write;
    if (!this.#lease.held()) throw this.#lease.signal.reason;
    if (isIdempotent) {
      const transaction = { kind: 'txn', compares, success: operations, failure: otherwise } as const;
      return await this.#txn(transaction);
    }
    // The most recently used lanes come last, because writes that are in flight may still compare them.
    const lane = this.#lanes.shift() ?? { key: this.#lease.newLane(), lease: this.#lease.id, revision: 0 };
    const { revision } = lane;
    this.#writeCount += 1;
    const sent = { lane: lane.key, number: this.#writeCount, isEvaluated: false };
    write.pipeline?.onSent(sent);
    const committed = await (write.pipeline?.needsGroup === true
      ? this.#sendInGroup(lane, sent, write)
      : this.#sendAlone(lane, sent, write));
    assert(lane.revision === revision, 'a lane must serve one write at a time, or a retry could be applied twice');
    sent.isEvaluated = committed.succeeded || committed.isFailureRecorded === true;
    lane.revision = committed.revision;
    this.#lease.onWritten(lane.key, lane.revision);
    this.#lanes.push(lane);
    return committed;
  }

  async #sendInGroup(lane: WriteLane, sent: LaneWrite, write: Write): Promise<Committed> {
    const after = write.pipeline?.after ?? [];
    const outcome = await this.#groups.add(sent, after, whenInTurn(lane, sent.number, write));
    if (outcome.kind === 'evaluated') return outcome.committed;
    if (outcome.kind === 'alone') return await this.#sendAlone(lane, sent, write, outcome.doubt);
    // A write that follows no other is skipped only if its lane has changed, so find out why.
    if (after.length === 0) return await this.#sendAlone(lane, sent, write);
    return { succeeded: false, revision: lane.revision, results: [] };
  }

  async #sendAlone(
    lane: WriteLane,
    { number }: LaneWrite,
    write: Write,
    doubt?: OutcomeUnknownError,
  ): Promise<Committed> {
    const isPipelined = write.pipeline?.isAlone === false;
    const createsKey = write.operations.some((one) => one.kind === 'put' && one.lease === this.#lease.id);
    const transaction = inLane(lane, number, write);
    const response = await this.#untilResponse(transaction, { createsKey, isPipelined }, doubt).catch(
      async (error: unknown) => {
        if (error instanceof OutcomeUnknownError && isLeaseNotFound(error.cause))
          return await this.#cancelRefused(lane, error, createsKey);
        const applied = isNoSpace(error) ? await this.#findApplied(lane) : undefined;
        if (applied !== undefined) return applied;
        // After any other error, the lane is not reused, because a delayed copy of the write may still arrive.
        if (error instanceof StoreRefusedError) this.#lanes.push(lane);
        throw error;
      },
    );
    return response.succeeded ? response : await this.#resolveFailure(lane, response, createsKey);
  }

  /**
   * Settles a write whose retry was refused because its timer is gone. An earlier attempt may have been applied. A
   * delayed copy of the grant could also recreate the timer, and a delayed copy of the write would then succeed.
   * Rejects with the refusal once the write is canceled.
   */
  async #cancelRefused(lane: WriteLane, doubt: OutcomeUnknownError, createsKey: boolean): Promise<TxnResult> {
    const response = await this.#untilResponse(canceling(lane), { createsKey }, doubt);
    const stored = firstIn(response.results.at(-1));
    if (stored !== undefined && outcomeIn(stored.value) === 'canceled') throw doubt.cause;
    return { ...response, succeeded: false };
  }

  /**
   * etcd applies the writes that take it over its quota, and reports them as refused. For such a write, this returns
   * the response that a retry would get.
   */
  async #findApplied(lane: WriteLane): Promise<TxnResult | undefined> {
    const { revision, kvs } = await this.#store.read(reading(lane.key)).catch((cause: unknown) => {
      throw new OutcomeUnknownError('the store is full, and did not report whether it applied the write', { cause });
    });
    if ((kvs[0]?.modRevision ?? 0) <= lane.revision) return undefined;
    return { revision, succeeded: false, isRepeated: false, results: [{ kind: 'range', kvs, more: false, count: 1 }] };
  }

  #txn(transaction: StoreTransaction, isPipelined = false): Promise<TxnResult> {
    return this.#store.txn(transaction, Math.max(1, this.#lease.remainingMs()), { isPipelined });
  }

  /** Finds out why a write's conditions failed. The result has the lane's current revision. */
  async #resolveFailure(lane: WriteLane, { results, isRepeated }: TxnResult, createsKey: boolean): Promise<Committed> {
    let stored = firstIn(results.at(-1));
    if (isRepeated && (stored?.modRevision ?? 0) === lane.revision) {
      // A delayed copy of the write could still arrive when its conditions hold, so change the lane first.
      const doubt = new OutcomeUnknownError('an attempt got no response, and could not be canceled');
      stored = firstIn((await this.#untilResponse(canceling(lane), { createsKey }, doubt)).results.at(-1));
    }
    // If the lane has changed, then a copy of this write has recorded its outcome, the lane was deleted with the lease,
    // or the store was restored.
    const revision = stored?.modRevision ?? 0;
    if (revision < lane.revision) {
      this.#lease.lose(revision === 0 ? GONE : RESTORED);
      throw isRepeated
        ? new OutcomeUnknownError('the lease ended while the write was being retried')
        : this.#lease.signal.reason;
    }
    const outcome = stored !== undefined && revision > lane.revision ? outcomeIn(stored.value) : undefined;
    if (outcome === 'done') return { succeeded: true, revision, results: [] };
    return { succeeded: false, revision, results: results.slice(0, -1), isFailureRecorded: outcome === 'failed' };
  }

  /**
   * Retries a write that got no response, and abandons the lease if the outcome remains unknown. A key that the write
   * may have created would otherwise block other processes for as long as the lease is renewed.
   */
  async #untilResponse(
    transaction: StoreTransaction,
    { createsKey, isPipelined }: { readonly createsKey: boolean; readonly isPipelined?: boolean },
    doubt?: OutcomeUnknownError,
  ): Promise<TxnResult> {
    let unknownOutcome = doubt;
    for (let tries = 1; ; tries++) {
      try {
        const response = await this.#txn(transaction, isPipelined);
        return unknownOutcome === undefined ? response : { ...response, isRepeated: true };
      } catch (error) {
        if (error instanceof OutcomeUnknownError) unknownOutcome = error;
        const isRefused = error instanceof StoreRefusedError;
        const isGone = isLeaseNotFound(error);
        // The missing lease may be a timer, rather than this session's.
        if (isGone && this.#usesTimer(transaction) && !(await this.#isGoneFromStore()))
          throw unknownOutcome === undefined
            ? error
            : new OutcomeUnknownError(unknownOutcome.message, { cause: error });
        if (isGone) this.#lease.lose(GONE);
        if (unknownOutcome === undefined) throw isGone ? this.#lease.signal.reason : error;
        if (this.#lease.held() && !isRefused && tries < WRITE_ATTEMPTS_MAX) continue;
        if (createsKey)
          this.#lease.lose(
            `the lease was abandoned because a write attached to it has an unknown outcome: ${unknownOutcome.message}`,
          );
        throw unknownOutcome;
      }
    }
  }

  /** Returns true if the transaction attaches a key to a lease from `Context.grantTimer`. */
  #usesTimer({ success }: StoreTransaction): boolean {
    return success.some((one) => one.kind === 'put' && (one.lease ?? this.#lease.id) !== this.#lease.id);
  }

  /** If the store does not respond, this returns false, and leaves the decision to the regular renewals. */
  #isGoneFromStore(): Promise<boolean> {
    return this.#store.renew(this.#lease.id, Math.max(1, this.#lease.remainingMs())).then(
      (ttlSeconds) => ttlSeconds === 0,
      () => false,
    );
  }
}
