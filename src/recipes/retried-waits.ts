/**
 * Lets a process exit although a loop keeps retrying a wait, such as for a lock, after the node has stopped. The retry
 * is rejected by a timer that does not keep the process alive. A first attempt does keep it alive, because a cleanup may
 * be waiting for its rejection.
 */
import { abortable, onAbort } from '../api/abortable.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { WaitOptions } from './waiting.ts';

/** Beyond this many names, every wait counts as a retry, because a loop may use a new name each time. */
const NAMES_MAX = 1_000;
/** A wait that has been rejected this often is in an endless loop. */
const ENDLESS_REJECTIONS = 3;
/**
 * Two loops that sleep between their attempts keep each other alive, unless both wait at the same time. Once the cleanup
 * is over, the retries of an endless loop therefore back off for longer than such a loop usually sleeps. A program that
 * keeps running sees this as a slower error, so it must stay short.
 */
const ENDLESS_BACKOFF_MS = 2_000;

export class RetriedWaits {
  readonly #rejections: Map<string, number> = new Map();

  /** Records that the stop has rejected a wait. `what` identifies it, as in `lock invoice-17`. */
  onRejected(what: string): void {
    const key = this.#keyOf(what);
    this.#rejections.set(key, (this.#rejections.get(key) ?? 0) + 1);
  }

  isRetry(what: string): boolean {
    return this.#rejections.has(this.#keyOf(what));
  }

  /** Returns the additional delay for a retry that is made after the cleanup. */
  backoffMs(what: string, { timeoutMs }: WaitOptions): number {
    const isEndless = (this.#rejections.get(this.#keyOf(what)) ?? 0) >= ENDLESS_REJECTIONS;
    return isEndless ? Math.min(ENDLESS_BACKOFF_MS, timeoutMs ?? ENDLESS_BACKOFF_MS) : 0;
  }

  #keyOf(what: string): string {
    return this.#rejections.size < NAMES_MAX || this.#rejections.has(what) ? what : '';
  }
}

/** Like `sleep`, but does not keep the process alive. It resolves early when `until` is aborted. */
export function sleepInBackground(
  ms: number,
  { signal, until }: { readonly signal: AbortSignal | undefined; readonly until: AbortSignal },
  timers: Timers,
): Promise<void> {
  return abortable(signal, (resolve) => {
    const cancel = (): void => {
      timer.cancel();
      forget();
    };
    const finish = (): void => {
      cancel();
      resolve();
    };
    const timer = timers.after(ms, finish);
    timer.keepAlive(false);
    const forget = onAbort(until, finish);
    return cancel;
  });
}
