/**
 * One call on the caller's side. Its lane sends it to the entity's owner until it has an outcome.
 *
 * An abort or a timeout rejects the application's promise at once, but does not end the call. The method may be
 * running, and its nested calls need the call's ID (receipts.ts). The call is therefore withdrawn, and ends with the
 * owner's reply. If the method has made a nested call, it is also retried until it has run to its end.
 *
 * The ID stays in use until the owners have reported that nothing runs under it. If such a report has been lost, it
 * stays in use for as long as any nested call can last.
 */
import type { RequestTrace } from '../../routing/shared/request-trace.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { NO_MAP_YET } from '../../model/text/no-map-text.ts';
import type { Admission } from '../admission.ts';
import type { BaseContext } from '../base-context.ts';
import { EntityError } from '../errors.ts';
import type { Job } from '../hosting/job.ts';
import type { Attempt, Links } from './links.ts';
import { type CancelReason, EXPIRED, ID_LIFETIME_MS, MOVED, OVERRUN_MS, type Reply, type Request } from './messages.ts';
import type { MethodRun } from '../hosting/method-run.ts';
import type { Place, Placement } from '../placement.ts';
import { decodeError } from './sent-errors.ts';

type Outcome = Reply | { readonly error: unknown };

export interface CallContext extends BaseContext {
  readonly placement: Placement;
  readonly admission: Admission;
  readonly links: Links;
}

export interface CallSpec {
  readonly request: Omit<Request, 'epoch' | 'timeoutMs' | 'trace'>;
  /** The deadline on the monotonic clock. */
  readonly until: number;
  readonly lane: { readonly reason: string | undefined; onRetry(number: number, reason: string): void };
  /** The method that makes the call, if it is nested. */
  readonly run: MethodRun | undefined;
  /** The call from whose ID this one's is derived. */
  readonly parent: Job | undefined;
  readonly trace: RequestTrace | undefined;
  /** These are called once each, in this order: for the application, for the lane, and when the ID can be reused. */
  readonly onOutcome: (outcome: Outcome) => void;
  readonly onEnd: () => void;
  readonly onIdFree: () => void;
}

/** A call during which this many owners have died has probably killed them. */
const DEAD_OWNERS_MAX = 2;
/** The time that the request and the reply may spend in transit, for a method that ends at the last moment. */
const LAST_REPLY_MS = 1_000;
/** The time for holders that wait for no call to finish, before the calls that may block a resize fail. */
const BLOCKED_RESIZE_MS = 200;
/** A method that has made nested calls gets longer, because it may only be slow, and its outcome would be unknown. */
const STARTED_RESIZE_MS = 700;

export class OutgoingCall {
  /** The lane number of the attempt whose reply is outstanding. */
  sentUnder: number | undefined;
  readonly #runtime: CallContext;
  readonly #spec: CallSpec;
  #timer: Timer;
  /** The attempt that the owner still has. */
  #attempt: Attempt | undefined;
  /** Whether the application has its outcome. */
  #isSettled = false;
  #isAborted = false;
  #hasEnded = false;
  /** Whether an attempt got no response, so that the method may have started without this process knowing. */
  #mayHaveStarted = false;
  /** Whether the reply `started` is in force, and whether it has ever arrived. */
  #hasStarted = false;
  #hasNestedCalls = false;
  /** See `Reply.hasEffects`. */
  #hasEffects = false;
  /** The number of attempts whose reply `finished` is outstanding. */
  #busyAttempts = 0;
  /** Whether an attempt has ended without a reply. */
  #hasLostAttempt = false;
  #isIdFree = false;
  /** Whether an attempt may have taken effect. */
  #isUncertain = false;
  #blockedSince: number | undefined;
  #lastFailure: Request['lastFailure'];
  /** The owners whose connection broke during an attempt, by epoch. */
  #lostOwners: Map<number, string> | undefined;

