/** The Raft core's settings. raft.md sections 4.1, 5.4, 6.3 and 15 give the rationale. */

export interface RaftConfig {
  /** The heartbeat interval, H. It must be at least 20 ms. */
  readonly heartbeatMs: number;
  /**
   * The election timeout, E. Each voter adds a random delay to it (raft.md 4.1). It must be at least 150 ms and at least
   * five heartbeat intervals.
   */
  readonly electionMs: number;
  /** The maximum rate error of any clock in the cluster, d, as a fraction. The leader lease depends on it. */
  readonly clockDrift: number;
  /** How long this member is known to have been silent before its log was opened (raft.md 4.4). */
  readonly silentMs?: number;
  /** The maximum size of an append, unless it consists of a single larger entry. */
  readonly appendBytesMax: number;
  readonly appendEntriesMax: number;
  /** The maximum number of unacknowledged appends per peer. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  readonly commandBytesMax: number;
  /** Beyond these limits, a proposal is rejected with BUSY. */
  readonly uncommittedBytesMax: number;
  readonly uncommittedEntriesMax: number;
  readonly unappliedBytesMax: number;
  /** The maximum number of pending requests of each kind (proposals and reads). */
  readonly waitingRequestsMax: number;
  /** The maximum number of concurrent read barriers. Later reads share the next one. */
  readonly readRoundsMax: number;
  /**
   * The maximum number of batches that have been passed to storage but are not yet durable. Later writes are merged
   * into the next batch.
   */
  readonly batchesInFlightMax: number;
  readonly learnersMax: number;
  /** A snapshot transfer is abandoned if it has not finished within this time. */
  readonly snapshotTimeoutMs: number;
}

/** The `fast` profile, for a single site with round-trip times below 10 ms (raft.md 4.1). */
export const DEFAULT_RAFT_CONFIG: RaftConfig = {
  heartbeatMs: 50,
  electionMs: 250,
  clockDrift: 0.02,
  appendBytesMax: 512 * 1024,
  appendEntriesMax: 1024,
  inflightMessagesMax: 64,
  inflightBytesMax: 4 * 1024 * 1024,
  commandBytesMax: 10.5 * 1024 * 1024,
  uncommittedBytesMax: 32 * 1024 * 1024,
  uncommittedEntriesMax: 20_000,
  unappliedBytesMax: 32 * 1024 * 1024,
  waitingRequestsMax: 5_000,
  readRoundsMax: 8,
  batchesInFlightMax: 2,
  learnersMax: 4,
  snapshotTimeoutMs: 60_000,
};

/** The `steady` profile, for busy or shared hosts, or several sites (raft.md 4.1). */
export const STEADY_RAFT_CONFIG: RaftConfig = { ...DEFAULT_RAFT_CONFIG, heartbeatMs: 100, electionMs: 1_000 };

export type RaftProfile = 'fast' | 'steady';

export const RAFT_PROFILES: Readonly<Record<RaftProfile, RaftConfig>> = {
  fast: DEFAULT_RAFT_CONFIG,
  steady: STEADY_RAFT_CONFIG,
};

/**
 * Returns the leader lease duration, LL = E·(1 − d)/(1 + d). After a heartbeat round is acknowledged, the voters will
 * not vote for another node for this long, measured from when the round was sent (raft.md 7.2).
 */
export function leaderLeaseMs(config: Pick<RaftConfig, 'electionMs' | 'clockDrift'>): number {
  return (config.electionMs * (1 - config.clockDrift)) / (1 + config.clockDrift);
}
