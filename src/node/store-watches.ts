/**
 * Manages key-value watches for callers in the node's thread. It passes their requests to the core in one batch per
 * turn, and delivers each watch's outcomes.
 */
import type { ClusterInput, WatchChange } from '../core/cluster/messages.ts';
import type { WatchId, WatchOutput } from '../core/kv/messages.ts';
import type { StoreWatch } from '../api/store-access.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { WatchOutcome, WatchRequest } from '../model/kv/store-request.ts';
import type { ReportFailure } from '../model/node/contained-failures.ts';

/** A write that more watches than this are waiting for reaches them over several iterations of the event loop. */
const SLICE_DELIVERIES = 1_500;
const SLICES_MAX = 64;

/** The part of the node loop that the watches depend on. */
export interface WatchHost {
  readonly isStopped: boolean;
  /** The reason why this node is not allowed to read keys, or undefined if it is allowed. */
  readonly keysRefusal?: string | undefined;
  readonly cluster: { readonly revision: Revision; progressOf(watch: WatchId): Revision | undefined };
  post(input: ClusterInput): void;
}

interface OpenWatch {
  readonly listener: (outcome: WatchOutcome) => void;
  /** The revision up to which the listener has received all events. */
  given: Revision;
  /** The number of its outcomes in the backlog. */
  waiting: number;
}

export class StoreWatches {
  readonly #host: WatchHost;
  readonly #reportFailure: ReportFailure | undefined;
  readonly #open: Map<WatchId, OpenWatch> = new Map();
  #lastId: WatchId = 0;
  /** The changes that the next turn processes as one batch, or undefined if there are none yet. */
  #changes: WatchChange[] | undefined;
  /** Whether a turn is in progress, during which the core may be ahead of what the listeners have received. */
  #isInTurn = false;
  /** The outputs that have not reached all of their watches, and the position of the next delivery in them. */
  readonly #backlog: WatchOutput[] = [];
  readonly #next = { output: 0, watch: 0 };
  #undelivered = 0;

  /** Without `reportFailure`, as in simulations, a listener's error propagates to the caller. */
  constructor(host: WatchHost, reportFailure?: ReportFailure) {
    this.#reportFailure = reportFailure;
    this.#host = host;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Starts a watch. `listener` receives the outcomes in order, and is never called synchronously. */
  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): StoreWatch {
    this.#lastId += 1;
    const id = this.#lastId;
    const { revision } = this.#host.cluster;
    // Resolve the start revision here, so that the caller knows immediately where the watch starts.
    const startRevision = request.startRevision === 0 ? revision + 1 : request.startRevision;
    const watch: OpenWatch = { listener, given: Math.min(revision, startRevision - 1), waiting: 0 };
    this.#open.set(id, watch);
    const reason = this.#host.isStopped ? STOPPED : this.#host.keysRefusal;
    if (reason !== undefined) setImmediate(() => this.deliver([{ watches: [id], outcome: { kind: 'ended', reason } }]));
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

  /** Called at the start of a turn, when the core has taken all pending changes. */
  onTurnStart(): void {
    this.#changes = undefined;
    this.#isInTurn = true;
  }

  /** Called when all of the turn's output has been passed to `deliver`. */
  onTurnEnd(): void {
    this.#isInTurn = false;
  }

  deliver(outputs: readonly WatchOutput[]): void {
    const wasIdle = this.#backlog.length === 0;
    for (const output of outputs) {
      this.#backlog.push(output);
      this.#undelivered += output.watches.length;
      for (const id of output.watches) {
        const watch = this.#open.get(id);
        if (watch !== undefined) watch.waiting += 1;
      }
    }
    if (wasIdle) this.#deliverSlice();
  }

  /** The slices grow with the backlog, so that the watches keep up with any rate of writes. */
  #deliverSlice(): void {
    this.#deliverUpTo(Math.max(SLICE_DELIVERIES, this.#undelivered / SLICES_MAX));
    if (this.#backlog.length > 0) setImmediate(() => this.#deliverSlice());
  }

  #deliverUpTo(count: number): void {
    const next = this.#next;
    for (let left = count; left > 0 && next.output < this.#backlog.length;) {
      const { watches, outcome } = this.#backlog[next.output] as WatchOutput;
      const id = watches[next.watch];
      if (id === undefined) {
        next.output += 1;
        next.watch = 0;
        continue;
      }
      next.watch += 1;
      left -= 1;
      this.#undelivered -= 1;
      this.#deliverTo(id, outcome);
    }
    this.#backlog.splice(0, next.output);
    next.output = 0;
  }

  #deliverTo(id: WatchId, outcome: WatchOutcome): void {
    const watch = this.#open.get(id);
    // The watch has been closed in the meantime.
    if (watch === undefined) return;
    watch.waiting -= 1;
    if (outcome.kind === 'events') watch.given = outcome.revision;
    else this.#open.delete(id);
    this.#notify(id, watch, outcome);
  }

  /** Calls a watch's listener. If the listener throws, it has missed events, so the watch is canceled. */
  #notify(id: WatchId, watch: OpenWatch, outcome: WatchOutcome): void {
    try {
      watch.listener(outcome);
    } catch (error) {
      if (this.#reportFailure === undefined) throw error;
      this.#reportFailure(error, 'delivering watch events');
      if (!this.#open.delete(id)) return;
      this.#change({ kind: 'close', watch: id });
      this.#notify(id, watch, { kind: 'ended', reason: 'internal error' });
    }
  }

  /** Cancels all watches, for example because the node has stopped. */
  end(reason: string): void {
    this.deliver([{ watches: [...this.#open.keys()], outcome: { kind: 'ended', reason } }]);
    this.#deliverUpTo(Number.POSITIVE_INFINITY);
  }

  #progressOf(id: WatchId, watch: OpenWatch): Revision {
    if (!this.#isInTurn && watch.waiting === 0 && this.#open.has(id))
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
