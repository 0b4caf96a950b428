/** Watches of the key-value store for callers in the node's thread: passes their wishes to the core, those of a turn together, and to each its outcomes. */
import type { ClusterInput, WatchChange } from '../core/cluster/messages.ts';
import type { WatchId, WatchOutput } from '../core/kv/messages.ts';
import type { StoreWatch } from '../api/store-access.ts';
import type { Revision } from '../model/kv.ts';
import type { WatchOutcome, WatchRequest } from '../model/store-request.ts';
import type { ReportFailure } from '../model/contained-failures.ts';

/** What the watches need of the loop. */
export interface WatchHost {
  readonly isStopped: boolean;
  /** Why this node may not read keys; undefined if it may. */
  readonly keysRefusal?: string | undefined;
  readonly cluster: { readonly revision: Revision; progressOf(watch: WatchId): Revision | undefined };
  post(input: ClusterInput): void;
}

interface OpenWatch {
  readonly listener: (outcome: WatchOutcome) => void;
  /** The listener has all events up to this revision. */
  given: Revision;
}

export class StoreWatches {
  readonly #host: WatchHost;
  readonly #reportFailure: ReportFailure | undefined;
  readonly #open: Map<WatchId, OpenWatch> = new Map();
  #lastId: WatchId = 0;
  /** What the next turn takes together; undefined when there is nothing yet. */
  #changes: WatchChange[] | undefined;
  /** The core may be ahead of what the listeners were given. */
  #isInTurn = false;

  /** Without `reportFailure`, as in simulations, an error of a listener propagates. */
  constructor(host: WatchHost, reportFailure?: ReportFailure) {
    this.#reportFailure = reportFailure;
    this.#host = host;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Outcomes come in order, never within this call. */
  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): StoreWatch {
    this.#lastId += 1;
    const id = this.#lastId;
    const { revision } = this.#host.cluster;
    // Decided here, so that the caller knows at once where the watch begins.
    const startRevision = request.startRevision === 0 ? revision + 1 : request.startRevision;
    const watch: OpenWatch = { listener, given: Math.min(revision, startRevision - 1) };
    this.#open.set(id, watch);
    const reason = this.#host.isStopped ? STOPPED : this.#host.keysRefusal;
    if (reason !== undefined) setImmediate(() => this.give([{ watches: [id], outcome: { kind: 'ended', reason } }]));
    else this.#change({ kind: 'open', watch: id, request: { ...request, startRevision } });
    const progress = (): Revision => this.#progressOf(id, watch);
    return {
      get progress() {
        return progress();
      },
      pause: () => this.#change({ kind: 'pause', watch: id }),
      resume: () => this.#change({ kind: 'resume', watch: id }),
      close: () => {
        if (this.#open.delete(id)) this.#change({ kind: 'close', watch: id });
      },
    };
  }

  /** The core has taken all changes so far. */
  onTurnBegun(): void {
    this.#changes = undefined;
    this.#isInTurn = true;
  }

  /** All that the core gave in the turn has been passed on. */
  onTurnOver(): void {
    this.#isInTurn = false;
  }

  give(outputs: readonly WatchOutput[]): void {
    for (const { watches, outcome } of outputs) {
      for (const id of watches) {
        const watch = this.#open.get(id);
        // Closed since.
        if (watch === undefined) continue;
        if (outcome.kind === 'events') watch.given = outcome.revision;
        else this.#open.delete(id);
        this.#notify(id, watch, outcome);
      }
    }
  }

  /** A watch whose listener throws has missed events, so it ends. */
  #notify(id: WatchId, watch: OpenWatch, outcome: WatchOutcome): void {
    try {
      watch.listener(outcome);
    } catch (error) {
      if (this.#reportFailure === undefined) throw error;
      this.#reportFailure(error, 'delivering the events of a watch');
      if (!this.#open.delete(id)) return;
      this.#change({ kind: 'close', watch: id });
      this.#notify(id, watch, { kind: 'ended', reason: 'internal error' });
    }
  }

  /** The node has stopped. */
  end(reason: string): void {
    this.give([{ watches: [...this.#open.keys()], outcome: { kind: 'ended', reason } }]);
  }

  #progressOf(id: WatchId, watch: OpenWatch): Revision {
    if (!this.#isInTurn && this.#open.has(id))
      watch.given = Math.max(watch.given, this.#host.cluster.progressOf(id) ?? watch.given);
    return watch.given;
  }

  #change(change: WatchChange): void {
    if (this.#host.isStopped) return;
    if (this.#changes === undefined) {
      this.#changes = [];
      this.#host.post({ kind: 'kvWatches', changes: this.#changes });
    }
    this.#changes.push(change);
  }
}

const STOPPED = 'the node has stopped';
