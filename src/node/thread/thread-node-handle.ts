/**
 * The handle for a node that runs in a worker thread. Requests are sent as messages, reads block until the node
 * responds, and `owns` reads shared memory.
 */
import { abortable } from '../../api/abortable.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import type { ReloadReport } from '../../model/node/reload-report.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeState } from '../../model/node/node-state.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { RoutingReport } from '../../model/workloads/routing-report.ts';
import type { WorkloadReport } from '../../model/workloads/workload-report.ts';
import type { KeyLayout } from '../../model/shards/shard-hash.ts';
import type { ShardLoad } from '../../model/shards/shard-load.ts';
import type { Ownership, ShardState } from '../../model/shards/shard-map.ts';
import { HANDLE_ARGUMENTS, type ReadingMethods } from '../../api/handle-arguments.ts';
import { StoppedError } from '../../api/handle-errors.ts';
import { type CallOptions, type Discovered, NodeHandle, type Placement } from '../../api/node-handle.ts';
import { checkedInput, type RequestResult, type RequestInput, type RequestName } from '../../api/node-requests.ts';
import { callListener, callListenerSoon } from '../../api/guarded-calls.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { Ownerships, RESUME_CHECK_MS } from '../ownership/ownerships.ts';
import { withCompactBytes } from './compact-bytes.ts';
import { OwnershipReader } from './shared-ownership.ts';
import type { ReadableClock } from '../../io/system-clock.ts';
import {
  type SyncRequest,
  type SyncResponse,
  type ThreadMemory,
  type ToThread,
  type ViewAndStats,
  WORD_PLACEMENT,
} from './thread-messages.ts';
import { ThreadStore } from './thread-store.ts';
import { ViewReceiver } from './thread-view.ts';

export interface ThreadLink {
  readonly memory: ThreadMemory;
  /** The node thread's clock. */
  readonly clock: ReadableClock;
  post(message: ToThread): void;
  /** Blocks until the thread responds. Returns undefined if it does not. */
  read(syncRequest: SyncRequest): SyncResponse | undefined;
}

interface PendingRequest {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

interface Subscription {
  readonly listener: (event: NodeEvent) => void;
  /** Events up to this sequence number occurred before the subscription. */
  readonly after: number;
}

export class ThreadNodeHandle extends NodeHandle {
  static {
    checkArguments<ReadingMethods>(ThreadNodeHandle, HANDLE_ARGUMENTS);
  }

