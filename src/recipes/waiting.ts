/** Applies a call's `timeoutMs` and `signal` to everything that the call waits for, including the store. */
import { type ArgumentChecks, type Check, milliseconds, optional, signal } from '../base/arguments.ts';
import { abortable, onAbort } from '../api/abortable.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import { TimedOutError, UnreachableError } from '../client/client-errors.ts';
import { optionFields } from '../io/option-fields.ts';
import { settledWithin } from '../io/with-timeout.ts';
import type { KeyRange, KvEvent, Revision, StoreQuery } from '../model/kv/kv.ts';
import type { Timer } from '../model/ports/timers.ts';
import type { Context, WaitOptions } from './context.ts';
import { StoreRefusedError } from './errors.ts';
import { type Caller, type ReadResult, UNREACHABLE_AFTER_MS } from './store/store.ts';

/** After the timeout, a store that is responding gets this long to complete the call's requests. */
const GRACE_MS = 400;
/** A call with a timeout of 0 makes one attempt, which it abandons if the store is silent for this long. */
const SINGLE_ATTEMPT_MS = 2_000;

export const WAIT_CHECKS: ArgumentChecks = { signal: optional(signal), timeoutMs: optional(milliseconds) };
export const WAIT_OPTIONS: Check = optional(optionFields(WAIT_CHECKS));

export class Waiting {
  readonly isSingleAttempt: boolean;
  readonly #context: Context;
  readonly #signal: AbortSignal | undefined;
  readonly #until: number;
  #hasGivenUp = false;

  constructor(context: Context, { signal: given, timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions = {}) {
    given?.throwIfAborted();
    this.#context = context;
    this.#signal = given;
    this.#until = context.clocks.monotonic() + timeoutMs;
    this.isSingleAttempt = timeoutMs === 0;
  }

  /** Returns the caller for a request, which is dropped if its response would come too late. */
  caller(what: string): Caller | undefined {
    if (this.#isUnbounded) return undefined;
    return {
      isOver: () =>
        this.#hasGivenUp ||
        this.#signal?.aborted === true ||
        (!this.isSingleAttempt && this.#context.clocks.monotonic() > this.#until + GRACE_MS / 2),
      giveUp: () => (this.#signal?.aborted === true ? this.#signal.reason : this.#giveUp(what)),
    };
  }

  read(what: string, query: StoreQuery): Promise<ReadResult> {
    return this.bound(what, this.#context.store.read(query, undefined, this.caller(what)));
  }

  /**
   * Waits for a last request for as long as the call may wait, and briefly after an abort, because the process may exit
   * as soon as the call has ended. The request then continues in the background.
   */
  async cleanUp(cleanup: Promise<unknown>): Promise<void> {
    await this.bound('', cleanup).catch(() => undefined);
    if (this.#signal?.aborted === true) await settledWithin(cleanup, GRACE_MS, this.#context.timers);
  }

  /**
   * Waits for requests to the store. Rejects if the signal is aborted or the call is overdue first. The work then
   * continues in the background, where its failure is ignored and its result is passed to `undo`. `what` starts the
   * error message, as in `lock invoice-17`.
   */
  bound<T>(what: string, work: Promise<T>, undo?: (late: T) => unknown): Promise<T> {
    if (this.#isUnbounded) return work;
    let cancel: (() => void) | undefined;
    return abortable<T>(this.#signal, (resolve, reject) => {
      cancel = this.whenOverdue(what, reject);
      work.then(resolve, reject);
      return () => undefined;
    }).then(
      (result) => {
        cancel?.();
        return result;
      },
      (error: unknown) => {
        cancel?.();
        work.then(undo).catch(() => undefined);
        throw error;
      },
    );
  }

  /**
   * Calls `giveUp` with the error for the caller when the call can no longer wait for the store. Returns a function
   * that cancels this.
   */
  whenOverdue(what: string, giveUp: (error: Error) => void): () => void {
    const { clocks, timers, store } = this.#context;
    const firstCheckMs = this.#until + (this.isSingleAttempt ? SINGLE_ATTEMPT_MS : 0) - clocks.monotonic();
    if (firstCheckMs > TIMER_MS_MAX) return () => undefined;
    const check = (): void => {
      const lateMs = clocks.monotonic() - this.#until;
      const silentMs = store.silence()?.ms;
      let leftMs = SINGLE_ATTEMPT_MS - (silentMs ?? lateMs);
      if (!this.isSingleAttempt) leftMs = GRACE_MS - Math.max(lateMs, silentMs ?? 0);
      if (leftMs > 0) timer = checkAfter(leftMs);
      else giveUp(this.#giveUp(what));
    };
    // If the event loop was blocked, the response may be waiting in a socket, so let it be read first.
    const checkAfter = (ms: number): Timer =>
      timers.after(ms, () => {
        timer = timers.soon(check);
      });
    let timer = firstCheckMs > 0 ? checkAfter(firstCheckMs) : timers.soon(check);
    return () => timer.cancel();
  }

  /**
   * Resolves with true if `begin` calls `resolve` in time, and with false on timeout. Rejects with the abort reason if
   * the caller's signal or `other` is aborted. `begin` returns a function that cancels what it started.
   */
  async waitFor(
    begin: (resolve: () => void, reject: (error: unknown) => void) => () => void,
    other: AbortSignal,
  ): Promise<boolean> {
    const leftMs = this.#until - this.#context.clocks.monotonic();
    if (leftMs <= 0) return false;
    return await abortable<boolean>(this.#signal, (resolve, reject) => {
      const late = (): void => finish(() => resolve(false));
      const timer = leftMs > TIMER_MS_MAX ? undefined : this.#context.timers.after(leftMs, late);
      const onOther = (): void => finish(() => reject(other.reason));
      const finish = (settle: () => void): void => {
        timer?.cancel();
        stopListening();
        end();
        settle();
      };
      const end = begin(
        () => finish(() => resolve(true)),
        (error) => finish(() => reject(error)),
      );
      const stopListening = onAbort(other, onOther);
      if (other.aborted) onOther();
      return () => finish(() => undefined);
    });
  }

  /**
   * Resolves with true once the keys have changed (or may have changed) since the given revision, and with false on
   * timeout.
   */
  event({ key, rangeEnd, after, without }: Awaited, other: AbortSignal): Promise<boolean> {
    const request = {
      key,
      rangeEnd,
      startRevision: after + 1,
      prevKv: false,
      without: without === undefined ? [] : [without],
    };
    return this.waitFor(
      (resolve, reject) =>
        this.#context.store.watch(request, (outcome) =>
          outcome.kind === 'ended' ? reject(new StoreRefusedError(outcome.reason)) : resolve(),
        ),
      other,
    );
  }

  get #isUnbounded(): boolean {
    return this.#signal === undefined && this.#until === Number.POSITIVE_INFINITY;
  }

  /** Ends the call's attempts, and returns the error for a call that the store has not served in time. */
  #giveUp(what: string): Error {
    this.#hasGivenUp = true;
    const { ms = 0, reason } = this.#context.store.silence() ?? {};
    const cause = reason === undefined ? '' : `: ${reason}`;
    // A loop that retries after each timeout survives a short outage, and still notices a permanent one. After a single
    // attempt, a timeout would be taken to mean that another process holds the lock.
    return ms >= UNREACHABLE_AFTER_MS || this.isSingleAttempt
      ? new UnreachableError(`${what}: no response${cause}`)
      : new TimedOutError(`${what}: the store did not respond in time${cause}`);
  }
}

export interface Awaited extends KeyRange {
  readonly after: Revision;
  /** The kind of event to ignore. */
  readonly without?: KvEvent['kind'];
}
