/** What servers, tools and the application may ask of a running node. Only values and promises pass, so the node may run in another thread. */
import type { Backup } from '../model/backup.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { JoinName } from '../model/join-name.ts';
import type { GossipOutcome, GossipRequest } from '../model/gossip-request.ts';
import type { NodeId, ShardId } from '../model/ids.ts';
import type { KvRequest } from '../model/kv.ts';
import type { NodeEvent } from '../model/node-event.ts';
import type { NodeView } from '../model/node-view.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { RoutingReport } from '../model/routing-report.ts';
import type { Ownership, ShardState } from '../model/shard-map.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../model/shard-plan.ts';
import type { ShardSettings } from '../model/shard-settings.ts';
import type { NodeStats } from '../model/node-stats.ts';
import type { KvDone } from './kv/kv-errors.ts';
import type { PermitRequest, RequestAnswer, RequestInput, RequestName } from './node-requests.ts';

export interface CallOptions {
  /** Aborts the call, which then rejects with the reason of the signal. The request may still take effect. */
  readonly signal?: AbortSignal;
}

export interface KvWaitOptions {
  /**
   * How long the request may wait for a leader, in milliseconds. The default and maximum is the `clusterRequestTimeout`
   * of the node.
   */
  readonly leaderWaitMs?: number;
}

export interface JoinOptions extends CallOptions {
  /** Also delivers user events that were sent before the join. Default: false, as in Serf. */
  readonly replay?: boolean;
}

export abstract class NodeHandle {
  /** Set for a node of a test cluster, which does not use the timers of the process. */
  declare readonly timers?: Timers | undefined;

  /** The newest view. Cheap; the same object until something changes. */
  abstract view(): NodeView;
  abstract stats(): NodeStats;
  /** Monotonic milliseconds, the clock of all instants in views. */
  abstract now(): number;
  /** Events in order, from now on; of a node that has stopped, `stopped` alone. Returns the function that ends the subscription. A listener must not throw. */
  abstract subscribe(listener: (event: NodeEvent) => void): () => void;
  /** Whether this node serves `shard` at this instant, by both clocks (O-1, O-2); undefined when not. */
  abstract owns(shard: ShardId): Ownership | undefined;
  /**
   * The application has stopped serving the shards that `shardsReleasing` of this version named. A node without a release hook releases at once,
   * without this call. `states` go to the next owners, best effort.
   */
  abstract released(version: number, states?: readonly ShardState[]): void;
  /** Adds what a router of the application has counted since its last report to the metrics of this node. */
  abstract routed(report: RoutingReport): void;
  /** An acknowledgement of a shard map that came by clusterfunk's RPC. */
  abstract confirmShardMap(node: NodeId, version: number): { readonly success: boolean; readonly currentIndex: number };
  /** Reports nodes that mDNS or DNS found. A node without a cluster decides by them who creates one. */
  abstract discovered(found: Discovered): void;

  /**
   * Every request to the node goes through this method; those below call it by name. Rejects with the errors that they list, with InvalidArgumentError,
   * with StoppedError, or with the reason of an aborted signal.
   */
  abstract ask<Name extends RequestName>(
    name: Name,
    input: RequestInput<Name>,
    options?: CallOptions,
  ): Promise<RequestAnswer<Name>>;

  /** Exchanges full state with these addresses; resolves with how many answered. Rejects with JoinFailedError when none did. */
  join(addresses: readonly Endpoint[], options?: JoinOptions): Promise<number> {
    return this.ask('join', { addresses, replay: options?.replay ?? false }, options);
  }

  /** Sets or removes (undefined) tags of this node, all at once. Rejects with TagsTooLargeError: nothing changed. */
  setTags(tags: ReadonlyMap<string, string | undefined>, options?: CallOptions): Promise<void> {
    return this.ask('setTags', { tags }, options);
  }

  /** Events, queries, keys and the rest of Serf. A refusal is an outcome, not a rejection. */
  gossip(request: GossipRequest, options?: CallOptions): Promise<GossipOutcome> {
    return this.ask('gossip', { request }, options);
  }

