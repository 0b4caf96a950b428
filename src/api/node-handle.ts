/**
 * The interface that servers, tools and the application use to access a running node. It passes only values and
 * promises, so the node can run in another thread.
 */
import {
  type ArgumentChecks,
  booleanValue,
  type Check,
  checkCall,
  milliseconds,
  optional,
  signal as abortSignal,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import type { Backup, BackupInParts } from '../model/cluster/backup.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { AdvertisedNode } from '../model/gossip/advertised-node.ts';
import type { JoinName } from '../model/gossip/join-name.ts';
import type { GossipOutcome, GossipRequest } from '../model/gossip/gossip-request.ts';
import type { NodeId, ShardId } from '../model/ids.ts';
import type { KvRequest } from '../model/kv/kv.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { RoutingReport } from '../model/workloads/routing-report.ts';
import type { WorkloadReport } from '../model/workloads/workload-report.ts';
import type { KeyLayout } from '../model/shards/shard-hash.ts';
import type { ShardLoad } from '../model/shards/shard-load.ts';
import type { Ownership, ShardState } from '../model/shards/shard-map.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../model/shards/shard-plan.ts';
import type { ShardSettings } from '../model/shards/shard-settings.ts';
import type { NodeStats } from '../model/node/node-stats.ts';
import { catchUp } from './catch-up.ts';
import type { DirectStore, SubmitOptions } from './direct-store.ts';
import { type KvDone, storeError } from './kv/kv-errors.ts';
import type { PermitRequest, RequestResult, RequestInput, RequestName } from './node-requests.ts';
import { abortable } from './abortable.ts';
import { kvRequest } from './kv/kv-arguments.ts';
import type { StoreResponse } from '../model/kv/store-request.ts';

/** `ask` and `sendKv` check the values of the options that are only listed here. */
const CALL_OPTIONS: Check = optional(optionFields({}, ['signal']));
const JOIN_OPTIONS: Check = optional(optionFields({}, ['signal', 'replay']));
const KV_OPTIONS: Check = optional(optionFields({ signal: optional(abortSignal) }, ['leaderWaitMs']));
const KV_INPUT: ArgumentChecks = { request: kvRequest, leaderWaitMs: optional(milliseconds) };
const BACKUP_OPTIONS: Check = optional(optionFields({ stale: optional(booleanValue) }, ['signal']));

export interface CallOptions {
  /** Aborts the call, which then rejects with the signal's reason. The request may still take effect. */
  readonly signal?: AbortSignal;
}

export interface BackupOptions extends CallOptions {
  /** Copies the data that the node has, even without a leader. It may lack acknowledged writes. Default: false. */
  readonly stale?: boolean | undefined;
}

export interface KvWaitOptions {
  /**
   * How long the request may wait for a leader, in milliseconds. The node's `clusterRequestTimeout` is both the default
   * and the maximum.
   */
  readonly leaderWaitMs?: number;
}

export interface JoinOptions extends CallOptions {
  /** Whether to also deliver user events that were sent before the join. Default: false, as in Serf. */
  readonly replay?: boolean;
}

/**
 * A running node's requests and views, as `node.handle`. Once the node has stopped, requests reject with
 * `StoppedError`.
 */
export abstract class NodeHandle {
  /**
   * The timers that a node in a test cluster uses instead of the system timers. Undefined for other nodes.
   * @internal
   */
  declare readonly timers?: Timers | undefined;

  /** Returns the latest view. This is cheap, and returns the same object until something changes. */
  abstract view(): NodeView;
  abstract stats(): NodeStats;
  /** Returns the monotonic time in milliseconds. All times in views use this clock. */
  abstract now(): number;
  /**
   * Subscribes to all future events, which are delivered in order. If the node has already stopped, the listener
   * receives only `stopped`. The listener must not throw. Returns a function that unsubscribes.
   */
  abstract subscribe(listener: (event: NodeEvent) => void): () => void;
  /**
   * Returns the ownership if this node is currently serving `shard`, and undefined otherwise. The lease is checked
   * against both the monotonic clock and the wall clock (O-1, O-2).
   */
  abstract owns(shard: ShardId): Ownership | undefined;
  /**
   * The hash and the number of shards in the view's map. A real node provides them cheaply enough for every request.
   * @internal
   */
  get keyLayout(): KeyLayout | undefined {
    return this.view().shardMap;
  }
  /**
   * The leader and the map in the view, which a real node also provides cheaply.
   * @internal
   */
  get placement(): Placement {
    return this.view();
  }
  /**
   * Reports that the application has stopped serving the shards listed in the `shardsReleasing` event with this
   * version. If the node has no release hook, it releases the shards immediately and this call is not needed. `states`
   * are sent to the next owners on a best-effort basis.
   * @internal
   */
  abstract released(version: number, states?: readonly ShardState[]): void;
  /**
   * Updates this node's metrics with the counts that an application's router has collected since its last report.
   * @internal
   */
  abstract routed(report: RoutingReport): void;
  /**
   * Updates this node's metrics with the totals of a task set or of entities.
   * @internal
   */
  abstract reportWorkload(report: WorkloadReport): void;
  /**
   * Returns whether `onRelease` is running for the shard, even if its ownership has ended earlier.
   * @internal
   */
  abstract isReleaseHookRunning(shard: ShardId): boolean;
  /**
   * The store, as `node.kv`, the recipes and tasks use it.
   * @internal
   */
  abstract readonly store: DirectStore;
  /**
   * Adds to the load of shards (ownership.md PL-10). Shards that do not exist are ignored. Each call wakes up the node,
   * so collect single requests with a `LoadCounter`.
   * @throws {InvalidArgumentError} if an entry is invalid, in which case none is counted.
   * @internal
   */
  abstract reportLoad(loads: readonly ShardLoad[]): void;
  /**
   * Handles a shard map acknowledgment received through the clusterfunk RPC.
   * @internal
   */
  abstract confirmShardMap(node: NodeId, version: number): { readonly success: boolean; readonly currentIndex: number };
  /**
   * Reports the nodes that were discovered through mDNS or DNS. A node that is not yet in a cluster uses this list to
   * decide which node should create one.
   * @internal
   */
  abstract discovered(found: Discovered): void;

  /**
   * Sends a request to the node. The methods below are wrappers around it, except for `kv`, which uses `store`.
   * Rejects with the errors documented for those methods, with InvalidArgumentError or StoppedError, or with the abort
   * reason if the signal is aborted.
   * @internal
   */
  abstract ask<Name extends RequestName>(
    name: Name,
    input: RequestInput<Name>,
    options?: CallOptions,
  ): Promise<RequestResult<Name>>;

  /**
   * Joins the gossip network by performing a full state sync with each of these addresses. Resolves with the number of
   * addresses that responded, and rejects with JoinFailedError if none did.
   */
  join(addresses: readonly Endpoint[], options?: JoinOptions): Promise<number> {
    return askChecked(this, 'join', { addresses, replay: options?.replay ?? false }, options, JOIN_OPTIONS);
  }

  /**
   * Atomically sets tags on this node, and removes those whose value is undefined. Rejects with TagsTooLargeError, in
   * which case no tags are changed.
   */
  setTags(tags: ReadonlyMap<string, string | undefined>, options?: CallOptions): Promise<void> {
    return askChecked(this, 'setTags', { tags }, options);
  }

  /**
   * Performs a Serf operation, such as a user event, a query or a keyring change. If Serf refuses the request, the
   * promise resolves with that outcome instead of rejecting.
   */
  gossip(request: GossipRequest, options?: CallOptions): Promise<GossipOutcome> {
    return askChecked(this, 'gossip', { request }, options);
  }

  /**
   * Adds `node` as a learner and then promotes it to voter. It must be called on the leader. Rejects with
   * NotLeaderError, UnknownNodeError, AlreadyMemberError or RefusedError.
   */
  addNode(node: NodeId, options?: CallOptions): Promise<void> {
    return askChecked(this, 'addNode', { node }, options);
  }

  /**
   * Removes `node` from the Raft group and the shard map, even if it is not a known gossip member. It must be called on
   * the leader. Rejects with the same errors as `addNode`.
   */
  removeNode(node: NodeId, options?: CallOptions): Promise<void> {
    return askChecked(this, 'removeNode', { node }, options);
  }

  /**
   * Transfers leadership to another voter. It must be called on the leader, and resolves when the other voter has taken
   * over.
   */
  stepDown(options?: CallOptions): Promise<void> {
    return askChecked(this, 'stepDown', {}, options);
  }

  /**
   * Moves this node's shards to other nodes, and resolves when they have moved. No shards are assigned to the node
   * until `undrain` is called or the node restarts. Rejects with RefusedError if no other node can take the shards or
   * the drain is canceled. Aborting the call does not cancel the drain.
   */
  drain(options?: CallOptions): Promise<void> {
    return askChecked(this, 'drain', {}, options);
  }

  /**
   * Cancels a drain. Resolves when shards can be assigned to this node again, or immediately if it was not drained.
   * Rejects with RefusedError if the node is stopping.
   */
  undrain(options?: CallOptions): Promise<void> {
    return askChecked(this, 'undrain', {}, options);
  }

  /**
   * Acquires the cluster-wide restart permit, and resolves once the change is committed. It must be called on the
   * leader. If the current holder calls it again, the permit's lease is renewed.
   *
   * Rejects with NotLeaderError, or with a RefusedError that gives the reason: someone else holds the permit, a voter
   * is missing, or shards are moving. Retry the call after an OutcomeUnknownError.
   */
  takeRestartPermit(permit: PermitRequest, options?: CallOptions): Promise<void> {
    return askChecked(this, 'takePermit', permit, options);
  }

  /**
   * Releases the restart permit before it expires. It must be called on the leader, and succeeds even if the permit is
   * not held. Rejects with NotLeaderError, or with RefusedError if someone else holds the permit.
   */
  releaseRestartPermit(holder: string, options?: CallOptions): Promise<void> {
    return askChecked(this, 'releasePermit', { holder }, options);
  }

  /**
   * Sends a request to the key-value store. The node forwards it to the leader. Resolves with the result and its
   * revision.
   *
   * Rejects with the errors in `kv-errors.ts`, each of which indicates whether anything has changed. It can also reject
   * with OutcomeUnknownError if the outcome cannot be determined, with RefusedError if the node does not belong to a
   * cluster, or with StorageShortError.
   *
   * The request and response bytes are shared with the store rather than copied. Do not modify the request's bytes
   * before the promise settles, and never modify the response's bytes.
   */
  async kv(request: KvRequest, options?: CallOptions & KvWaitOptions): Promise<KvDone> {
    KV_OPTIONS(options, 'options');
    return await this.sendKv(request, options);
  }

  /**
   * Like `kv`, but it allows other options, because a server passes its whole call.
   * @internal
   */
  sendKv(request: KvRequest, { leaderWaitMs, delivery, signal }: CallOptions & SubmitOptions = {}): Promise<KvDone> {
    return abortable(signal, (resolve, reject) => {
      checkCall(KV_INPUT, request, leaderWaitMs);
      const onResponse = (response: StoreResponse): void => {
        if (response.kind !== 'done') reject(storeError(response));
        else if (signal?.aborted === true) response.lists?.release();
        else resolve(response as KvDone);
      };
      return this.store.submit(request, onResponse, { leaderWaitMs, delivery });
    });
  }

  /**
   * Resolves with the plan that the leader would compute under the given conditions, without changing anything. It must
   * be called on the leader. If no plan is possible, it rejects with a RefusedError that gives the reason.
   */
  planShards(request: ShardWhatIf, options?: CallOptions): Promise<ShardPlanReport> {
    return askChecked(this, 'planShards', { question: request }, options);
  }

  /**
   * Changes the shard placement settings, and resolves with the complete new settings. It must be called on the leader.
   * Rejects with RefusedError, in which case nothing has changed.
   */
  configureShards(change: ShardSettingsChange, options?: CallOptions): Promise<ShardSettings> {
    return askChecked(this, 'configureShards', { change }, options);
  }

  /**
   * Resolves with a copy of the replicated state, which contains every write that was acknowledged before the call.
   * Rejects with NoLeaderError if no leader confirms that, and with RefusedError if the node has no state yet.
   */
  async backup(options?: BackupOptions): Promise<Backup> {
    BACKUP_OPTIONS(options, 'options');
    if (options?.stale !== true) await catchUp(this, options);
    return await this.ask('copy', {}, options);
  }

  /**
   * Like `backup`, but in the node's own thread a large image is serialized only as it is read. The caller must close
   * such an image.
   */
  backupInParts(options?: BackupOptions): Promise<Backup | BackupInParts> {
    return this.backup(options);
  }
}

/** @internal */
export type Placement = Pick<NodeView, 'leader' | 'shardMap'>;

export interface Discovered {
  /** The gossip endpoints of other nodes that have the same cluster name. */
  readonly gossip: readonly Endpoint[];
  /** Whether the search has run long enough to conclude that there are no other nodes to discover. */
  readonly searched: boolean;
  /**
   * The names given to `--join`, each with the addresses that it resolved to. These addresses also appear in `gossip`.
   */
  readonly named?: readonly JoinName[];
  /** All nodes that mDNS advertises with this cluster's name. No cluster is created until they are members or gone. */
  readonly advertised?: readonly AdvertisedNode[];
}

/** Rejects unknown options. `ask` itself allows them, because a server passes its whole call as the options. */
function askChecked<Name extends RequestName>(
  handle: NodeHandle,
  name: Name,
  input: RequestInput<Name>,
  options: CallOptions | undefined,
  check: Check = CALL_OPTIONS,
): Promise<RequestResult<Name>> {
  try {
    check(options, 'options');
  } catch (error) {
    return Promise.reject(error);
  }
  return handle.ask(name, input, options);
}
