/**
 * Statistics for every component of a node, read at scrape time. Counters only increase, and all durations are in
 * milliseconds.
 */
import type { EntityStats, TaskSetStats } from '../workloads/workload-report.ts';
import type { DestinationProblem } from '../workloads/destination-problems.ts';
import type { KvStats } from '../kv/kv.ts';
import type { LoadSummary } from '../shards/shard-load.ts';

export interface SwimStats {
  membersAlive: number;
  membersSuspect: number;
  membersDead: number;
  membersLeft: number;
  /** Lifeguard's local health multiplier. 0 is the best value. */
  healthScore: number;
  incarnation: number;
  probes: number;
  probesFailed: number;
  indirectProbes: number;
  suspicions: number;
  refutations: number;
  pushPulls: number;
  pushPullsFailed: number;
  packetsSent: number;
  packetsReceived: number;
  bytesSent: number;
  bytesReceived: number;
  streamsOpened: number;
  /** The number of dropped messages, by reason. */
  dropped: Record<string, number>;
  broadcastsQueued: number;
  /** The number of keys in the gossip keyring. 0 means that gossip is not encrypted. */
  encryptionKeys: number;
  /** A histogram of the round-trip times of direct probes. Its buckets are cumulative and in ascending order. */
  roundTrips: RoundTrips;
}

export interface RoundTrips {
  readonly sum: number;
  readonly count: number;
  readonly buckets: readonly { readonly le: number; readonly count: number }[];
}

export interface SerfStats {
  membersFailed: number;
  membersLeft: number;
  memberClock: number;
  eventClock: number;
  queryClock: number;
  intentsQueued: number;
  eventsQueued: number;
  queriesQueued: number;
  /** The number of broadcasts that were dropped because their queue was too long. */
  broadcastsPruned: number;
  /** The network coordinate statistics, or undefined if coordinates are disabled. */
  coordinate: CoordinateStats | undefined;
  tags: TagStats;
}

/** Statistics for tag sets that are too large for gossip. */
export interface TagStats {
  /** The number of members whose complete tag set is stored. */
  sets: number;
  setBytes: number;
  /** The number of tag sets that were fetched. */
  fetched: number;
  /** The number of failed requests for a tag set. */
  failed: number;
  /** The number of tag sets that did not match the gossiped digest. They are included in `failed`. */
  refused: number;
  /** The number of tag sets that were sent to peers. */
  answered: number;
}

/** Statistics for this node's network coordinate. */
export interface CoordinateStats {
  /** Vivaldi's relative error. It is 1.5 before any measurement, and close to 0 when the coordinate is accurate. */
  error: number;
  adjustmentMs: number;
  heightMs: number;
  /** The distance by which the last sample moved the coordinate. */
  movedMs: number;
  /** The number of members whose coordinate is known. */
  known: number;
  /** The number of acks with an impossible coordinate or round-trip time. */
  rejected: number;
  /** The number of times that the coordinate became invalid and was reset. */
  resets: number;
}

export interface RaftStats {
  term: number;
  isLeader: boolean;
  commitIndex: number;
  appliedIndex: number;
  lastIndex: number;
  durableIndex: number;
  snapshotIndex: number;
  voters: number;
  learners: number;
  electionsStarted: number;
  electionsWon: number;
  stepDowns: number;
  messagesSent: number;
  messagesReceived: number;
  messagesDropped: number;
  proposals: number;
  proposalsRefused: number;
  logBytes: number;
  /** On the leader, the number of entries that each voter or learner is missing, keyed by node ID. */
  lag: Record<string, number>;
  /** On the leader, whether its history is accumulating in a standalone etcd because nobody compacts it. */
  isEtcdUncompacted?: boolean;
}

/** Statistics for the key-value store, and for the key-value requests that this node handles. */
export interface KvServiceStats extends KvStats {
  /** The number of requests that have been accepted but have no response yet. */
  readonly waiting: number;
  /**
   * `proposed` counts the requests that this node appended to the log as the leader, and `batches` counts the log
   * entries that contain them.
   */
  readonly proposed: number;
  readonly batches: number;
  readonly quorumReads: number;
  readonly leaseReads: number;
  readonly staleReads: number;
  /** The number of requests that were forwarded to another node. */
  readonly forwarded: number;
  /** The number of requests that were rejected before anything was changed. */
  readonly refused: number;
  /** The number of those that were rejected because of overload or a missing leader. */
  readonly unavailable?: number;
  readonly unknown: number;
  /** A histogram of the seconds from proposing a batch of writes to applying it. */
  readonly commitSeconds?: RoundTrips;
}

