/**
 * The handle for a node that runs in this thread. It posts inputs to the node's loop and converts the outcomes into
 * promises.
 */
import { abortable } from '../api/abortable.ts';
import { catchUp } from '../api/catch-up.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { unreachable } from '../base/assert.ts';
import type { ClusterOutcome, ClusterRequest } from '../core/cluster/messages.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { LogIndex, NodeId, ShardId } from '../model/ids.ts';
import type { Backup, BackupInParts } from '../model/cluster/backup.ts';
import type { DirectStore } from '../api/direct-store.ts';
import { withoutContext } from '../io/no-context.ts';
import type { StoreResponse } from '../model/kv/store-request.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { NodeStats, PeerStats, StorageStats } from '../model/node/node-stats.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { RoutingReport } from '../model/workloads/routing-report.ts';
import type { WorkloadReport } from '../model/workloads/workload-report.ts';
import type { KeyLayout } from '../model/shards/shard-hash.ts';
import type { ShardLoad } from '../model/shards/shard-load.ts';
import type { Ownership, ShardState } from '../model/shards/shard-map.ts';
import { HANDLE_ARGUMENTS, type ReadingMethods } from '../api/handle-arguments.ts';
import {
  AlreadyMemberError,
  JoinFailedError,
  NotLeaderError,
  OutcomeUnknownError,
  RefusedError,
  StoppedError,
  StorageShortError,
  TagsTooLargeError,
  UnknownNodeError,
} from '../api/handle-errors.ts';
import {
  type BackupOptions,
  type CallOptions,
  type Discovered,
  NodeHandle,
  type Placement,
} from '../api/node-handle.ts';
import { checkedInput, type RequestResult, type RequestInput, type RequestName } from '../api/node-requests.ts';
import type { NodeLoop } from './node-loop.ts';
import { Ownerships } from './ownership/ownerships.ts';
import { RoutingTally } from './routing-tally.ts';
import { WorkloadTally } from './workload-tally.ts';
import type { SystemClock } from '../io/system-clock.ts';
import { contained, type ReportFailure } from '../model/node/contained-failures.ts';

/** A request name together with its input, which is the form that the core accepts. */
type RequestMessage = { [Name in RequestName]: { readonly kind: Name } & RequestInput<Name> }[RequestName];

/** The servers read the view for every call. Between turns it is reused for this long, or until the lease expires. */
const VIEW_VALID_MS = 5;

/** The storage and connection statistics, which the core does not track. */
export interface IoStats {
  peers(): Readonly<PeerStats>;
  storage(): Readonly<StorageStats> | undefined;
}

/** Wraps the addition and removal of nodes, which in a secured cluster also change whose certificates are valid. */
export interface MembershipChanges {
  add(node: NodeId, addMember: (node: NodeId) => Promise<unknown>): Promise<void>;
  remove(node: NodeId, by: string, removeMember: () => Promise<unknown>): Promise<void>;
}

export class LocalNodeHandle extends NodeHandle {
  static {
    checkArguments<ReadingMethods>(LocalNodeHandle, HANDLE_ARGUMENTS);
  }

  readonly #loop: NodeLoop;
  readonly #clock: SystemClock;
  readonly #io: IoStats;
  readonly #ownerships: Ownerships;
  /** Notifies the application's ownerships, also from the servers' handle, which calls the hooks. */
  #onAcquired: () => void = () => this.#ownerships.onAcquired();
  #routing: RoutingTally = new RoutingTally();
  #workloads: WorkloadTally = new WorkloadTally();
  #reportFailure: ReportFailure | undefined;
  #membership: MembershipChanges | undefined;
  #reusesViews = false;
  #lastView: { readonly view: NodeView; readonly turn: number; readonly validUntil: number } | undefined;

  constructor(loop: NodeLoop, clock: SystemClock, io: IoStats, ownerships: Ownerships = new Ownerships()) {
    super();
    this.#loop = loop;
    this.#clock = clock;
    this.#io = io;
    this.#ownerships = ownerships;
    ownerships.attach({
      node: this,
      servedEpoch: (slot) => this.#servedEpoch(slot),
      assignedEpoch: (slot) => this.#servedEpoch(slot) ?? this.#assignedEpoch(slot),
      isStopping: () => this.view().state === 'Stopping',
    });
  }

