/** Counts the requests that this node is serving for each shard, so that a handover can wait for them to finish. */
import type { ShardId } from '../../model/ids.ts';

interface IdleWaiter {
  readonly shards: ReadonlySet<ShardId>;
  readonly notify: () => void;
}

export class ServedRequests {
  readonly #counts: Map<ShardId, number> = new Map();
  readonly #waiters: Set<IdleWaiter> = new Set();

  /** Registers a request, and returns a function to call when it is done. Calling that function again has no effect. */
  begin(shard: ShardId): () => void {
    this.#counts.set(shard, (this.#counts.get(shard) ?? 0) + 1);
    let isOver = false;
    return () => {
      if (isOver) return;
      isOver = true;
      this.#end(shard);
    };
  }

  isAwaited(shard: ShardId): boolean {
    return [...this.#waiters].some(({ shards }) => shards.has(shard));
  }

  countOf(shard: ShardId): number {
    return this.#counts.get(shard) ?? 0;
  }

  /**
   * Resolves once there are no requests in progress for these shards. Rejects with the signal's reason if it is
   * aborted.
   */
  whenIdle(shards: Iterable<ShardId>, signal?: AbortSignal): Promise<void> {
    const wanted = new Set(shards);
    if (this.#isIdle(wanted)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const settled = (): void => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener('abort', onAbort);
      };
      const onAbort = (): void => {
        settled();
        reject(signal?.reason as Error);
      };
      const waiter: IdleWaiter = {
        shards: wanted,
        notify: () => {
          settled();
          resolve();
        },
      };
      this.#waiters.add(waiter);
      signal?.addEventListener('abort', onAbort, { once: true });
      if (signal?.aborted === true) onAbort();
    });
  }

  #end(shard: ShardId): void {
    const left = this.countOf(shard) - 1;
    if (left > 0) this.#counts.set(shard, left);
    else this.#counts.delete(shard);
    if (left > 0) return;
    for (const waiter of [...this.#waiters])
      if (waiter.shards.has(shard) && this.#isIdle(waiter.shards)) waiter.notify();
  }

  /**
   * Returns whether all of the shards are idle. It iterates over the busy shards, because there are usually fewer of
   * those than there are shards in a handover.
   */
  #isIdle(shards: ReadonlySet<ShardId>): boolean {
    for (const shard of this.#counts.keys()) if (shards.has(shard)) return false;
    return true;
  }
}
