/**
 * Derives how often a node outside the Raft group contacts its voter (ownership.md O-16). Each contact renews the
 * node's lease and requests new log entries, so this interval determines the idle cost of a large cluster.
 */
import { type Timing, worstElectionMs } from './timing.ts';
import { DEFAULT_TIMING } from './timing-steps.ts';

export interface FollowPace {
  /** The interval between contacts while they get responses. */
  readonly intervalMs: number;
  /** The interval between contacts while they get no response. */
  readonly retryMs: number;
  /** How long a voter may hold a routine renewal, to send it to the leader together with others. */
  readonly relayDelayMs: number;
}

/** The pace for a lease that has no time to spare beyond an election. */
export const FAST_PACE: FollowPace = { intervalMs: 100, retryMs: 100, relayDelayMs: 0 };

/** Limits how long a follower takes to notice that its voter is gone. */
const INTERVAL_MAX_MS = 750;
/** An interval below this saves too little to justify delaying renewals. */
const INTERVAL_MIN_MS = 125;
/** The leader considers a holder silent after a third of the lease (O-19), which must cover an interval and a retry. */
const LEASE_SHARE = 1 / 5;
const RETRY_SHARE = 1 / 2;
const RELAY_DELAY_SHARE = 1 / 5;
/** The holder's safety margin and a round of replication (docs/internals/ownership.md section 6). */
const MARGIN_MS = 15;

/**
 * Returns how late a follower may learn of an entry because its voter has fallen silent. It is 0 for the fast pace,
 * whose delay the acknowledgement timeout already covers (O-20).
 */
export function followLagMs(pace: FollowPace): number {
  return pace === FAST_PACE ? 0 : pace.intervalMs + pace.retryMs;
}

/** Returns the slowest pace at which a lease still outlasts an election with a split vote. */
export function followPace({ leaseMs, clockDrift, electionMs }: Timing): FollowPace {
  // Other timings allow three timeouts for an election. The leader computes the same pace, so the rule is fixed.
  const isDefault = leaseMs === DEFAULT_TIMING.leaseMs && electionMs === DEFAULT_TIMING.electionMs;
  const worstMs = isDefault
    ? worstElectionMs({ electionMs, clockDrift })
    : (2 * electionMs) / (1 - clockDrift) + electionMs;
  const spareMs = leaseMs / (1 + clockDrift) - worstMs - MARGIN_MS;
  const affordableMs = spareMs / (1 + RETRY_SHARE + RELAY_DELAY_SHARE);
  const intervalMs = Math.floor(Math.min(leaseMs * LEASE_SHARE, affordableMs, INTERVAL_MAX_MS));
  if (intervalMs < INTERVAL_MIN_MS) return FAST_PACE;
  return {
    intervalMs,
    retryMs: Math.max(FAST_PACE.retryMs, intervalMs * RETRY_SHARE),
    relayDelayMs: intervalMs * RELAY_DELAY_SHARE,
  };
}
