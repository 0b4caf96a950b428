/** Limits how long a caller waits for its turn. */
import { type ArgumentChecks, type Check, milliseconds, optional, signal } from '../base/arguments.ts';
import { abortable } from '../api/abortable.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import { optionFields } from '../io/option-fields.ts';
import type { KeyRange, KvEvent, Revision } from '../model/kv.ts';
import type { Context } from './context.ts';
import { StoreRefusedError } from './errors.ts';

export interface WaitOptions {
  /** Aborts the wait. The call then rejects with the signal's abort reason, and does not acquire anything. */
  readonly signal?: AbortSignal;
  /**
   * How long to wait, in milliseconds. With 0, the call succeeds only if it does not have to wait. Default: no limit.
   */
  readonly timeoutMs?: number;
}

export const WAIT_CHECKS: ArgumentChecks = { signal: optional(signal), timeoutMs: optional(milliseconds) };
export const WAIT_OPTIONS: Check = optional(optionFields(WAIT_CHECKS));

export class Waiting {
  readonly #context: Context;
  readonly #signal: AbortSignal | undefined;
  readonly #until: number;

  constructor(context: Context, { signal: given, timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions = {}) {
    given?.throwIfAborted();
    this.#context = context;
    this.#signal = given;
    this.#until = context.clocks.monotonic() + timeoutMs;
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
        other.removeEventListener('abort', onOther);
        end();
        settle();
      };
      const end = begin(
        () => finish(() => resolve(true)),
        (error) => finish(() => reject(error)),
      );
      if (other.aborted) onOther();
      else other.addEventListener('abort', onOther);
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
}

export interface Awaited extends KeyRange {
  readonly after: Revision;
  /** The kind of event to ignore. */
  readonly without?: KvEvent['kind'];
}
