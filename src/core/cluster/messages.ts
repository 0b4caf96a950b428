/**
 * The inputs, effects, requests and outcomes that form the interface between the node's state machine and the runtime.
 */
import type { LeaseExit } from '../../wire/sharding/lease.ts';
import type { ApplicationReport } from '../sharding/messages.ts';
import type { EntryPoint } from '../../model/node/contained-failures.ts';
import type { EtcdEffect, EtcdInput } from '../etcd-backend/messages.ts';
import type { WatchId, WatchOutput } from '../kv/messages.ts';
import type { StateCopy, OpenParts } from '../../model/cluster/backup.ts';
import type { DraftName, PartRequest } from '../../model/cluster/snapshot-parts.ts';
import type { AbandonedCluster } from '../../model/cluster/abandoned-cluster.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { AdvertisedNode } from '../../model/gossip/advertised-node.ts';
import type { JoinName } from '../../model/gossip/join-name.ts';
import type { GossipOutcome, GossipRequest } from '../../model/gossip/gossip-request.ts';
import type { NodeProof } from '../../model/security/identity.ts';
import type { ClusterId, LogIndex, MemberId, NodeId, RequestId, ShardId, DataId, StreamId } from '../../model/ids.ts';
import type { BacklogChange } from '../../model/cluster/link-backlog.ts';
import type { Reader } from '../../model/kv/item-list.ts';
import type { PersistBatch, SnapshotMeta } from '../../model/cluster/log.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { ShardState } from '../../model/shards/shard-map.ts';
import type { ShardLoad } from '../../model/shards/shard-load.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../../model/shards/shard-plan.ts';
import type { ShardSettings } from '../../model/shards/shard-settings.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { StoreResponse, StoreRequest, WatchRequest } from '../../model/kv/store-request.ts';
import type { NodeLocation } from '../../model/node/node-location.ts';
import type { Yielded } from '../../model/cluster/yielded-cluster.ts';
import type { TimingChange } from '../../model/cluster/timing.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';

/** Identifies one of the node's two UDP sockets. */
export type Channel = 'gossip' | 'liveness';

