/** The signal that tells the application's code to stop. */
import { AsyncResource } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { onAbort } from '../api/abortable.ts';

/**
 * Creates its signal on demand, because that is expensive. The listeners run in the async context of the code that
 * first requested the signal, because the timers that abort it are shared by all callers.
 */
export class StopSignal {
  /** The reason for the first `abort` call. */
  reason: Error | undefined;
  #created: { readonly controller: AbortController; readonly scope: AsyncResource } | undefined;

  get signal(): AbortSignal {
    if (this.#created === undefined) {
      const controller = new AbortController();
      if (this.reason !== undefined) controller.abort(this.reason);
      this.#created = { controller, scope: new AsyncResource('FunknodeSignal') };
    }
    return this.#created.controller.signal;
  }

  /** Whether the application may have reacted to the signal. Only code that has read it can have. */
  get isUsed(): boolean {
    return this.#created !== undefined;
  }

  get hasListeners(): boolean {
    return this.#created !== undefined && getEventListeners(this.#created.controller.signal, 'abort').length > 0;
  }

  abort(reason: Error): void {
    this.reason ??= reason;
    if (this.#created === undefined) return;
    const { controller, scope } = this.#created;
    scope.runInAsyncScope(() => controller.abort(reason));
  }

  /** Aborts this signal together with any of the others, until the returned function is called. */
  follow(signals: readonly AbortSignal[]): () => void {
    const stops = signals.map((signal) => {
      if (signal.aborted) this.abort(signal.reason as Error);
      return onAbort(signal, () => this.abort(signal.reason as Error));
    });
    return () => {
      for (const stop of stops) stop();
    };
  }
}