export interface ShardingStats {
  /** The sum of the load that has been reported to this node. */
  loadReported?: number;
  /** Set on the leader while shards are placed by load. */
  load?: LoadSummary | undefined;
  shardCount: number;
  /** The number of shards that this node serves, without the new set of a resize. */
  shardsOwned: number;
  /** The number of this node's shards that its application is still loading. */
  shardsLoading: number;
  /** The number of those for which `onAcquire` has rejected. */
  shardsFailing: number;
  mapVersion: number;
  mapCommittedAt: number;
  proposals: number;
  commits: number;
  proposalsVoided: number;
  shardsMoved: number;
  grantsGiven: number;
  grantsRefused: number;
  renewalsSent: number;
  leaseLosses: number;
  /**
   * The time at which this node's lease was last extended, in monotonic milliseconds. It is absent before the first
   * lease.
   */
  leaseRenewedAt?: number;
  holdersGone: number;
  acknowledgementsOverdue: number;
}

/** Statistics for the shard state that applications hand over when shards move. */
export interface HandOverStats {
  /**
   * The number of shard states that were fully sent to another node, fully received by this node, and delivered to the
   * application, respectively.
   */
  statesSent: number;
  statesArrived: number;
  statesDelivered: number;
  /**
   * The number of shard states that were dropped because they arrived too late, were too large, or belonged to a
   * different shard map.
   */
  statesDropped: number;
}

export interface LivenessStats {
  watched: number;
  alive: number;
  checksSent: number;
  echoesReceived: number;
  deaths: number;
  dropped: number;
}

export interface StorageStats {
  batches: number;
  bytesWritten: number;
  /** The sum and count of write-and-sync durations. */
  syncMsSum: number;
  syncCount: number;
  snapshots: number;
  /** A cumulative histogram of sync durations, with upper bounds in milliseconds in ascending order. */
  syncBuckets: readonly { readonly le: number; readonly count: number }[];
}

export interface PeerStats {
  links: number;
  messagesSent: number;
  messagesReceived: number;
  messagesDropped: number;
  bytesSent: number;
  bytesReceived: number;
  reconnects: number;
  /** The number of messages that could not be sent, by node ID. Only the most recently failing nodes are listed. */
  sendFailures?: Record<string, number>;
  /** The number of connections accepted on the Raft port since the node started. */
  connectionsAccepted: number;
  /** The number of connections that were rejected because there were too many. */
  connectionsRefused: number;
  /** The number of connections that did not use HTTP/2. */
  connectionsMalformed: number;
}

export interface LoopStats {
  turns: number;
  inputs: number;
  /** The p99 event loop delay over the last 10 s. */
  delayP99Ms: number;
  /** The longest time in the last five minutes for which the node's thread handled no timers or sockets. */
  stallMaxMs: number;
  /** The number of such stalls that took 50 ms or longer. */
  stalls: number;
  inboxDropped: number;
}

/** Statistics for the application's routers in this process, as of their latest reports. */
export interface RoutingStats {
  /** The services that have an open router. The list is absent if there are none. */
  readonly services?: readonly string[];
  readonly requests: readonly {
    readonly service: string;
    readonly destination: string;
    readonly method: string;
    readonly count: number;
  }[];
  readonly refusals: readonly { readonly service: string; readonly reason: string; readonly count: number }[];
  readonly retries: number;
  /** The number of requests that are currently waiting. */
  readonly waiting: number;
  /** The number of open connections to owners. */
  readonly connections: number;
  /** A histogram of wait times, in seconds. */
  readonly waits: RoundTrips;
  /** The waits, retries and rejections, broken down by destination. It is absent if there are none. */
  readonly troubles?: readonly DestinationProblem[];
}

export interface NodeStats {
  readonly swim: Readonly<SwimStats>;
  readonly serf: Readonly<SerfStats>;
  /** The Raft statistics, or undefined on a node without a log. */
  readonly raft: Readonly<RaftStats> | undefined;
  readonly kv: KvServiceStats;
  readonly sharding: Readonly<ShardingStats & HandOverStats>;
  readonly liveness: Readonly<LivenessStats>;
  readonly storage: Readonly<StorageStats> | undefined;
  readonly peers: Readonly<PeerStats>;
  readonly loop: Readonly<LoopStats>;
  readonly routing: RoutingStats;
  /** The counters of `funknode/entities`. The list is absent if the application does not use entities. */
  readonly entities?: readonly EntityStats[];
  /** The counters of `funknode/tasks`. The list is absent if the application has no task sets. */
  readonly tasks?: readonly TaskSetStats[];
}
