/** The time that is left for one call of the key-value client, and for each of its attempts. */
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { abortable, withTimeLimit } from '../abortable.ts';

const TIMEOUT_MS = 10_000;
/** The timeout for a single attempt. It is longer than the time that a node waits for a leader. */
const ATTEMPT_TIMEOUT_MS = 5_000;
const TIMER_STEP_MS = 50;

export class Deadline {
  readonly signal: AbortSignal | undefined;
  readonly #timeoutMs: number;
  readonly #timers: Timers;
  readonly #progress: (() => number) | undefined;
  #progressSeen: number | undefined;
  #at: number;

  /** `progress` returns the number of writes that the client has completed. Without it, the deadline is fixed. */
  constructor(
    { timeoutMs = TIMEOUT_MS, signal }: { readonly timeoutMs?: number; readonly signal?: AbortSignal },
    timers: Timers,
    progress?: () => number,
  ) {
    this.#timeoutMs = timeoutMs;
    this.#timers = timers;
    this.#progress = progress;
    this.#progressSeen = progress?.();
    this.#at = timers.now() + timeoutMs;
    this.signal = signal;
  }

  /** Restarts the timeout if writes have completed in the meantime, so that a burst is slow instead of failing. */
  renew(): void {
    const progress = this.#progress?.();
    if (progress !== this.#progressSeen) this.#at = this.#timers.now() + this.#timeoutMs;
    this.#progressSeen = progress;
  }

  /** Waits until the line of writes has moved or the deadline has passed, and then calls {@link renew}. */
  async waitInLine(moved: Promise<void>): Promise<void> {
    await abortable<void>(this.signal, (resolve) => {
      const timer = this.#timers.after(Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(this.leftMs))), resolve);
      void moved.then(() => {
        timer.cancel();
        resolve();
      });
      return () => timer.cancel();
    });
    this.renew();
  }

  get leftMs(): number {
    return this.#at - this.#timers.now();
  }

  /**
   * The timeout for a single attempt. It is rounded up to a multiple of `TIMER_STEP_MS`, because Node.js groups timers
   * that have the same duration.
   */
  get tryMs(): number {
    return Math.min(ATTEMPT_TIMEOUT_MS, Math.max(1, Math.ceil(this.leftMs / TIMER_STEP_MS)) * TIMER_STEP_MS);
  }

  /** Like `tryMs`, but for reading a range, which can take long enough that every short attempt would time out. */
  get rangeTryMs(): number {
    return Math.max(this.tryMs, Math.min(TIMER_MS_MAX, Math.floor(this.leftMs / 2 / TIMER_STEP_MS) * TIMER_STEP_MS));
  }

  /**
   * Waits for `work`. Rejects with `createTimeoutError()` if the deadline passes first, or with the signal's reason if
   * it is aborted. The work is not canceled.
   */
  within<T>(work: Promise<T>, createTimeoutError: () => Error): Promise<T> {
    return withTimeLimit(
      work,
      Math.min(TIMER_MS_MAX, Math.max(0, this.leftMs)),
      createTimeoutError,
      this.signal,
      this.#timers,
    );
  }
}
