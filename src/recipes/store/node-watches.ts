/**
 * The watches on an embedded node. They follow the node's copy of the keys, so they survive an election. If the node
 * ends one, or has no leader for long, the watch waits until the store responds, and then ends with `reconnected`.
 */
import { sleep } from '../../api/abortable.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { backoffMs } from '../../base/backoff.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { Revision, StoreQuery } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { AT_ONCE, reading, type StoreWatchOutcome, type WatchOptions } from './store.ts';

const RETRY_MS = 100;
const RETRY_MS_MAX = 2_000;
const PROBE: StoreQuery = reading('\0', { countOnly: true });

export type StoreNode = Pick<NodeHandle, 'store' | 'subscribe'>;

interface Watch {
  readonly listener: (outcome: StoreWatchOutcome) => void;
  readonly onOutage: ((error: unknown) => void) | undefined;
  close: (() => void) | undefined;
  isInterrupted: boolean;
}

export class NodeWatches {
  readonly #read: (query: StoreQuery, limitMs?: number) => Promise<unknown>;
  readonly #closed: AbortSignal;
  readonly #timers: Timers;
  readonly #watches: Set<Watch> = new Set();
  #node: StoreNode | undefined;
  #unsubscribe: (() => void) | undefined;
  /** The latest revision that the store is known to have reached, or -1 before its first response. */
  #revision: Revision = -1;
  /** Whether it must be checked that the store still responds. */
  #isInDoubt = false;
  #isChecking = false;

  /** `read` must call `follow` and `onRevision` before it resolves. */
  constructor(read: (query: StoreQuery, limitMs?: number) => Promise<unknown>, closed: AbortSignal, timers: Timers) {
    this.#read = read;
    this.#closed = closed;
    this.#timers = timers;
  }

  follow(node: StoreNode): void {
    this.#node = node;
    this.#unsubscribe = node.subscribe(({ kind }) => {
      if (kind === 'leaderLost' || kind === 'clusterDissolved') this.#check();
    });
  }

  onRevision(revision: Revision): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /** The node has moved to another cluster, whose revisions are unrelated. */
  onReplaced(): void {
    this.#revision = -1;
    for (const watch of this.#watches) this.#interrupt(watch);
  }

  add(
    request: WatchRequest,
    listener: Watch['listener'],
    { onOutage, inTurn = AT_ONCE }: WatchOptions = {},
  ): () => void {
    const watch: Watch = { listener, onOutage, close: undefined, isInterrupted: false };
    this.#watches.add(watch);
    // A start that the store has not reached may come from before a restore, and the watch would miss changes.
    const isReached = (): boolean => this.#revision >= Math.max(0, request.startRevision - 1);
    const interrupt = (): void => this.#interrupt(watch);
    if (isReached()) this.#start(watch, request);
    else
      inTurn((limitMs) => this.#read(PROBE, limitMs)).then(
        () => (isReached() ? this.#start(watch, request) : interrupt()),
        interrupt,
      );
    if (this.#isInDoubt) this.#check();
    return () => {
      this.#watches.delete(watch);
      watch.close?.();
    };
  }

  close(): void {
    this.#unsubscribe?.();
    for (const watch of this.#watches) watch.close?.();
    this.#watches.clear();
  }

  #start(watch: Watch, request: WatchRequest): void {
    if (!this.#watches.has(watch) || watch.isInterrupted) return;
    watch.close = this.#node?.store.watch(request, (outcome) => {
      if (outcome.kind === 'ended') return this.#interrupt(watch);
      if (outcome.kind === 'events') this.onRevision(outcome.revision);
      else this.#watches.delete(watch);
      watch.listener(outcome);
    }).close;
  }

  #interrupt(watch: Watch): void {
    watch.isInterrupted = true;
    watch.close?.();
    this.#check();
  }

  #check(): void {
    this.#isInDoubt = true;
    if (this.#isChecking) return;
    this.#isChecking = true;
    void withoutContext(() => this.#untilReachable());
  }

  async #untilReachable(): Promise<void> {
    for (let retries = 0; this.#isInDoubt && this.#watches.size > 0; retries++) {
      try {
        // The back-off also paces a watch that the node keeps ending.
        await sleep(backoffMs(retries, RETRY_MS, RETRY_MS_MAX), this.#closed, this.#timers);
        this.#isInDoubt = false;
        await this.#read(PROBE);
      } catch (error) {
        this.#isInDoubt = true;
        for (const watch of [...this.#watches]) {
          this.#interrupt(watch);
          watch.onOutage?.(error);
        }
      }
    }
    this.#isChecking = false;
    for (const watch of [...this.#watches])
      if (watch.isInterrupted && this.#watches.delete(watch)) watch.listener({ kind: 'reconnected' });
  }
}