  constructor(runtime: CallContext, spec: CallSpec) {
    this.#runtime = runtime;
    this.#spec = spec;
    const timeoutMs = Math.max(0, Math.ceil(spec.until - runtime.timers.now()));
    const timeOut = (): void => this.abort(this.#qualify(this.#explain('FUNK_TIMED_OUT', 'timed out')));
    this.#timer = runtime.timers.after(timeoutMs, timeOut);
  }

  /** Returns false if the call only waits for the reply to its withdrawal. */
  get mayBeSent(): boolean {
    return !this.#isSettled || this.#hasStarted;
  }

  send(place: Place, lane: number): void {
    const { placement, links, timers } = this.#runtime;
    const { request, until, trace, run } = this.#spec;
    const { epoch, owner } = place;
    const lost = this.#lostOwners;
    if (lost !== undefined && lost.size >= DEAD_OWNERS_MAX && !lost.has(epoch)) return this.#quarantine(lost);
    const headers: Record<string, string> | undefined = trace && {};
    this.#trace((span) => {
      span.recordAttempt(placement.endpoints.get(owner) ?? { host: owner, port: 0 }, place);
      span.writeTo((name, value) => Object.assign(headers ?? {}, { [name]: value }));
    });
    const { kind, entity, method, payload, caller, slot, seq, floor, root, deadline, chain } = request;
    const message: Request = {
      kind,
      entity,
      method,
      payload,
      caller,
      slot,
      seq,
      floor,
      root,
      deadline,
      chain,
      epoch,
      lane,
      timeoutMs: Math.ceil(until - timers.now()),
      trace: headers,
      round: run?.job.round,
      lastFailure: this.#lastFailure,
      // An alarm's row, not its caller, makes sure that it runs to its end.
      hasStarted: this.#isMethod ? this.#hasStarted : undefined,
      hasEffects: this.#hasEffects,
      waitMs: run && Math.ceil(run.job.awaitedUntil - timers.now()),
    };
    this.sentUnder = lane;
    let isBusy = false;
    const attempt = links.send(owner, message, (reply) => {
      if (isBusy) return reply.kind === 'finished' ? this.#onFinished() : undefined;
      isBusy = reply.isBusy === true;
      if (isBusy) this.#busyAttempts += 1;
      this.#onReply(reply, place, lane);
    });
    if (this.sentUnder === undefined) return;
    this.#attempt = attempt;
    if (this.#isSettled) attempt.cancel('withdrawn');
  }

  /** Forgets the attempt in flight, because the entity has moved. */
  cancelAttempt(): void {
    this.#onNoResponse();
    this.#dropAttempt(this.mayBeSent ? 'retrying' : 'gone');
    if (!this.mayBeSent) this.#end();
  }

