/** A request on its owner's side, from its arrival until its reply, and the connection that it came from. */
import type { Histogram } from '../../base/histogram.ts';
import type { BaseContext } from '../base-context.ts';
import { EntityError } from '../errors.ts';
import {
  type CancelReason,
  EXPIRED,
  NESTED_OVERRUN_MS,
  OUT_OF_ORDER,
  OVERRUN_MS,
  type Reply,
  type Request,
  WITHDRAWN,
} from '../calls/messages.ts';
import type { FinishedCall } from '../store/receipts.ts';
import { decodeError } from '../calls/sent-errors.ts';

/** A postponed call runs for the last time this long before its deadline, or after half of its time if that is later. */
const WAIT_MARGIN_MS = 1_000;
const BROKEN_LANES_MAX = 20_000;
const POSTPONED: Reply = { kind: 'postponed', payload: '' };
const STARTED: Reply = { kind: 'started', payload: '' };
const FINISHED: Reply = { kind: 'finished', payload: '' };

/** The lanes of one connection in which a call must be sent again, so that the later calls must not run (lane.ts). */
export class BrokenLanes {
  #recent: Set<number> = new Set();
  #older: Set<number> = new Set();

  has(lane: number): boolean {
    return this.#recent.has(lane) || this.#older.has(lane);
  }

  add(lane: number): void {
    if (this.#recent.size === BROKEN_LANES_MAX) [this.#older, this.#recent] = [this.#recent, new Set()];
    this.#recent.add(lane);
  }
}

/** What a job uses of its `Mailbox`. */
interface JobQueue {
  remove(job: Job): boolean;
  reject(reply: Reply, matches: (job: Job) => boolean): void;
}

export class Job {
  readonly request: Request;
  /** The deadline on the monotonic clock. */
  readonly until: number;
  /** The earliest deadline of this call and the calls that wait for it, and the time at which a long poll ends. */
  readonly awaitedUntil: number;
  readonly waitUntil: number;
  /** The latest deadline of a nested call. */
  readonly nestedUntil: number;
  /** See `Request.round`. */
  round: number;
  /** Whether the method has been called. A run that is postponed without any effect does not count. */
  hasRun: boolean;
  hasJournal = false;
  /** Whether a nested call may have changed something. */
  hasEffects: boolean;
  hasEnded = false;
  mailbox: JobQueue | undefined;
  /** Lets the shard move. It is set from the start of the method until the reply or a harmless `waitFor`. */
  endHold: (() => void) | undefined;
  /** Receives the time until the reply, unless the call is postponed or must be sent again. */
  durations: Histogram | undefined;
  /** Called once the job has ended and is not busy. */
  onFinished: (() => void) | undefined;
  readonly #runtime: BaseContext;
  readonly #broken: BrokenLanes;
  #send: ((reply: Reply) => void) | undefined;
  #caller: 'waiting' | CancelReason = 'waiting';
  #hasNestedCalls: boolean;
  /** The number of nested calls whose IDs are in use. */
  #nestedIds = 0;
  /** Whether the reply `started` is in force. */
  #hasStarted: boolean;
  /** Whether the method has run in part, so that neither a cancellation nor the deadline removes the call. */
  #mustFinish: boolean;

  constructor(request: Request, runtime: BaseContext, broken: BrokenLanes, send: (reply: Reply) => void) {
    const { timeoutMs, waitMs = timeoutMs } = request;
    const now = runtime.timers.now();
    const awaitedMs = Math.min(timeoutMs, waitMs);
    this.request = request;
    this.until = now + timeoutMs;
    this.awaitedUntil = now + awaitedMs;
    this.waitUntil = this.awaitedUntil - Math.min(WAIT_MARGIN_MS, Math.max(0, awaitedMs / 2));
    this.nestedUntil = Math.min(this.until + OVERRUN_MS, this.awaitedUntil + NESTED_OVERRUN_MS);
    this.round = request.round ?? 0;
    this.hasEffects = request.hasEffects === true;
    const hasStarted = request.hasStarted === true;
    this.hasRun = hasStarted;
    this.#hasNestedCalls = hasStarted;
    this.#hasStarted = hasStarted;
    this.#mustFinish = hasStarted;
    this.#runtime = runtime;
    this.#broken = broken;
    this.#send = send;
  }

  get isOutOfOrder(): boolean {
    return this.#broken.has(this.request.lane ?? 0);
  }

  /** Whether it is too late to call the method. */
  get isExpired(): boolean {
    return this.#runtime.timers.now() >= this.until + (this.#mustFinish ? OVERRUN_MS : 0);
  }

  /** Whether the call may leave the mailbox, because nobody waits for it. */
  get isUnwanted(): boolean {
    return this.#caller !== 'waiting' && !this.#mustFinish;
  }