export type ClusterInput =
  /**
   * The first input, which is sent once the sockets are bound and the data directory is open. `tags` are published, and
   * `endpoints` appear in views.
   */
  | {
      readonly kind: 'start';
      readonly tags: ReadonlyMap<string, string>;
      readonly endpoints: ReadonlyMap<string, Endpoint>;
      /** The last Lamport times recorded by an earlier run of this node. */
      readonly times?: LamportTimes;
    }
  | { readonly kind: 'datagram'; readonly channel: Channel; readonly from: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'streamAccepted'; readonly stream: StreamId; readonly from: Endpoint }
  | { readonly kind: 'streamOpened'; readonly stream: StreamId }
  | { readonly kind: 'streamBytes'; readonly stream: StreamId; readonly bytes: Uint8Array }
  | { readonly kind: 'streamClosed'; readonly stream: StreamId; readonly error: string | undefined }
  /** The result of `tryPort`, which reports whether the host refused everything that was sent. */
  | { readonly kind: 'portTried'; readonly sequence: number; readonly isRefused: boolean }
  /** The result of a `saveKeyring` effect. `error` is set if the keyring file could not be written. */
  | { readonly kind: 'keyringSaved'; readonly save: number; readonly error: string | undefined }
  /** A frame from a peer. `sender` is the identity in the peer's certificate, or undefined without TLS. */
  | { readonly kind: 'peerFrame'; readonly bytes: Uint8Array; readonly sender?: NodeProof | undefined }
  | { readonly kind: 'peerUnreachable'; readonly peer: MemberId }
  /** A result of `watchExit`: the process is still running, or has ended. */
  | { readonly kind: 'exitWatched'; readonly exit: LeaseExit; readonly hasEnded: boolean }
  | { readonly kind: 'peerBacklog'; readonly peer: MemberId; readonly change: BacklogChange }
  | StorageInput
  /**
   * The wall clock has jumped ahead of the monotonic clock, because a virtual machine was suspended or the clock was
   * stepped. This input precedes the other inputs of the turn.
   */
  | { readonly kind: 'clockJumped'; readonly byMs: number }
  /** The event loop delay over the last ten seconds. */
  | { readonly kind: 'loopDelay'; readonly p99Ms: number }
  | {
      readonly kind: 'discovered';
      readonly gossip: readonly Endpoint[];
      /** Whether the mDNS search has finished. */
      readonly searched: boolean;
      /** All `--join` names, with the addresses that they currently resolve to. */
      readonly named?: readonly JoinName[];
      /** All nodes that mDNS currently advertises. They are reported only while this node has no cluster. */
      readonly advertised?: readonly AdvertisedNode[];
    }
  /** The application has stopped serving the shards listed in the `shardsReleasing` event with this version. */
  | {
      readonly kind: 'released';
      readonly version: LogIndex;
      /** The shard states, which are sent to the next owners on a best-effort basis. */
      readonly states: readonly ShardState[];
    }
  /** The application's hook has rejected the release with this version. */
  | { readonly kind: 'releaseFailed'; readonly version: LogIndex }
  /** The application has finished with all shards of this release except `held` (O-33). */
  | { readonly kind: 'releasedExcept'; readonly version: LogIndex; readonly held: readonly ShardId[] }
  /** An application has attached or wants to leave, or it has left or failed and has stopped serving (O-34, O-39). */
  | { readonly kind: 'attachment'; readonly state: 'attached' | 'leaving' | 'left' | 'failed' }
  /** The application is ready to serve these shards from a `shardsStarted` event. */
  | { readonly kind: 'acquired'; readonly shards: readonly ShardId[]; readonly epoch: LogIndex }
  | ApplicationReport
  /** The application has done this work since its previous report. */
  | { readonly kind: 'load'; readonly loads: readonly ShardLoad[] }
  /** An owner has acknowledged a shard map through clusterfunk's `ConfirmShardMap`. */
  | { readonly kind: 'confirmed'; readonly node: NodeId; readonly version: LogIndex }
  | { readonly kind: 'request'; readonly requestId: RequestId; readonly request: ClusterRequest }
  /** A response from the standalone etcd that stores the log, if there is one. */
  | { readonly kind: 'etcd'; readonly response: EtcdInput }
  /** The changes that callers have made to their watches in one turn. */
  | { readonly kind: 'kvWatches'; readonly changes: readonly WatchChange[] }
  /** The requests to the store in one turn. Each gets exactly one response in `storeResponses`. */
  | { readonly kind: 'storeRequests'; readonly requests: readonly StoreCall[] };

export type WatchChange =
  | { readonly kind: 'open'; readonly watch: WatchId; readonly request: WatchRequest }
  /** No events are collected for a watch while it is paused. */
  | { readonly kind: 'pause' | 'resume' | 'close'; readonly watch: WatchId };

export interface StoreCall {
  readonly requestId: RequestId;
  readonly request: StoreRequest;
  /**
   * How long the request may wait for a leader. The default and the maximum are the configured request timeout,
   * normally 4 s.
   */
  readonly leaderWaitMs?: number | undefined;
  readonly reader?: Reader | undefined;
}

export interface StoreOutcome {
  readonly requestId: RequestId;
  readonly response: StoreResponse;
}

/** The results of effects that write to disk, and reports about free disk space. */
export type StorageInput =
  | { readonly kind: 'persisted'; readonly batchSeq: number }
  | { readonly kind: 'persistFailed'; readonly reason: string }
  | { readonly kind: 'snapshotSaved'; readonly meta: SnapshotMeta; readonly firstIndex: LogIndex }
  /**
   * There is not enough disk space for the snapshot from `saveSnapshot`. The only consequence is that the log is not
   * compacted.
   */
  | { readonly kind: 'snapshotRefused'; readonly reason: string }
  | { readonly kind: 'snapshotInstalled'; readonly meta: SnapshotMeta }
  /** There is not enough disk space for the snapshot from `installSnapshot`. Nothing has changed. */
  | { readonly kind: 'installRefused'; readonly reason: string }
  /** A `snapshotPart` request has completed. `bytes` is empty unless it was a read. */
  | { readonly kind: 'snapshotPartDone'; readonly id: RequestId; readonly bytes: Uint8Array }
  | { readonly kind: 'identified'; readonly clusterId: ClusterId }
  /** The old data has been quarantined, and an empty data directory with this data ID has been opened. */
  | { readonly kind: 'logReset'; readonly dataId: DataId }
  /**
   * The amount of free disk space has changed. A write that does not fit is not acknowledged until there is space for
   * it.
   */
  | { readonly kind: 'diskSpace'; readonly diskSpace: DiskSpace };

