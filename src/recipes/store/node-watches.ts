/**
 * The watches on an embedded node. They follow the node's copy of the keys, so they survive an election. If the node
 * ends one, or has no leader for long, the watch waits until the store responds, and then ends with `reconnected`.
 */
import { sleep } from '../../api/abortable.ts';
import { backoffMs } from '../../base/backoff.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { StoreQuery } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { Timers } from '../../model/ports/timers.ts';
import type { StoreNode } from './node-store.ts';
import { reading, type StoreWatchOutcome } from './store.ts';

const RETRY_MS = 100;
const RETRY_MS_MAX = 2_000;

export interface NodeWatchesDependencies {
  readonly open: () => StoreNode | Promise<StoreNode>;
  readonly read: (query: StoreQuery) => Promise<unknown>;
  readonly timers: Timers;
}

interface Watch {
  readonly listener: (outcome: StoreWatchOutcome) => void;
  readonly onOutage: ((error: unknown) => void) | undefined;
  close: (() => void) | undefined;
  isInterrupted: boolean;
}

export class NodeWatches {
  readonly #deps: NodeWatchesDependencies;
  readonly #watches: Set<Watch> = new Set();
  readonly #closed: AbortController = new AbortController();
  #unsubscribe: (() => void) | undefined;
  #isChecking = false;

  constructor(deps: NodeWatchesDependencies) {
    this.#deps = deps;
  }

  add(request: WatchRequest, listener: Watch['listener'], onOutage: Watch['onOutage']): () => void {
    const watch: Watch = { listener, onOutage, close: undefined, isInterrupted: false };
    this.#watches.add(watch);
    const start = (node: StoreNode): void => {
      if (!this.#watches.has(watch) || watch.isInterrupted) return;
      this.#unsubscribe ??= node.subscribe(({ kind }) => kind === 'leaderLost' && this.#check());
      watch.close = node.store.watch(request, (outcome) => {
        if (outcome.kind === 'ended') return this.#interrupt(watch);
        if (outcome.kind !== 'events') this.#watches.delete(watch);
        listener(outcome);
      }).close;
    };
    const node = this.#deps.open();
    if (node instanceof Promise) node.then(start, () => this.#interrupt(watch));
    else start(node);
    return () => {
      this.#watches.delete(watch);
      watch.close?.();
    };
  }

  interruptAll(): void {
    for (const watch of this.#watches) this.#interrupt(watch);
  }

  close(): void {
    this.#closed.abort();
    this.#unsubscribe?.();
    for (const watch of this.#watches) watch.close?.();
    this.#watches.clear();
  }

  #interrupt(watch: Watch): void {
    watch.isInterrupted = true;
    watch.close?.();
    this.#check();
  }

  #check(): void {
    if (this.#isChecking) return;
    this.#isChecking = true;
    void withoutContext(() => this.#untilReachable());
  }

  async #untilReachable(): Promise<void> {
    const { read, timers } = this.#deps;
    for (let retries = 0; this.#watches.size > 0; retries++) {
      try {
        // The pause also paces a watch that the node keeps ending.
        await sleep(backoffMs(retries, RETRY_MS, RETRY_MS_MAX), this.#closed.signal, timers);
        await read(reading('\0', { countOnly: true }));
        break;
      } catch (error) {
        this.interruptAll();
        for (const watch of [...this.#watches]) watch.onOutage?.(error);
      }
    }
    this.#isChecking = false;
    for (const watch of [...this.#watches])
      if (watch.isInterrupted && this.#watches.delete(watch)) watch.listener({ kind: 'reconnected' });
  }
}
