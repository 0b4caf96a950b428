/** Statistics of every part of a node, read at scrape time. Counters only rise; all durations are milliseconds. */
import type { DestinationTrouble } from './destination-troubles.ts';
import type { KvStats } from './kv.ts';

export interface SwimStats {
  membersAlive: number;
  membersSuspect: number;
  membersDead: number;
  membersLeft: number;
  /** Lifeguard's local health multiplier, 0 is best. */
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
  /** By reason. */
  dropped: Record<string, number>;
  broadcastsQueued: number;
  /** In the gossip keyring; 0: gossip is not encrypted. */
  encryptionKeys: number;
  /** Round trips of direct probes: sum and count, and how many were at or below each bound, ascending. */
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
  /** Dropped because their queue was too long. */
  broadcastsPruned: number;
  /** Undefined when coordinates are disabled. */
  coordinate: CoordinateStats | undefined;
  tags: TagStats;
}

/** About tag sets that are too large for gossip. */
export interface TagStats {
  /** Members whose complete set is stored. */
  sets: number;
  setBytes: number;
  /** Sets that were fetched. */
  fetched: number;
  /** Failed requests for a set. */
  failed: number;
  /** Sets that did not match the digest in gossip; included in `failed`. */
  refused: number;
  /** Sets that were sent to peers. */
  answered: number;
}

/** Of the network coordinate of this node. */
export interface CoordinateStats {
  /** Vivaldi's relative error: 1.5 without any measurement, near 0 if exact. */
  error: number;
  adjustmentMs: number;
  heightMs: number;
  /** By how much the last sample changed it. */
  movedMs: number;
  /** Members of which a coordinate is known. */
  known: number;
  /** Acks with an impossible coordinate or round trip. */
  rejected: number;
  /** How often it became invalid and was reset. */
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
  /** Per voter or learner, on the leader: entries it lacks. Keyed by node id. */
  lag: Record<string, number>;
}

/** Of the key-value store, and of the requests to it on this node. */
export interface KvDeskStats extends KvStats {
  /** Accepted and not answered yet. */
  readonly waiting: number;
  /** Requests that this node appended to the log as leader, and the entries for them. */
  readonly proposed: number;
  readonly batches: number;
  readonly quorumReads: number;
  readonly leaseReads: number;
  readonly staleReads: number;
  /** Passed on to another node. */
  readonly forwarded: number;
  /** Refused before anything was changed. */
  readonly refused: number;
  readonly unknown: number;
}

export interface ShardingStats {
  shardCount: number;
  shardsOwned: number;
  /** Shards of this node that its application is still loading. */
  shardsLoading: number;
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
  /** When the lease of this node last became longer, in monotonic milliseconds; absent before the first one. */
  leaseRenewedAt?: number;
  holdersGone: number;
  acknowledgementsOverdue: number;
}

/** About shard states that applications hand over. */
export interface HandOverStats {
  /** States completely sent to another node, completely received here, and passed to the application. */
  statesSent: number;
  statesArrived: number;
  statesDelivered: number;
  /** States that came too late, were too large, or were of another map. */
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
  /** Sum and count of write-and-sync durations. */
  syncMsSum: number;
  syncCount: number;
  snapshots: number;
  /** Upper bounds in milliseconds, ascending, and how many syncs were at or below each. */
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
  /** To the Raft port, since the start. */
  connectionsAccepted: number;
  /** Refused because there were too many. */
  connectionsRefused: number;
  /** Connections that did not speak HTTP/2. */
  connectionsMalformed: number;
}

export interface LoopStats {
  turns: number;
  inputs: number;
  /** p99 of event-loop delay over the last 10 s. */
  delayP99Ms: number;
  inboxDropped: number;
}

/** Of the application's routers in this process, by their last reports. */
export interface RoutingStats {
  readonly requests: readonly {
    readonly service: string;
    readonly destination: string;
    readonly method: string;
    readonly count: number;
  }[];
  readonly refusals: readonly { readonly service: string; readonly reason: string; readonly count: number }[];
  readonly retries: number;
  /** Requests that wait now. */
  readonly waiting: number;
  /** Open connections to owners. */
  readonly connections: number;
  /** In seconds. */
  readonly waits: RoundTrips;
  /** The same waits, retries and refusals by destination; absent for none. */
  readonly troubles?: readonly DestinationTrouble[];
}

export interface NodeStats {
  readonly swim: Readonly<SwimStats>;
  readonly serf: Readonly<SerfStats>;
  /** Undefined on a node without a log. */
  readonly raft: Readonly<RaftStats> | undefined;
  readonly kv: KvDeskStats;
  readonly sharding: Readonly<ShardingStats & HandOverStats>;
  readonly liveness: Readonly<LivenessStats>;
  readonly storage: Readonly<StorageStats> | undefined;
  readonly peers: Readonly<PeerStats>;
  readonly loop: Readonly<LoopStats>;
  readonly routing: RoutingStats;
}
