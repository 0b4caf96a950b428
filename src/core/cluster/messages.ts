/** Inputs, effects, requests and outcomes of a node: what the runtime tells it, and what it asks of the runtime. */
import type { EntryPoint } from '../../model/contained-failures.ts';
import type { EtcdEffect, EtcdInput } from '../etcd-backend/messages.ts';
import type { WatchId, WatchOutput } from '../kv/messages.ts';
import type { AgreedCopy } from '../../model/backup.ts';
import type { AbandonedCluster } from '../../model/abandoned-cluster.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { JoinName } from '../../model/join-name.ts';
import type { GossipOutcome, GossipRequest } from '../../model/gossip-request.ts';
import type { NodeProof } from '../../model/identity.ts';
import type { ClusterId, LogIndex, MemberId, NodeId, RequestId, ShardId, DataId, StreamId } from '../../model/ids.ts';
import type { KvAnswer, KvRequest } from '../../model/kv.ts';
import type { PersistBatch, SnapshotMeta } from '../../model/log.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { ShardState } from '../../model/shard-map.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../../model/shard-plan.ts';
import type { ShardSettings } from '../../model/shard-settings.ts';
import type { DiskSpace } from '../../model/disk-space.ts';
import type { StoreAnswer, StoreRequest, WatchRequest } from '../../model/store-request.ts';
import type { Yielded } from '../../model/yielded-cluster.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';

/** Which of the node's two UDP sockets. */
export type Channel = 'gossip' | 'liveness';

export type ClusterInput =
  /** The first input: sockets are bound, the data directory is open. `tags` are published, `endpoints` are shown in views. */
  | {
      readonly kind: 'start';
      readonly tags: ReadonlyMap<string, string>;
      readonly endpoints: ReadonlyMap<string, Endpoint>;
      /** The Lamport times that an earlier run knew last. */
      readonly times?: LamportTimes;
    }
  | { readonly kind: 'datagram'; readonly channel: Channel; readonly from: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'streamAccepted'; readonly stream: StreamId; readonly from: Endpoint }
  | { readonly kind: 'streamOpened'; readonly stream: StreamId }
  | { readonly kind: 'streamBytes'; readonly stream: StreamId; readonly bytes: Uint8Array }
  | { readonly kind: 'streamClosed'; readonly stream: StreamId; readonly error: string | undefined }
  /** The answer to `askPort`: whether the host has refused both. */
  | { readonly kind: 'portAsked'; readonly ask: number; readonly isRefused: boolean }
  /** The keyring file of that `saveKeyring` is written, or could not be. */
  | { readonly kind: 'keyringSaved'; readonly save: number; readonly error: string | undefined }
  /** `sender`: what its certificate proves; undefined without TLS. */
  | { readonly kind: 'peerFrame'; readonly bytes: Uint8Array; readonly sender?: NodeProof | undefined }
  | { readonly kind: 'peerUnreachable'; readonly peer: MemberId }
  | StorageInput
  /** The wall clock ran ahead of the monotonic one (a suspended guest, a stepped clock). Comes before the other inputs of the turn. */
  | { readonly kind: 'clockJumped'; readonly byMs: number }
  /** How late timers are, over the last ten seconds. */
  | { readonly kind: 'loopDelay'; readonly p99Ms: number }
  | {
      readonly kind: 'discovered';
      readonly gossip: readonly Endpoint[];
      /** The mDNS search has run its time. */
      readonly searched: boolean;
      /** All names of `--join`, as they are resolved now. */
      readonly named?: readonly JoinName[];
    }
  /** The application has stopped serving what `shardsReleasing` of this version named. */
  | {
      readonly kind: 'released';
      readonly version: LogIndex;
      /** Sent to the next owners, best effort. */
      readonly states: readonly ShardState[];
    }
  /** The application is ready to serve these of `shardsStarted`. */
  | { readonly kind: 'acquired'; readonly shards: readonly ShardId[]; readonly epoch: LogIndex }
  /** An owner has acknowledged a shard map through clusterfunk's `ConfirmShardMap`. */
  | { readonly kind: 'confirmed'; readonly node: NodeId; readonly version: LogIndex }
  | { readonly kind: 'request'; readonly requestId: RequestId; readonly request: ClusterRequest }
  /** From the standalone etcd that keeps the log, where there is one. */
  | { readonly kind: 'etcd'; readonly answer: EtcdInput }
  /** Requests to the key-value store, those of a turn together. Each gets one answer, in `kvAnswers`. */
  | { readonly kind: 'kvRequests'; readonly requests: readonly KvCall[] }
  /** What callers want of their watches, that of a turn together. */
  | { readonly kind: 'kvWatches'; readonly changes: readonly WatchChange[] }
  /** Requests of clients of etcd, those of a turn together. Each gets one answer, in `storeAnswers`. */
  | { readonly kind: 'storeRequests'; readonly requests: readonly StoreCall[] };