export type ClusterRequest =
  | { readonly kind: 'join'; readonly addresses: readonly Endpoint[]; readonly replay?: boolean }
  /** Sets tags. A value of undefined removes the tag. `setTrustTags` is not available to callers of the node's API. */
  | { readonly kind: 'setTags' | 'setTrustTags'; readonly tags: ReadonlyMap<string, string | undefined> }
  /** Changes this node's gossip address and the endpoints that it publishes as tags. */
  | { readonly kind: 'readdress'; readonly gossip: Endpoint; readonly endpoints: ReadonlyMap<string, Endpoint> }
  /**
   * Sets whether gossip must be encrypted, while a running cluster is being secured. It has no effect on a node without
   * a key.
   */
  | { readonly kind: 'checkGossip'; readonly verifyIncoming: boolean; readonly verifyOutgoing: boolean }
  /**
   * Reports that the machine has lost this node's address. `text` is the message for the operator, or undefined once
   * the address is back.
   */
  | { readonly kind: 'addressLost'; readonly text: string | undefined }
  /** Replaces all of this node's gossip keys. The primary key comes first. */
  | { readonly kind: 'setKeys'; readonly keys: readonly Uint8Array[] }
  | { readonly kind: 'addNode'; readonly node: NodeId }
  | { readonly kind: 'removeNode'; readonly node: NodeId }
  /** Transfers leadership to the voter `to`, or by default to a voter that the leader chooses. */
  | { readonly kind: 'stepDown'; readonly to?: NodeId | undefined }
  /** Computes the shard map that the leader would propose under different conditions, without changing anything. */
  | { readonly kind: 'planShards'; readonly question: ShardWhatIf }
  /** Changes the shard distribution settings. This request must be sent to the leader. */
  | { readonly kind: 'configureShards'; readonly change: ShardSettingsChange }
  | { readonly kind: 'drain' | 'drainToStop' | 'undrain' }
  /** Acquires or extends the restart permit, which expires after `leaseMs`. This request must be sent to the leader. */
  | { readonly kind: 'takePermit'; readonly holder: string; readonly node: NodeId; readonly leaseMs: number }
  | { readonly kind: 'releasePermit'; readonly holder: string }
  /** Pauses or resumes voluntary shard moves and voter changes. These requests must be sent to the leader. */
  | { readonly kind: 'pause'; readonly holder: string; readonly reason: string; readonly forMs: number }
  | { readonly kind: 'resume'; readonly holder: string }
  /** Changes the cluster's timing. This request must be sent to the leader. */
  | { readonly kind: 'setTiming'; readonly change: TimingChange }
  /** Copies this node's replicated state, for a backup. */
  /** With `inParts`, a large image is returned as `parts` instead of `copy.image`. */
  | { readonly kind: 'copy'; readonly inParts?: boolean }
  | { readonly kind: 'gossip'; readonly request: GossipRequest }
  /** Performs the steps of `leave` until the node no longer serves shards. A `leave` request continues from there. */
  | { readonly kind: 'stopServing' }
  /** The process is exiting. The node announces the connections that are closed when it has ended (O-45). */
  | { readonly kind: 'exit'; readonly connections: readonly string[] }
  /**
   * Stops the node gracefully by moving its shards to other nodes, giving up its vote, and leaving the gossip network.
   * The reply is the last effect.
   */
  | { readonly kind: 'leave' };