  /**
   * Returns a handle for the node's own servers. An error in one of their listeners is reported, whereas an error in an
   * application's listener becomes an uncaught exception.
   */
  forServers(reportFailure: ReportFailure): LocalNodeHandle {
    const handle = new LocalNodeHandle(this.#loop, this.#clock, this.#io);
    handle.#routing = this.#routing;
    handle.#workloads = this.#workloads;
    handle.#onAcquired = this.#onAcquired;
    handle.#reportFailure = reportFailure;
    handle.#membership = this.#membership;
    handle.#reusesViews = true;
    return handle;
  }

  /** It must be called before `forServers`. */
  wrapMembershipChanges(membership: MembershipChanges): void {
    this.#membership = membership;
  }

  /** Publishes `TRUST_TAGS`. It is static so that applications cannot reach it through their node's handle. */
  static async setTrustTags(handle: LocalNodeHandle, tags: ReadonlyMap<string, string | undefined>): Promise<void> {
    await handle.#request({ kind: 'setTrustTags', tags }, undefined);
  }

  view(): NodeView {
    const { cluster, stats } = this.#loop;
    const now = this.#clock.monotonic();
    if (!this.#reusesViews) return cluster.view(now);
    if (this.#lastView?.turn !== stats.turns || now >= this.#lastView.validUntil) {
      const { mayServeUntil } = cluster;
      const validUntil = Math.min(now + VIEW_VALID_MS, mayServeUntil > now ? mayServeUntil : Number.POSITIVE_INFINITY);
      this.#lastView = { view: cluster.view(now), turn: stats.turns, validUntil };
    }
    return this.#lastView.view;
  }

  override get placement(): Placement {
    const { cluster } = this.#loop;
    return { leader: cluster.shownLeader(this.#clock.monotonic()), shardMap: cluster.shownMap };
  }

  stats(): NodeStats {
    this.#routing.dropDeparted(this.now(), () => this.view().members);
    return {
      ...this.#loop.cluster.stats(),
      storage: this.#io.storage(),
      peers: this.#io.peers(),
      loop: { ...this.#loop.stats },
      routing: this.#routing.stats(),
      ...this.#workloads.stats(),
    };
  }

  now(): number {
    return this.#clock.monotonic();
  }

  subscribe(listener: (event: NodeEvent) => void): () => void {
    const report = this.#reportFailure;
    return this.#loop.subscribe(report === undefined ? listener : contained(report, 'handling an event', listener));
  }

  override get keyLayout(): KeyLayout | undefined {
    return this.#loop.cluster.shownMap;
  }

  owns(shard: ShardId): Ownership | undefined {
    const epoch = this.#servedEpoch(shard);
    return epoch === undefined ? undefined : this.#ownerships.of(shard, epoch);
  }

  #servedEpoch(shard: ShardId): LogIndex | undefined {
    if (this.#loop.isStopped) return undefined;
    const epoch = this.#loop.cluster.serving(shard);
    if (epoch === undefined || this.#hasLease) return epoch;
    this.#ownerships.onLapse();
    return undefined;
  }

  #assignedEpoch(shard: ShardId): LogIndex | undefined {
    const { cluster, isStopped } = this.#loop;
    if (isStopped || cluster.servingEdition === undefined || !this.#hasLease) return undefined;
    return cluster.activeMap?.epochs[shard] as LogIndex | undefined;
  }

  get #hasLease(): boolean {
    return this.#clock.monotonic() + this.#loop.watch.peek() < this.#loop.cluster.mayServeUntil;
  }

  released(version: number, states: readonly ShardState[] = []): void {
    this.#loop.post({ kind: 'released', version: version as LogIndex, states });
  }

  /** Reports that the application has finished with all shards of this release except `held`. */
  releasedExcept(version: LogIndex, held: readonly ShardId[]): void {
    this.#loop.post({ kind: 'releasedExcept', version, held });
  }

  /** Reports that the application's hook has rejected the release with this version. */
  releaseFailed(version: LogIndex): void {
    this.#loop.post({ kind: 'releaseFailed', version });
  }

  /** Reports the number of shards that the application has failed to load. */
  acquireFailing(count: number): void {
    this.#loop.post({ kind: 'applicationStatus', loading: 0, loadingNext: 0, failing: count });
  }

  /** Reports that the application is ready to serve these shards, which were announced in a `shardsStarted` event. */
  acquired(shards: readonly ShardId[], epoch: LogIndex): void {
    void this.#loop.take({ kind: 'acquired', shards, epoch }).then(this.#onAcquired);
  }

  /**
   * Returns the state that the previous owner handed over for a shard that this node has acquired. The state is
   * returned only once.
   */
  takeState(shard: ShardId, epoch: LogIndex): Uint8Array | undefined {
    return this.#loop.cluster.takeState(shard, epoch);
  }

  routed(report: RoutingReport): void {
    this.#routing.add(report);
  }

  reportWorkload(report: WorkloadReport): void {
    this.#workloads.add(report);
  }

  isReleaseHookRunning(shard: ShardId): boolean {
    return this.#ownerships.isReleaseHookRunning(shard);
  }

  /** The turn that a call causes serves all callers, so it must not inherit this one's async context. */
  readonly store: DirectStore = {
    submit: (request, onResponse, { leaderWaitMs, delivery } = {}) => {
      const reader = { isOver: false, delivery };
      const respond = (response: StoreResponse): void => onResponse(response, this.#loop.cluster.clusterId);
      withoutContext(() => this.#loop.callStore(request, respond, reader, leaderWaitMs));
      return () => {
        reader.isOver = true;
      };
    },
    watch: (request, listener) => {
      const { close } = withoutContext(() => this.#loop.watches.watch(request, listener));
      return { close: () => withoutContext(close) };
    },
  };

  reportLoad(loads: readonly ShardLoad[]): void {
    this.#loop.post({ kind: 'load', loads });
  }

  async ask<Name extends RequestName>(
    name: Name,
    input: RequestInput<Name>,
    options?: CallOptions,
  ): Promise<RequestResult<Name>> {
    const message = { ...checkedInput(name, input, options), kind: name } as RequestMessage;
    return (await this.#dispatch(message, options)) as RequestResult<Name>;
  }

  #dispatch(message: RequestMessage, options: CallOptions | undefined): Promise<unknown> {
    const membership = this.#membership;
    if (membership !== undefined && (message.kind === 'addNode' || message.kind === 'removeNode'))
      return abortable(options?.signal, (resolve, reject) => {
        const change =
          message.kind === 'addNode'
            ? membership.add(message.node, (node) => this.#request({ kind: 'addNode', node }, undefined))
            : membership.remove(message.node, message.by ?? '', () => this.#request(message, undefined));
        change.then(resolve, reject);
        // The change has several steps, which must all happen even if the caller stops waiting.
        return () => undefined;
      });
    return this.#request(message, options);
  }

  /** Stops the core gracefully. `LocalNode` closes everything afterward. */
  async leave(): Promise<void> {
    await this.#request({ kind: 'leave' }, undefined);
  }

  override async backupInParts(options?: BackupOptions): Promise<Backup | BackupInParts> {
    if (options?.stale !== true) await catchUp(this, options);
    // This request cannot be aborted, because nobody would close the image.
    return (await this.#request({ kind: 'copy', inParts: true }, undefined)) as Backup | BackupInParts;
  }

  confirmShardMap(node: NodeId, version: number): { readonly success: boolean; readonly currentIndex: number } {
    const index = version as LogIndex;
    const status = this.#loop.cluster.shardMapStatus(index);
    if (status.success) this.#loop.post({ kind: 'confirmed', node, version: index });
    return status;
  }

  /** Returns the endpoints of the nodes that must see this process end. */
  exitWitnesses(): Endpoint[] {
    return this.#loop.cluster.exitWitnesses();
  }

  discovered(found: Discovered): void {
    this.#loop.post({ kind: 'discovered', ...found });
  }

  #request(request: ClusterRequest, options: CallOptions | undefined): Promise<unknown> {
    return abortable(options?.signal, (resolve, reject) => {
      const requestId = this.#loop.request(request, (outcome) => {
        if (outcome.kind === 'refused') reject(toRequestError(outcome, 'node' in request ? request.node : undefined));
        else resolve(this.#toResponse(request, outcome));
      });
      return () => this.#loop.abandon(requestId);
    });
  }

  #toResponse(request: ClusterRequest, outcome: Exclude<ClusterOutcome, { kind: 'refused' }>): unknown {
    switch (outcome.kind) {
      case 'done':
        return request.kind === 'join' ? outcome.count : undefined;
      case 'gossip':
        return outcome.outcome;
      case 'shardPlan':
        return outcome.report;
      case 'shardSettings':
        return outcome.settings;
      case 'copy':
        return {
          ...outcome.copy,
          image: outcome.parts ?? outcome.copy.image,
          takenBy: this.view().id,
          takenAt: this.#clock.wall(),
        };
      default:
        return unreachable(outcome);
    }
  }
}

function toRequestError(outcome: Extract<ClusterOutcome, { kind: 'refused' }>, node = '' as NodeId): Error {
  switch (outcome.code) {
    case 'NOT_LEADER':
      return new NotLeaderError(outcome.leader);
    case 'UNKNOWN_NODE':
      return new UnknownNodeError(node, outcome.reason);
    case 'ALREADY_MEMBER':
      return new AlreadyMemberError(node);
    case 'REFUSED':
      return new RefusedError(outcome.reason);
    case 'OUTCOME_UNKNOWN':
      return new OutcomeUnknownError(outcome.reason);
    case 'JOIN_FAILED':
      return new JoinFailedError(outcome.reason);
    case 'STORAGE_FULL':
      return new StorageShortError(outcome.reason);
    case 'TAGS_TOO_LARGE':
      return new TagsTooLargeError(outcome.reason);
    case 'STOPPED':
      return new StoppedError(outcome.reason);
    default:
      return unreachable(outcome.code);
  }
}