  /** See `Caller.#watchResize`. */
  onResizeBlocked(): void {
    if (this.#isSettled || this.#spec.run !== undefined || !this.#isMethod) return;
    const now = this.#runtime.timers.now();
    this.#blockedSince ??= now;
    const isWaiting = this.#hasStarted || this.sentUnder === undefined;
    if (!isWaiting || now - this.#blockedSince < (this.#hasStarted ? STARTED_RESIZE_MS : BLOCKED_RESIZE_MS)) return;
    const why = 'it waits for the end of a resize, which waits for a request in this process; retry the request';
    this.abort(this.#qualify(new EntityError('FUNK_TIMED_OUT', `${this.#name} was given up: ${why}`)));
  }

  abort(reason: unknown): void {
    this.#isAborted = true;
    if (this.#hasStarted) this.#markParent();
    this.#settle({ error: reason });
    if (!this.#isMethod || (this.#attempt === undefined && !this.#hasStarted)) return this.#end();
    this.#setTimer(this.#limit - this.#runtime.timers.now(), () => {
      this.#onNoResponse();
      this.#fail(this.#explain('FUNK_TIMED_OUT', 'timed out'));
    });
    this.#attempt?.cancel('withdrawn');
  }

  /**
   * Ends the call at once, because this node is closing. The report of an incomplete method cannot be left to the
   * owner, which may not have received the attempt, or may have just asked for a retry.
   */
  stop(what: string): void {
    this.refuse(this.#explain('FUNK_STOPPED', what));
    this.#timer.cancel();
  }

  /** Fails the call with `error`, or with `FUNK_OUTCOME_UNKNOWN` if an attempt may have taken effect. */
  refuse(error: Error): void {
    this.#fail(this.#isSettled ? error : this.#qualify(error));
  }

  get #isMethod(): boolean {
    return this.#spec.request.kind === 'call';
  }

  /** The time after which no owner runs the method any longer. */
  get #limit(): number {
    return this.#spec.until + OVERRUN_MS + LAST_REPLY_MS;
  }

  #explain(code: 'FUNK_TIMED_OUT' | 'FUNK_STOPPED', what: string): EntityError {
    const { lane } = this.#spec;
    const { placement, admission } = this.#runtime;
    const waiting = placement.stopReason ?? lane.reason ?? admission.problem ?? NO_MAP_YET;
    const earlier = this.#lastFailure === 'save' ? `, and earlier ${lane.reason}` : '';
    const reason = this.sentUnder === undefined ? waiting : `its owner has not responded${earlier}`;
    return new EntityError(code, `${this.#name} ${what}: ${reason}`);
  }

  #qualify(error: Error): Error {
    if (!this.#isUncertain && !this.#hasStarted && this.sentUnder === undefined) return error;
    return new EntityError('FUNK_OUTCOME_UNKNOWN', `${error.message}; the call may take effect`, { cause: error });
  }

  get #name(): string {
    const { method, entity } = this.#spec.request;
    return `the call to ${method} of ${entity}`;
  }

  #onReply(reply: Reply, place: Place, lane: number): void {
    const { kind, payload, isSaved, hasEffects } = reply;
    const { run } = this.#spec;
    this.#hasEffects ||= hasEffects === true;
    if (kind === 'started') {
      this.#hasStarted = true;
      this.#hasNestedCalls = true;
    } else if (kind === 'postponed') this.#hasStarted = this.#hasEffects;
    const hasStartedLate = kind === 'started' && this.#isSettled;
    if (isSaved === true || this.#hasEffects || hasStartedLate) this.#markParent();
    if (kind === 'lost') this.#onNoResponse();
    else if (kind === 'result' || kind === 'error' || kind === 'postponed') this.#mayHaveStarted = false;
    if (kind === 'started') return;
    // The method has run without harm. A long poll can outlast any number of owners.
    if (kind === 'postponed') return this.#lostOwners?.clear();
    this.#attempt = undefined;
    // The timer is about to fire.
    if (kind === 'retry' && payload === EXPIRED.payload && this.mayBeSent) return;
    this.sentUnder = undefined;
    if (kind === 'result' || kind === 'error') {
      // Earlier attempts no longer matter, because this one has been through the whole method.
      this.#isUncertain = false;
      const outcome = kind === 'result' ? reply : { error: decodeError(payload) };
      if (this.#isSettled && 'error' in outcome) this.#runtime.report(outcome.error, this.#name);
      this.#settle(outcome);
    }
    if (kind === 'result' || kind === 'error' || kind === 'withdrawn') return this.#end();
    if (kind === 'refused') return this.refuse(decodeError(payload));
    if (kind !== 'retry') {
      this.#isUncertain = true;
      this.#lastFailure = kind === 'lost' ? 'owner' : 'save';
    }
    if (kind === 'lost') this.#lostOwners = new Map(this.#lostOwners).set(place.epoch, place.owner);
    if (payload === MOVED.payload) run?.onCalleeMoving();
    this.#trace((span) => span.recordRefusal(payload, {}));
    if (this.mayBeSent) this.#runtime.counts.retries += 1;
    this.#spec.lane.onRetry(lane, payload);
    if (!this.mayBeSent) this.#end();
  }

  #markParent(): void {
    if (this.#spec.parent !== undefined) this.#spec.parent.hasEffects = true;
  }

  #onFinished(): void {
    this.#busyAttempts -= 1;
    if (this.#hasEnded && !this.#isIdInUse) this.#freeId();
  }

  /** An owner that has lost its connection may still be running the method, and the methods that it has called too. */
  get #isIdInUse(): boolean {
    const mayBeRunning = this.#hasNestedCalls || (this.#isUncertain && this.#isMethod);
    return this.#busyAttempts > 0 || (this.#hasLostAttempt && mayBeRunning);
  }