export type WatchChange =
  | { readonly kind: 'open'; readonly watch: WatchId; readonly request: WatchRequest }
  /** While it is paused, nothing is collected for it. */
  | { readonly kind: 'pause' | 'resume' | 'close'; readonly watch: WatchId };

export interface KvCall {
  readonly requestId: RequestId;
  readonly request: KvRequest;
  /** How long it may wait for a leader; 4 s by default and at most. */
  readonly leaderWaitMs?: number | undefined;
}

export interface StoreCall {
  readonly requestId: RequestId;
  readonly request: StoreRequest;
}

export interface StoreOutcome {
  readonly requestId: RequestId;
  readonly answer: StoreAnswer;
}

export interface KvOutcome {
  readonly requestId: RequestId;
  readonly answer: KvAnswer;
}

/** Results of effects that write to disk, and how much space is left. */
export type StorageInput =
  | { readonly kind: 'persisted'; readonly batchSeq: number }
  | { readonly kind: 'persistFailed'; readonly reason: string }
  | { readonly kind: 'snapshotSaved'; readonly meta: SnapshotMeta; readonly firstIndex: LogIndex }
  /** The disk has no space for the snapshot of `saveSnapshot`. The log only stays longer. */
  | { readonly kind: 'snapshotRefused'; readonly reason: string }
  | { readonly kind: 'snapshotInstalled'; readonly meta: SnapshotMeta }
  /** The disk has no space for the snapshot of `installSnapshot`. Nothing has changed. */
  | { readonly kind: 'installRefused'; readonly reason: string }
  | { readonly kind: 'identified'; readonly clusterId: ClusterId }
  /** The data directory is set aside, and an empty one with this data id is open. */
  | { readonly kind: 'logReset'; readonly dataId: DataId }
  /** The space left has changed. A write that does not fit is answered once it does. */
  | { readonly kind: 'diskSpace'; readonly diskSpace: DiskSpace };

export type ClusterRequest =
  | { readonly kind: 'join'; readonly addresses: readonly Endpoint[]; readonly replay?: boolean }
  /** Undefined removes a tag. */
  | { readonly kind: 'setTags'; readonly tags: ReadonlyMap<string, string | undefined> }
  /** This node has new addresses: that of gossip, and the endpoints that it publishes as tags. */
  | { readonly kind: 'readdress'; readonly gossip: Endpoint; readonly endpoints: ReadonlyMap<string, Endpoint> }
  /** Whether gossip must be encrypted, while a running cluster is secured. Without effect on a node that has no key. */
  | { readonly kind: 'checkGossip'; readonly verifyIncoming: boolean; readonly verifyOutgoing: boolean }
  /** The machine has lost the address of this node; `text` tells the operator. Undefined: it has it again. */
  | { readonly kind: 'addressLost'; readonly text: string | undefined }
  /** The gossip keys of this node, the primary first, in place of all that it has. */
  | { readonly kind: 'setKeys'; readonly keys: readonly Uint8Array[] }
  | { readonly kind: 'addNode'; readonly node: NodeId }
  | { readonly kind: 'removeNode'; readonly node: NodeId }
  /** `to`: the voter that is to lead; without it the leader chooses one. */
  | { readonly kind: 'stepDown'; readonly to?: NodeId | undefined }
  /** The shard map that the leader would propose under other conditions. Nothing changes. */
  | { readonly kind: 'planShards'; readonly question: ShardWhatIf }
  /** Change the settings by which shards are distributed. On the leader. */
  | { readonly kind: 'configureShards'; readonly change: ShardSettingsChange }
  | { readonly kind: 'drain' | 'undrain' }
  /** Take the restart permit, or extend it. On the leader. It ends by itself after `leaseMs`. */
  | { readonly kind: 'takePermit'; readonly holder: string; readonly node: NodeId; readonly leaseMs: number }
  | { readonly kind: 'releasePermit'; readonly holder: string }
  /** Pause voluntary moves of shards and votes, or end that. On the leader. */
  | { readonly kind: 'pause'; readonly holder: string; readonly reason: string; readonly forMs: number }
  | { readonly kind: 'resume'; readonly holder: string }
  /** A copy of the agreed state as this node has it, for a backup. */
  | { readonly kind: 'copy' }
  | { readonly kind: 'gossip'; readonly request: GossipRequest }
  /** Stop gracefully: move shards away, give up the vote, leave gossip. The reply is the last effect. */
  | { readonly kind: 'leave' };

