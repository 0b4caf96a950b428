/** One call on the caller's side. Its lane sends it to the entity's owner until it has an outcome. */
import type { RequestTrace } from '../api/routing/request-trace.ts';
import type { Timer } from '../model/ports/timers.ts';
import { NO_MAP_YET } from '../model/text/no-map-text.ts';
import { EntityError } from './errors.ts';
import type { Lane } from './lane.ts';
import { EXPIRED, MOVED, type Reply, type Request } from './messages.ts';
import type { MethodRun } from './method-run.ts';
import type { Place } from './placement.ts';
import type { EntityRuntime } from './runtime.ts';
import { decodeError } from './sent-errors.ts';

export interface CallSpec {
  readonly request: Omit<Request, 'epoch' | 'timeoutMs' | 'trace'>;
  /** The deadline on the monotonic clock. */
  readonly until: number;
  readonly lane: Lane;
  /** The method that makes the call, if it is nested. */
  readonly run: MethodRun | undefined;
  readonly trace: RequestTrace | undefined;
  readonly onEnd: (outcome: Reply | { readonly error: unknown }) => void;
}

/** A call during which this many owners have died has probably killed them. */
const DEAD_OWNERS_MAX = 2;

export class OutgoingCall {
  /** The lane number of the attempt whose reply is outstanding. */
  sentUnder: number | undefined;
  readonly #runtime: EntityRuntime;
  readonly #spec: CallSpec;
  readonly #deadline: Timer;
  #cancel: (() => void) | undefined;
  /** Whether an attempt may have taken effect. */
  #isUncertain = false;
  #lastFailure: Request['lastFailure'];
  /** The owners whose connection broke during an attempt, by epoch. */
  #lostOwners: Map<number, string> | undefined;

  constructor(runtime: EntityRuntime, spec: CallSpec) {
    this.#runtime = runtime;
    this.#spec = spec;
    const timeoutMs = Math.max(0, Math.ceil(spec.until - runtime.timers.now()));
    this.#deadline = runtime.timers.after(timeoutMs, () => this.giveUp('FUNK_TIMED_OUT', 'timed out'));
  }

  send(place: Place, lane: number): void {
    const { placement, links, timers } = this.#runtime;
    const { request, until, trace, run } = this.#spec;
    const { epoch, owner } = place;
    const lost = this.#lostOwners;
    if (lost !== undefined && lost.size >= DEAD_OWNERS_MAX && !lost.has(epoch)) return this.#quarantine(lost);
    const headers: Record<string, string> | undefined = trace && {};
    trace?.recordAttempt(placement.endpoints.get(owner) ?? { host: owner, port: 0 }, place);
    trace?.writeTo((name, value) => Object.assign(headers ?? {}, { [name]: value }));
    const { kind, entity, method, payload, caller, slot, seq, floor, deadline, chain } = request;
    const attempt: Request = {
      kind,
      entity,
      method,
      payload,
      caller,
      slot,
      seq,
      floor,
      deadline,
      chain,
      epoch,
      lane,
      timeoutMs: Math.ceil(until - timers.now()),
      trace: headers,
      round: run?.job.round,
      lastFailure: this.#lastFailure,
    };
    this.sentUnder = lane;
    this.#cancel = links.send(owner, attempt, (reply) => this.#onReply(reply, place, lane));
  }

  cancelAttempt(): void {
    if (this.sentUnder === undefined) return;
    this.sentUnder = undefined;
    this.#isUncertain = true;
    this.#cancel?.();
  }

  giveUp(code: 'FUNK_TIMED_OUT' | 'FUNK_STOPPED', what: string): void {
    const { lane, request } = this.#spec;
    const { placement, admission } = this.#runtime;
    const waiting = placement.stopReason ?? lane.reason ?? admission.problem ?? NO_MAP_YET;
    const earlier = this.#lastFailure === 'save' ? `, and earlier ${lane.reason}` : '';
    const reason = this.sentUnder === undefined ? waiting : `its owner has not responded${earlier}`;
    this.refuse(new EntityError(code, `the call to ${request.method} of ${request.entity} ${what}: ${reason}`));
  }

  /** Fails the call with `error`, or with `FUNK_OUTCOME_UNKNOWN` if an attempt may have taken effect. */
  refuse(error: Error): void {
    this.cancelAttempt();
    const message = `${error.message}; the call may take effect`;
    this.fail(this.#isUncertain ? new EntityError('FUNK_OUTCOME_UNKNOWN', message, { cause: error }) : error);
  }

  fail(error: unknown): void {
    const { code, name } = (error ?? {}) as { readonly code?: unknown; readonly name?: unknown };
    this.#end(String(code ?? name));
    this.#spec.onEnd({ error });
  }

  #onReply(reply: Reply, place: Place, lane: number): void {
    const { kind, payload } = reply;
    // The method has run without harm. A long poll can outlast any number of owners.
    if (kind === 'postponed') return this.#lostOwners?.clear();
    // The deadline's timer is about to fire.
    if (kind === 'retry' && payload === EXPIRED.payload) return;
    this.sentUnder = undefined;
    if (kind === 'result') {
      this.#end(undefined);
      return this.#spec.onEnd(reply);
    }
    if (kind === 'error') return this.fail(decodeError(payload));
    if (kind === 'refused') return this.refuse(decodeError(payload));
    if (kind !== 'retry') {
      this.#isUncertain = true;
      this.#lastFailure = kind === 'lost' ? 'owner' : 'save';
    }
    if (kind === 'lost') this.#lostOwners = new Map(this.#lostOwners).set(place.epoch, place.owner);
    if (payload === MOVED.payload) this.#spec.run?.onCalleeMoving();
    this.#spec.trace?.recordRefusal(payload, {});
    this.#runtime.counts.retries += 1;
    this.#spec.lane.onRetry(lane, payload);
  }

  #quarantine(owners: ReadonlyMap<number, string>): void {
    const { method, entity } = this.#spec.request;
    const what = `the call to ${method} of ${entity}`;
    const message = `${what} is not retried, because its owners ${[...owners.values()].join(' and ')} died during it`;
    const error = new EntityError('FUNK_OUTCOME_UNKNOWN', message);
    this.fail(error);
    this.#runtime.report(error, what);
  }

  #end(error: string | undefined): void {
    this.cancelAttempt();
    this.#deadline.cancel();
    this.#spec.trace?.ends({ error });
  }
}