  /** Whether the method would stay half applied if the entity moved, because no caller would retry it. */
  get isOrphan(): boolean {
    return this.hasEffects && this.#caller === 'gone';
  }

  /** See `Reply.isBusy`. */
  get isBusy(): boolean {
    return this.#nestedIds > 0;
  }

  /** The time until which the call can be retried, on the same clock as `Request.deadline`. */
  get lastDeadline(): number {
    return this.request.deadline + (this.#hasNestedCalls ? OVERRUN_MS : 0);
  }

  get receiptId(): FinishedCall {
    const { caller, slot, seq, floor, root } = this.request;
    return { caller, slot, seq, floor, root, deadline: this.lastDeadline, isBusy: this.isBusy };
  }

  /** `isReported` says that `onError` already knows about the failure. */
  reply(reply: Reply, isReported = false): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    const { lane, timeoutMs } = this.request;
    const now = this.#runtime.timers.now();
    const isRetried = (reply.kind === 'retry' || reply.kind === 'unknown') && reply !== EXPIRED;
    if (!isRetried && reply !== WITHDRAWN) this.durations?.observe((now - this.until + timeoutMs) / 1_000);
    const isUnheard = this.#isUnheardFailure(reply);
    if (isUnheard && !isReported) this.#report(reply);
    const sent = isUnheard && !isRetried ? WITHDRAWN : reply;
    const { hasEffects, isBusy } = this;
    if (this.#isConnected)
      this.#send?.(this.#isFollowed && (hasEffects || isBusy) ? { ...sent, hasEffects, isBusy } : sent);
    const breaksLane = isRetried && this.#isConnected && lane && !this.isOutOfOrder;
    if (breaksLane) {
      this.#broken.add(lane);
      this.mailbox?.reject({ ...OUT_OF_ORDER, payload: reply.payload }, (job) => job.isOutOfOrder);
    }
    this.endHold?.();
    if (!isBusy) this.#finish();
  }

  /** Called before each nested call. */
  onNestedCall(): void {
    if (this.#hasStarted) return;
    this.#hasNestedCalls = true;
    this.#hasStarted = true;
    if (this.#isFollowed && this.#isConnected) this.#send?.(STARTED);
  }

  onNestedIdTaken(): void {
    this.#nestedIds += 1;
  }

  onNestedIdFree(): void {
    this.#nestedIds -= 1;
    if (!this.hasEnded || this.isBusy) return;
    if (this.#isFollowed && this.#isConnected) this.#send?.(FINISHED);
    this.#finish();
  }

  /**
   * A timer that the method has started keeps this job in memory. A local caller leads to the job that started its own
   * timer, and so on, so an entity that calls itself would keep all its calls.
   */
  #finish(): void {
    this.#send = undefined;
    this.onFinished?.();
  }

  /** A run whose nested calls have changed nothing does not count, so the call can be withdrawn again. */
  onPostponed(): void {
    const { hasEffects } = this;
    const isNews = this.request.lastFailure === 'owner' || (this.#hasStarted && this.#isFollowed);
    this.round += 1;
    this.durations = undefined;
    this.hasRun = hasEffects;
    this.#hasStarted = hasEffects;
    this.#mustFinish = hasEffects;
    if (isNews && this.#isConnected) this.#send?.({ ...POSTPONED, hasEffects });
  }

  /** Called when the application no longer waits for the reply. A method that has started still finishes. */
  cancel(caller: CancelReason): void {
    this.#caller = caller;
    if (!this.hasEnded && this.isUnwanted && this.mailbox?.remove(this) === true) this.reply(WITHDRAWN);
  }

  /** Whether the caller understands the replies about nested calls. */
  get #isFollowed(): boolean {
    return this.request.hasStarted !== undefined;
  }

  get #isConnected(): boolean {
    return this.#caller === 'waiting' || this.#caller === 'withdrawn';
  }

  #isUnheardFailure({ kind }: Reply): boolean {
    if (this.#caller === 'waiting' || this.#caller === 'retrying') return false;
    if (!this.hasRun || kind === 'result' || kind === 'withdrawn') return false;
    if (kind === 'error' || kind === 'refused') return true;
    // After a withdrawal, the caller retries only a method that has started its nested calls.
    return this.#caller === 'gone' || !this.#hasStarted;
  }

  #report({ kind, payload }: Reply): void {
    const { method, entity } = this.request;
    const error =
      kind === 'error' || kind === 'refused'
        ? decodeError(payload)
        : new EntityError(
            'FUNK_OUTCOME_UNKNOWN',
            `the method was interrupted, and is incomplete unless its caller retries: ${payload}`,
          );
    this.#runtime.report(error, `the call to ${method} of ${entity}`);
  }
}
