/** The signal that tells the application's code to stop. */
import { AsyncResource } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { onAbort } from '../api/abortable.ts';

const USED: WeakSet<AbortSignal> = new WeakSet();
/** A prototype that records every access to a signal, including that of Node.js to its internal properties. */
const RECORDING: object = new Proxy(Object.create(AbortSignal.prototype) as object, {
  get(prototype, name, signal: AbortSignal): unknown {
    USED.add(signal);
    return Reflect.get(prototype, name, signal);
  },
  set(prototype, name, value, signal: AbortSignal): boolean {
    USED.add(signal);
    return Reflect.set(prototype, name, value, signal);
  },
});
const CAN_DETECT_USE: boolean = canDetectUse();

/** Other runtimes read a signal's state natively, and a future version of Node.js might. */
function canDetectUse(): boolean {
  if ('bun' in process.versions || 'deno' in process.versions || typeof AbortSignal.any !== 'function') return false;
  const signal = Object.setPrototypeOf(new AbortController().signal, RECORDING) as AbortSignal;
  AbortSignal.any([signal]);
  return USED.has(signal);
}

/**
 * Creates its signal on demand, because that is expensive. The listeners run in the async context of the code that
 * first requested the signal, because the timers that abort it are shared by all callers.
 */
export class StopSignal {
  /** The reason for the first `abort` call. */
  reason: Error | undefined;
  readonly #detectsUse: boolean;
  #created: { readonly controller: AbortController; readonly scope: AsyncResource } | undefined;

  constructor({ detectsUse = false }: { readonly detectsUse?: boolean } = {}) {
    this.#detectsUse = detectsUse && CAN_DETECT_USE;
  }

  get signal(): AbortSignal {
    if (this.#created === undefined) {
      const controller = new AbortController();
      if (this.reason !== undefined) controller.abort(this.reason);
      if (this.#detectsUse) Object.setPrototypeOf(controller.signal, RECORDING);
      this.#created = { controller, scope: new AsyncResource('FunknodeSignal') };
    }
    return this.#created.controller.signal;
  }

  /** Whether the application may have reacted to the signal. With `detectsUse`, merely obtaining it does not count. */
  get isUsed(): boolean {
    return this.#created !== undefined && (!this.#detectsUse || USED.has(this.#created.controller.signal));
  }

  get hasListeners(): boolean {
    return this.#created !== undefined && getEventListeners(this.#created.controller.signal, 'abort').length > 0;
  }

  abort(reason: Error): void {
    this.reason ??= reason;
    if (this.#created === undefined) return;
    const { controller, scope } = this.#created;
    const wasUsed = this.isUsed;
    scope.runInAsyncScope(() => controller.abort(reason));
    if (!wasUsed) USED.delete(controller.signal);
  }

  /**
   * Aborts this signal together with any of the others, until the returned function is called. On Node.js 20,
   * `AbortSignal.any` would leak memory for as long as one of them lives.
   */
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
