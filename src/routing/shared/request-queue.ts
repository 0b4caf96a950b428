/**
 * Queues requests that cannot be sent yet because their shard is moving or its owner has just failed. Each request is
 * retried when the cluster changes or its timer expires.
 */

export interface RequestQueueLimits {
  readonly countMax: number;
  /** The maximum number of bytes that waiting requests may hold in memory. By default, there is no limit. */
  readonly bytesMax?: number;
}

/** Retries a request. `isTimedOut` is true if the retry was triggered by the timer rather than by a cluster change. */
type Retry = (isTimedOut: boolean) => void;

export class RequestQueue {
  readonly #limits: RequestQueueLimits;
  readonly #subscribe: (onChange: () => void) => () => void;
  readonly #waiting: Set<Retry> = new Set();
  #bytes = 0;
  #unsubscribe: (() => void) | undefined;

  /**
   * `subscribe` subscribes to cluster changes, and is used only while requests are waiting. Callers that learn about
   * changes in another way call `retryAll` instead.
   */
  constructor(limits: RequestQueueLimits, subscribe: (onChange: () => void) => () => void = () => () => undefined) {
    this.#limits = limits;
    this.#subscribe = subscribe;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Calls `retry` once, either after a change or after `ms` milliseconds. Returns a function that cancels the retry, or
   * undefined if the queue is full.
   */
  add(ms: number, retry: Retry, bytes = 0): (() => void) | undefined {
    const { countMax, bytesMax = Number.POSITIVE_INFINITY } = this.#limits;
    if (this.#waiting.size >= countMax || this.#bytes + bytes > bytesMax) return undefined;
    const remove = (): void => {
      clearTimeout(timer);
      if (!this.#waiting.delete(retryOnce)) return;
      this.#bytes -= bytes;
      if (this.#waiting.size > 0) return;
      this.#unsubscribe?.();
      this.#unsubscribe = undefined;
    };
    const retryOnce = (isTimedOut: boolean): void => {
      remove();
      retry(isTimedOut);
    };
    const timer = setTimeout(() => retryOnce(true), ms);
    this.#waiting.add(retryOnce);
    this.#bytes += bytes;
    this.#unsubscribe ??= this.#subscribe(() => this.retryAll());
    return remove;
  }

  /**
   * Retries all requests in arrival order. This is deferred because the source of the change may still be notifying
   * other listeners.
   */
  retryAll(): void {
    const waiting = [...this.#waiting];
    setImmediate(() => {
      for (const retry of waiting) if (this.#waiting.has(retry)) retry(false);
    });
  }
}
