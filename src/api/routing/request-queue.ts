/** Requests that cannot be sent yet: their shard moves, or its owner has just died. Each is tried again when the cluster has changed, or after its time. */

export interface RequestQueueLimits {
  readonly countMax: number;
  /** Of the bytes that waiting requests hold in memory; default: no limit. */
  readonly bytesMax?: number;
}

/** `isLate`: its time is over, and nothing has changed. */
type Retry = (isLate: boolean) => void;

export class RequestQueue {
  readonly #limits: RequestQueueLimits;
  readonly #subscribe: (onChange: () => void) => () => void;
  readonly #waiting: Set<Retry> = new Set();
  #bytes = 0;
  #unsubscribe: (() => void) | undefined;

  /** `subscribe`: to changes of the cluster, called only while requests wait. Callers that know of changes otherwise call `retryAll`. */
  constructor(limits: RequestQueueLimits, subscribe: (onChange: () => void) => () => void = () => () => undefined) {
    this.#limits = limits;
    this.#subscribe = subscribe;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Calls `retry` once: after a change, or after `ms`. Returns a function that takes the request out before that; undefined when the queue is full. */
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
    const retryOnce = (isLate: boolean): void => {
      remove();
      retry(isLate);
    };
    const timer = setTimeout(() => retryOnce(true), ms);
    this.#waiting.add(retryOnce);
    this.#bytes += bytes;
    this.#unsubscribe ??= this.#subscribe(() => this.retryAll());
    return remove;
  }

  /** In the order in which they came, and outside of the event that reports the change: its source may still be informing others. */
  retryAll(): void {
    const waiting = [...this.#waiting];
    setImmediate(() => {
      for (const retry of waiting) if (this.#waiting.has(retry)) retry(false);
    });
  }
}