  readonly store: ThreadStore = new ThreadStore((batch) => this.#post({ kind: 'store', ...batch }));
  readonly #link: ThreadLink;
  readonly #clock: ReadableClock;
  readonly #ownership: OwnershipReader;
  readonly #views: ViewReceiver = new ViewReceiver();
  readonly #subscriptions: Set<Subscription> = new Set();
  readonly #waiting: Map<number, PendingRequest> = new Map();
  readonly #words: Int32Array;
  /** The count of `WORD_PLACEMENT` that the latest view is known to reflect. */
  #placementAt: number | undefined;
  #stats: NodeStats;
  #lastId = 0;
  /**
   * The sequence number of the latest event that the application has received or that one of its views reflects. A
   * subscription starts after this event, so code that takes a view and subscribes in the same turn neither misses an
   * event nor sees one twice.
   */
  #seen = 0;
  #isOver = false;
  readonly #ownerships: Ownerships;
  /** Whether the application uses signals or `onLost`, in which case this thread times the lease itself. */
  #isWatched = false;
  #isStopping = false;
  #leaseTimer: Timer | undefined;
  #lastEvent: NodeEvent | undefined;

  constructor(link: ThreadLink, { view, stats }: ViewAndStats, ownerships: Ownerships = new Ownerships()) {
    super();
    this.#link = link;
    this.#words = new Int32Array(link.memory.words);
    this.#clock = link.clock;
    this.#ownership = new OwnershipReader(link.memory.ownership, this.#clock, () => ownerships.onLapse());
    this.#views.take(view);
    this.#stats = stats;
    this.#ownerships = ownerships;
    ownerships.attach({
      node: this,
      servedEpoch: (slot) => this.#ownership.owns(slot)?.epoch,
      assignedEpoch: (slot) => this.#ownership.assignedEpoch(slot),
      isStopping: () => this.#isStopping,
      map: () => {
        const map = this.view().shardMap;
        this.#ownership.knownShardCount = map?.shardCount ?? 0;
        return map;
      },
      onWatched: () => {
        if (this.#isWatched) return;
        this.#isWatched = true;
        this.#ownership.keepCallFlag();
        this.#checkLeaseIn(this.#ownership.leaseLeftMs());
      },
    });
  }

  view(): NodeView {
    const response = this.#read({ kind: 'view', basis: this.#views.edition });
    if (response?.kind !== 'view') return this.#views.view;
    this.#seen = Math.max(this.#seen, response.seq);
    return this.#views.take(response.view);
  }

  override get placement(): Placement {
    const changes = Atomics.load(this.#words, WORD_PLACEMENT);
    if (changes === this.#placementAt) return this.#views.view;
    const { edition } = this.#views;
    const view = this.view();
    // A thread that does not respond leaves the view as it was.
    if (this.#views.edition !== edition) this.#placementAt = changes;
    return view;
  }

  stats(): NodeStats {
    const response = this.#read({ kind: 'stats' });
    if (response?.kind === 'stats') this.#stats = response.stats;
    return this.#stats;
  }

  now(): number {
    return this.#clock.monotonic();
  }

  subscribe(listener: (event: NodeEvent) => void): () => void {
    if (this.#lastEvent !== undefined) return callListenerSoon(listener, this.#lastEvent);
    const subscription = { listener, after: this.#seen };
    this.#subscriptions.add(subscription);
    return () => this.#subscriptions.delete(subscription);
  }

  override get keyLayout(): KeyLayout | undefined {
    return this.#ownership.keyLayout;
  }

  owns(shard: ShardId): Ownership | undefined {
    const served = this.#isOver ? undefined : this.#ownership.owns(shard);
    if (served === undefined) return undefined;
    return this.#ownerships.of(shard, served.epoch);
  }

  /** Detects the lease's expiry without the node's thread, which cannot report it while it is stalled. */
  #checkLease(): void {
    if (this.#isOver) return;
    const leftMs = this.#ownership.leaseLeftMs();
    // If the node renews the lease before it has noticed the expiry itself, no event reports that.
    this.#checkLeaseIn(leftMs > 0 ? leftMs : RESUME_CHECK_MS);
    if (leftMs > 0) this.#ownerships.onLeaseValid();
    else this.#ownerships.onLeaseEnded();
  }

  #checkLeaseIn(ms: number): void {
    this.#leaseTimer?.cancel();
    this.#leaseTimer = SYSTEM_TIMERS.after(Math.max(1, Math.ceil(ms)), () => this.#checkLease());
    this.#leaseTimer.keepAlive(false);
  }

  released(version: number, states: readonly ShardState[] = []): void {
    this.#post({ kind: 'released', version, states });
  }

  routed(report: RoutingReport): void {
    this.#post({ kind: 'routed', report });
  }

  reportWorkload(report: WorkloadReport): void {
    this.#post({ kind: 'workload', report });
  }

  isReleaseHookRunning(shard: ShardId): boolean {
    return this.#ownerships.isReleaseHookRunning(shard);
  }

  reportLoad(loads: readonly ShardLoad[]): void {
    this.#post({ kind: 'load', loads });
  }

  async ask<Name extends RequestName>(
    name: Name,
    input: RequestInput<Name>,
    options?: CallOptions,
  ): Promise<RequestResult<Name>> {
    const checked = checkedInput(name, input, options);
    const response = abortable<unknown>(options?.signal, (resolve, reject) => {
      if (this.#isOver) throw stopped();
      this.#lastId += 1;
      const id = this.#lastId;
      // An input that cannot be cloned throws here, which rejects the promise.
      this.#link.post({ kind: 'request', id, name, input: withCompactBytes(checked) });
      this.#waiting.set(id, { resolve, reject });
      return () => {
        this.#waiting.delete(id);
        this.#post({ kind: 'abort', id });
      };
    });
    return (await response) as RequestResult<Name>;
  }

  /** See `NodeRunner.reload`. */
  async reload(config: NodeConfig, problems: readonly string[]): Promise<ReloadReport> {
    return await new Promise((resolve, reject) => {
      if (this.#isOver) throw stopped();
      this.#lastId += 1;
      this.#link.post({ kind: 'reload', id: this.#lastId, config, problems });
      this.#waiting.set(this.#lastId, { resolve: (report) => resolve(report as ReloadReport), reject });
    });
  }

  confirmShardMap(node: NodeId, version: number): { readonly success: boolean; readonly currentIndex: number } {
    const response = this.#read({ kind: 'confirmShardMap', node, version });
    if (response?.kind === 'confirmShardMap') return { success: response.success, currentIndex: response.currentIndex };
    return { success: false, currentIndex: this.#views.view.shardMap?.version ?? 0 };
  }

  discovered(found: Discovered): void {
    this.#post({ kind: 'discovered', found });
  }

  // The following methods are called for messages from the thread.

  deliver(seq: number, event: NodeEvent): void {
    this.#seen = Math.max(this.#seen, seq);
    if (event.kind === 'stateChanged') this.#isStopping = event.to === 'Stopping';
    if (event.kind === 'leaseGained' && this.#isWatched) this.#checkLease();
    if (event.kind === 'shardMapChanged') this.#ownership.knownShardCount = event.map.shardCount;
    const isLast = event.kind === 'stopped';
    if (isLast) this.#lastEvent = event;
    for (const { listener, after } of this.#subscriptions) if (seq > after || isLast) callListener(listener, event);
  }

  /** Settles a request. The outcome is ignored if the request was aborted. */
  settle(id: number, outcome: { readonly value: unknown } | { readonly error: Error }): void {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if ('error' in outcome) waiting?.reject(outcome.error);
    else waiting?.resolve(outcome.value);
  }

  /** Called when the thread has exited without a final view, before any listener is told. Returns the last state. */
  markCrashed(): NodeState {
    const { state } = this.#views.view;
    this.#views.markStopped();
    return state;
  }

  /** Handles the thread's exit. If the thread did not send a final view and statistics, the latest known ones are kept. */
  end(last: ViewAndStats | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#leaseTimer?.cancel();
    if (last !== undefined) {
      this.#views.take(last.view);
      this.#stats = last.stats;
    }
    for (const { reject } of this.#waiting.values()) reject(stopped());
    this.#waiting.clear();
    this.store.end();
    this.#subscriptions.clear();
    this.#lastEvent ??= { kind: 'stopped', reason: 'the node has stopped', exitCode: 0 };
  }

  #post(message: ToThread): void {
    if (!this.#isOver) this.#link.post(message);
  }

  #read(syncRequest: SyncRequest): SyncResponse | undefined {
    return this.#isOver ? undefined : this.#link.read(syncRequest);
  }
}

function stopped(): StoppedError {
  return new StoppedError('the node has stopped');
}
