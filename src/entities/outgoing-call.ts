/** One call on the caller's side. It is sent to the entity's owner, and sent again until it has an outcome. */
import type { RequestTrace } from '../api/routing/request-trace.ts';
import { backoffMs } from '../base/backoff.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { EntityRuntime } from './entities.ts';
import { EntityError } from './errors.ts';
import type { Reply, Request } from './messages.ts';
import { decodeError } from './sent-errors.ts';

export interface CallSpec {
  readonly request: Omit<Request, 'epoch' | 'timeoutMs' | 'trace'>;
  /** The deadline on the monotonic clock. */
  readonly until: number;
  readonly trace: RequestTrace | undefined;
  readonly onEnd: (outcome: { readonly payload: string } | { readonly error: unknown }) => void;
}

const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 250;

export class OutgoingCall {
  readonly #runtime: EntityRuntime;
  readonly #spec: CallSpec;
  readonly #deadline: Timer;
  /** The attempt whose reply is outstanding. */
  #attempt: { readonly epoch: number; cancel: () => void } | undefined;
  #retryTimer: Timer | undefined;
  #retries = 0;
  /** Whether an attempt may have taken effect. */
  #isUncertain = false;
  #reason = 'this node has no shard map yet';

  constructor(runtime: EntityRuntime, spec: CallSpec) {
    this.#runtime = runtime;
    this.#spec = spec;
    const timeoutMs = Math.max(0, Math.ceil(spec.until - runtime.timers.now()));
    this.#deadline = runtime.timers.after(timeoutMs, () => this.giveUp('FUNK_TIMED_OUT', 'timed out'));
  }

  /** Sends the call, unless it is already on its way to the current owner. */
  advance(): void {
    const { placement, links, timers } = this.#runtime;
    const { request, until, trace } = this.#spec;
    const place = placement.placeOf(request.entity);
    if (place === undefined || place.epoch === this.#attempt?.epoch) return;
    this.#cancelAttempt();
    const attempt = { epoch: place.epoch, cancel: (): void => undefined };
    this.#attempt = attempt;
    const headers: Record<string, string> | undefined = trace && {};
    trace?.recordAttempt(placement.endpoints.get(place.owner) ?? { host: place.owner, port: 0 }, place);
    trace?.writeTo((name, value) => Object.assign(headers ?? {}, { [name]: value }));
    const { kind, entity, method, payload, caller, slot, seq, floor, deadline, chain } = request;
    const timeoutMs = Math.ceil(until - timers.now());
    const { epoch } = place;
    attempt.cancel = links.send(
      place.owner,
      { kind, entity, method, payload, caller, slot, seq, floor, deadline, chain, epoch, timeoutMs, trace: headers },
      (reply) => this.#onReply(reply),
    );
  }

  giveUp(code: 'FUNK_TIMED_OUT' | 'FUNK_STOPPED', what: string): void {
    const reason = this.#attempt === undefined ? this.#reason : 'its owner has not responded';
    this.#cancelAttempt();
    const { method, entity } = this.#spec.request;
    this.fail(this.#orUnknown(new EntityError(code, `the call to ${method} of ${entity} ${what}: ${reason}`)));
  }

  fail(error: unknown): void {
    const { code, name } = (error ?? {}) as { readonly code?: unknown; readonly name?: unknown };
    this.#end(String(code ?? name));
    this.#spec.onEnd({ error });
  }

  #onReply({ kind, payload }: Reply): void {
    this.#attempt = undefined;
    if (kind === 'result') {
      this.#end(undefined);
      return this.#spec.onEnd({ payload });
    }
    if (kind === 'error') return this.fail(decodeError(payload));
    if (kind === 'refused') return this.fail(this.#orUnknown(decodeError(payload)));
    this.#isUncertain ||= kind === 'unknown';
    this.#reason = payload;
    this.#spec.trace?.recordRefusal(payload, {});
    this.#runtime.counts.retries += 1;
    const delayMs = backoffMs(this.#retries++, RETRY_MS_MIN, RETRY_MS_MAX);
    this.#retryTimer = this.#runtime.timers.after(delayMs, () => this.advance());
  }

  #orUnknown(error: Error): Error {
    if (!this.#isUncertain) return error;
    return new EntityError('FUNK_OUTCOME_UNKNOWN', `${error.message}; the call may take effect`, { cause: error });
  }

  #cancelAttempt(): void {
    this.#retryTimer?.cancel();
    this.#isUncertain ||= this.#attempt !== undefined;
    this.#attempt?.cancel();
    this.#attempt = undefined;
  }

  #end(error: string | undefined): void {
    this.#cancelAttempt();
    this.#deadline.cancel();
    this.#spec.trace?.ends({ error });
  }
}