export type ClusterEffect =
  | { readonly kind: 'sendDatagram'; readonly channel: Channel; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** It stays open, and nothing is to be sent on it: silence is no failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /** Sends the datagram, and opens a TCP connection if that was refused; answered by `portAsked`. */
  | { readonly kind: 'askPort'; readonly ask: number; readonly to: Endpoint; readonly bytes: Uint8Array }
  /**
   * Over the long-lived link to that peer. A frame may be lost; those on one link are never reordered. `soon`: it may leave with the next one, a few
   * milliseconds later.
   */
  | {
      readonly kind: 'sendPeer';
      readonly to: MemberId;
      readonly endpoint: Endpoint;
      readonly bytes: Uint8Array;
      readonly when?: 'soon' | undefined;
    }
  | { readonly kind: 'persist'; readonly batch: PersistBatch }
  | {
      readonly kind: 'saveSnapshot';
      readonly meta: SnapshotMeta;
      readonly bytes: Uint8Array;
      readonly keepFrom: LogIndex;
    }
  | { readonly kind: 'installSnapshot'; readonly meta: SnapshotMeta; readonly bytes: Uint8Array }
  /** Record that this data directory belongs to that cluster; answered by `identified`. */
  | { readonly kind: 'identify'; readonly clusterId: ClusterId }
  /** Set the data directory aside and open an empty one, which records the abandoned cluster; answered by `logReset`. */
  | { readonly kind: 'resetLog'; readonly abandoned: AbandonedCluster | undefined }
  /** Keep these gossip addresses on disk, to find the other nodes after a restart. Best effort. */
  | { readonly kind: 'rememberPeers'; readonly gossip: readonly Endpoint[] }
  /** Keep on disk that this node follows that cluster: after a restart it creates no other one. Best effort. */
  | { readonly kind: 'rememberCluster'; readonly clusterId: ClusterId }
  /**
   * Keep on disk that the cluster of this node has yielded to another: after a restart it serves nothing either. Undefined: it has not. Best
   * effort.
   */
  | { readonly kind: 'rememberYielded'; readonly yielded: Yielded | undefined }
  /** Write these keys (base64, the primary first) to the keyring file, in the order of these effects; answered by `keyringSaved`. */
  | { readonly kind: 'saveKeyring'; readonly save: number; readonly keys: readonly string[] }
  /** To the standalone etcd that keeps the log, where there is one. */
  | { readonly kind: 'etcd'; readonly request: EtcdEffect }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: ClusterOutcome }
  | { readonly kind: 'kvAnswers'; readonly answers: readonly KvOutcome[] }
  /** To watches, in order. */
  | { readonly kind: 'kvWatched'; readonly outputs: readonly WatchOutput[] }
  | { readonly kind: 'storeAnswers'; readonly answers: readonly StoreOutcome[] }
  | { readonly kind: 'notify'; readonly event: NodeEvent }
  /** An unexpected error failed one packet or request; the runtime logs and counts it. */
  | { readonly kind: 'failure'; readonly entryPoint: EntryPoint; readonly operation: string; readonly error: unknown }
  | { readonly kind: 'stop'; readonly reason: string; readonly exitCode: number };

export type ClusterOutcome =
  /** `count`: for `join`, how many addresses answered. */
  | { readonly kind: 'done'; readonly count: number }
  | { readonly kind: 'copy'; readonly copy: AgreedCopy }
  | { readonly kind: 'shardPlan'; readonly report: ShardPlanReport }
  /** The settings after the change. */
  | { readonly kind: 'shardSettings'; readonly settings: ShardSettings }
  /** To a `gossip` request, refusals of it included. */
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