  /** Makes `node` a learner and then a voter. Leader only. Rejects with NotLeaderError, UnknownNodeError, AlreadyMemberError, RefusedError. */
  addNode(node: NodeId, options?: CallOptions): Promise<void> {
    return this.ask('addNode', { node }, options);
  }

  /** Takes `node` out of the Raft group and off the shard map, whether gossip knows it or not. Leader only. Rejects as `addNode` does. */
  removeNode(node: NodeId, options?: CallOptions): Promise<void> {
    return this.ask('removeNode', { node }, options);
  }

  /** Hands leadership to another voter. Leader only. Resolves when the other leads. */
  stepDown(options?: CallOptions): Promise<void> {
    return this.ask('stepDown', {}, options);
  }

  /**
   * Moves this node's shards away, then resolves; it is given none until `undrain` or a restart. Rejects with RefusedError when no other node can
   * take them, or the drain was taken back. Aborting the call does not take it back.
   */
  drain(options?: CallOptions): Promise<void> {
    return this.ask('drain', {}, options);
  }

  /** Takes a drain back. Resolves when this node may be given shards again, at once when it was not drained. Rejects with RefusedError when it is leaving. */
  undrain(options?: CallOptions): Promise<void> {
    return this.ask('undrain', {}, options);
  }

  /**
   * Takes the permit to restart a node, of which the cluster has one. Leader only. Resolves when it is committed; taken again by its holder, its lease begins anew.
   * Rejects with NotLeaderError, or with RefusedError, which says why: another holds it, a voter is missing, or shards are moving. After OutcomeUnknownError ask again.
   */
  takeRestartPermit(permit: PermitRequest, options?: CallOptions): Promise<void> {
    return this.ask('takePermit', permit, options);
  }

  /** Gives the permit back before its lease ends. Leader only. Resolves, too, when nobody has it. Rejects with NotLeaderError, or RefusedError: another holds it. */
  releaseRestartPermit(holder: string, options?: CallOptions): Promise<void> {
    return this.ask('releasePermit', { holder }, options);
  }

  /** @deprecated Use {@link releaseRestartPermit}. */
  giveRestartPermit(holder: string, options?: CallOptions): Promise<void> {
    return this.releaseRestartPermit(holder, options);
  }

  /**
   * A request to the key-value store; the node forwards it to the leader. Resolves with the result and its revision. Rejects with the errors of
   * `kv-errors.ts`, each of which says whether anything changed; with OutcomeUnknownError when that is not known; with RefusedError when the node is in no
   * cluster; with StorageShortError. Do not write to the bytes of the request before the promise settles, nor ever to those of the answer: the store holds them.
   */
  kv(request: KvRequest, options?: CallOptions & KvWaitOptions): Promise<KvDone> {
    return this.ask('kv', { request, leaderWaitMs: options?.leaderWaitMs }, options);
  }

  /** The plan that the leader would make under these conditions; nothing changes. Leader only. Rejects with RefusedError, which says why there is none. */
  planShards(question: ShardWhatIf, options?: CallOptions): Promise<ShardPlanReport> {
    return this.ask('planShards', { question }, options);
  }

  /** Changes settings of shard placement, and resolves with all of them. Leader only. Rejects with RefusedError: nothing changed. */
  configureShards(change: ShardSettingsChange, options?: CallOptions): Promise<ShardSettings> {
    return this.ask('configureShards', { change }, options);
  }

  /** The replicated state as this node has applied it. Rejects with RefusedError while it has none. */
  backup(options?: CallOptions): Promise<Backup> {
    return this.ask('copy', {}, options);
  }
}

export interface Discovered {
  /** Gossip endpoints of other nodes of this cluster's name. */
  readonly gossip: readonly Endpoint[];
  /** The search has run long enough that silence means absence. */
  readonly searched: boolean;
  /** What `--join` names, with the addresses that are in `gossip`. */
  readonly named?: readonly JoinName[];
}