export type ClusterEffect =
  | { readonly kind: 'sendDatagram'; readonly channel: Channel; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** Keeps the stream open even though nothing will be sent on it, so that inactivity is not treated as a failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /** Opens a TCP connection, with `bytes` only if that datagram is refused. The result arrives as `portTried`. */
  | {
      readonly kind: 'tryPort';
      readonly sequence: number;
      readonly to: Endpoint;
      readonly bytes: Uint8Array | undefined;
    }
  /**
   * Sends a frame over the long-lived link to a peer. Frames may be lost, but only urgent ones overtake others. With
   * `soon`, the frame may be delayed by a few milliseconds so that it can be sent together with the next one. With
   * `routine`, the link does not have to confirm delivery, because heartbeats or renewals show that it works.
   */
  | {
      readonly kind: 'sendPeer';
      readonly to: MemberId;
      readonly endpoint: Endpoint;
      readonly bytes: Uint8Array;
      readonly when?: 'soon' | 'routine' | undefined;
      readonly isUrgent?: boolean;
    }
  /** Watches the exiting process's connection to this node, if there is one. The results arrive as `exitWatched`. */
  | { readonly kind: 'watchExit'; readonly exit: LeaseExit }
  | { readonly kind: 'persist'; readonly batch: PersistBatch }
  | {
      readonly kind: 'saveSnapshot';
      readonly meta: SnapshotMeta;
      readonly bytes: Uint8Array;
      /** If set, `bytes` is empty, and the snapshot has been written to this draft. */
      readonly draft?: DraftName;
      readonly keepFrom: LogIndex;
    }
  | {
      readonly kind: 'installSnapshot';
      readonly meta: SnapshotMeta;
      readonly bytes: Uint8Array;
      readonly draft?: DraftName;
    }
  | { readonly kind: 'snapshotPart'; readonly id: RequestId; readonly request: PartRequest }
  /** Records that this data directory belongs to the cluster. The result arrives as `identified`. */
  | { readonly kind: 'identify'; readonly clusterId: ClusterId }
  /**
   * Quarantines the contents of the data directory and opens an empty one, in which the abandoned cluster is recorded.
   * The result arrives as `logReset`.
   */
  | { readonly kind: 'resetLog'; readonly abandoned: AbandonedCluster | undefined }
  /** Stores these gossip addresses on a best-effort basis, so that the node can find its peers after a restart. */
  | {
      readonly kind: 'rememberPeers';
      readonly gossip: readonly Endpoint[];
      readonly locations: readonly NodeLocation[];
    }
  /**
   * Records, on a best-effort basis, that this node follows the cluster, so that it does not create another one after a
   * restart.
   */
  | { readonly kind: 'rememberCluster'; readonly clusterId: ClusterId }
  /**
   * Records, on a best-effort basis, that this node's cluster has yielded to another one, so that the node does not
   * resume serving after a restart. Passing undefined clears the record.
   */
  | { readonly kind: 'rememberYielded'; readonly yielded: Yielded | undefined }
  /**
   * Writes these keys (in base64, primary key first) to the keyring file. Writes are performed in the order that their
   * effects were emitted. The result arrives as `keyringSaved`.
   */
  | { readonly kind: 'saveKeyring'; readonly save: number; readonly keys: readonly string[] }
  /** Sends a request to the standalone etcd that stores the log, if there is one. */
  | { readonly kind: 'etcd'; readonly request: EtcdEffect }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: ClusterOutcome }
  /** Delivers output to watches, in order. */
  | { readonly kind: 'kvWatched'; readonly outputs: readonly WatchOutput[] }
  | { readonly kind: 'storeResponses'; readonly responses: readonly StoreOutcome[] }
  | { readonly kind: 'notify'; readonly event: NodeEvent }
  /** An unexpected error caused one packet or request to fail. The runtime logs and counts it. */
  | { readonly kind: 'failure'; readonly entryPoint: EntryPoint; readonly operation: string; readonly error: unknown }
  | { readonly kind: 'stop'; readonly reason: string; readonly exitCode: number };

export type ClusterOutcome =
  /** The request succeeded. For `join`, `count` is the number of addresses that responded. */
  | { readonly kind: 'done'; readonly count: number }
  | { readonly kind: 'copy'; readonly copy: StateCopy; readonly parts?: OpenParts }
  | { readonly kind: 'shardPlan'; readonly report: ShardPlanReport }
  /** The settings after the change. */
  | { readonly kind: 'shardSettings'; readonly settings: ShardSettings }
  /** The outcome of a `gossip` request, including refusals. */
  | { readonly kind: 'gossip'; readonly outcome: GossipOutcome }
  | {
      readonly kind: 'refused';
      readonly code: ClusterRefusal;
      readonly reason: string;
      readonly leader: NodeId | undefined;
    };

export type ClusterRefusal =
  | 'NOT_LEADER'
  | 'UNKNOWN_NODE'
  | 'ALREADY_MEMBER'
  | 'REFUSED'
  | 'OUTCOME_UNKNOWN'
  | 'JOIN_FAILED'
  | 'TAGS_TOO_LARGE'
  | 'STORAGE_FULL'
  | 'STOPPED';