  #freeId(): void {
    if (this.#isIdFree) return;
    this.#isIdFree = true;
    this.#timer.cancel();
    this.#spec.onIdFree();
  }

  #onNoResponse(): void {
    this.#hasLostAttempt ||= this.sentUnder !== undefined;
    // The next owner can only tell what its own run has done.
    this.#hasEffects ||= this.#hasStarted;
    this.#mayHaveStarted ||= this.#isMethod && this.#attempt?.owesReply === true;
  }

  #quarantine(owners: ReadonlyMap<number, string>): void {
    const names = [...owners.values()].join(' and ');
    const message = `${this.#name} is not retried, because its owners ${names} died during it`;
    const error = new EntityError('FUNK_OUTCOME_UNKNOWN', message);
    this.#settle({ error });
    this.#end();
    this.#runtime.report(error, this.#name);
  }

  /** Ends the call without an outcome from its method. */
  #fail(error: Error): void {
    if (this.#hasEnded) return;
    if (this.#isAborted && this.#hasStarted)
      this.#reportIncomplete(`the method has made nested calls, and may be incomplete: ${error.message}`);
    this.#settle({ error });
    this.#end();
  }

  #reportIncomplete(message: string): void {
    this.#runtime.report(new EntityError('FUNK_OUTCOME_UNKNOWN', message), this.#name);
  }

  #settle(outcome: Outcome): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#trace((span) => span.ends({ error: 'error' in outcome ? errorType(outcome.error) : undefined }));
    this.#spec.onOutcome(outcome);
  }

  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#dropAttempt('gone');
    this.#timer.cancel();
    this.#spec.onEnd();
    if (this.#isAborted && this.#mayHaveStarted && !this.#hasStarted)
      this.#reportIncomplete(
        'the call was given up and its owner was lost, so its method may be incomplete if it started',
      );
    if (!this.#isIdInUse) return this.#freeId();
    this.#setTimer(this.#spec.until + ID_LIFETIME_MS - this.#runtime.timers.now(), () => this.#freeId());
  }

  /** The tracer is the application's code, and mostly runs in the library's timers and socket handlers. */
  #trace(record: (trace: RequestTrace) => void): void {
    try {
      if (this.#spec.trace !== undefined) record(this.#spec.trace);
    } catch (error) {
      this.#runtime.report(error, `tracing ${this.#name}`);
    }
  }

  #dropAttempt(reason: CancelReason): void {
    if (this.#attempt !== undefined) {
      this.#isUncertain = true;
      this.#hasLostAttempt = true;
    }
    this.#attempt?.cancel(reason);
    this.sentUnder = undefined;
    this.#attempt = undefined;
  }

  /** Replaces the deadline's timer with one that does not keep the process alive. */
  #setTimer(ms: number, callback: () => void): void {
    this.#timer.cancel();
    this.#timer = this.#runtime.timers.after(Math.max(0, Math.ceil(ms)), callback);
    this.#timer.keepAlive(false);
  }
}

/** Names an error for a span. A method's error, or the reason for an abort, can be any value. */
function errorType(error: unknown): string {
  try {
    const { code, name } = (error ?? {}) as { readonly code?: unknown; readonly name?: unknown };
    return String(code ?? name);
  } catch {
    return 'Error';
  }
}
