/**
 * The settings that all nodes must agree on, because otherwise a shard could have two owners. A cluster starts with the
 * values from the node that created it, and changes them through the log (docs/internals/ownership.md section 12).
 */
import type { LogIndex } from '../ids.ts';
import { formatExactDuration } from '../text/durations.ts';

/**
 * A holder stops serving this long before its lease expires, because clock jumps smaller than this are not detected
 * (docs/internals/ownership.md section 1).
 */
export const LEASE_MARGIN_MS = 5;

/** The settings that can change in a running cluster. */
export interface Durations {
  /** The duration `L` of a shard lease, in milliseconds. */
  readonly leaseMs: number;
  /** Raft's heartbeat interval `H` and election timeout `E`, in milliseconds. */
  readonly heartbeatMs: number;
  readonly electionMs: number;
}

export interface Timing extends Durations {
  /** The assumed bound `d` on the rate error of any clock. It is a fraction, with a precision of one millionth. */
  readonly clockDrift: number;
}

/** The timing of each `--raft-profile`. */
export const TIMING_PROFILES: Readonly<Record<'fast' | 'steady', Durations>> = {
  fast: { leaseMs: 900, heartbeatMs: 50, electionMs: 250 },
  steady: { leaseMs: 3_300, heartbeatMs: 100, electionMs: 1_000 },
};

/**
 * Why the timing was changed: an `operator` requested it, leases or leaders were lost repeatedly or round trips are
 * long (`instability`), it was faster than an adaptive cluster may be (`size`), or the cluster has been stable
 * for a while (`recovery`).
 */
export type TimingCause = 'operator' | 'instability' | 'size' | 'recovery';

/** The content of a timing entry. */
export interface TimingRecord {
  readonly timing: Timing;
  /**
   * The longest lease that a holder may still be relying on, and the election timeout that Raft still uses. After a
   * change to shorter values, they keep the old values until a second entry completes the change (O-26).
   */
  readonly longestLeaseMs: number;
  readonly longestElectionMs: number;
  /** Whether the leader changes the timing automatically. */
  readonly isAdaptive: boolean;
  readonly cause: TimingCause;
  /** The time of the change, in Unix milliseconds on the leader's clock. */
  readonly changedMs: number;
}

export interface AppliedTiming extends TimingRecord {
  readonly index: LogIndex;
}

/** The timing that a cluster is using. */
export interface TimingView extends Timing {
  /** Whether the leader changes the timing automatically. */
  readonly isAdaptive: boolean;
  /** The cause of the last change, or undefined if the cluster still has the timing that it was created with. */
  readonly cause: TimingCause | undefined;
  /** The time of the last change in Unix milliseconds, or undefined if there has been none. */
  readonly changedMs: number | undefined;
}

/** A request to change the timing. */
export interface TimingChange {
  /** The duration of a shard lease, from 300 to 60,000 milliseconds. Default: unchanged. */
  readonly leaseMs?: number | undefined;
  /** The heartbeat interval in milliseconds, from 20 to a fifth of the election timeout. Default: unchanged. */
  readonly heartbeatMs?: number | undefined;
  /** The election timeout, from 150 to 10,000 milliseconds. Default: unchanged. */
  readonly electionMs?: number | undefined;
  /** Whether the cluster adapts its timing automatically from now on. Default: false. */
  readonly isAdaptive?: boolean | undefined;
}

/** Returns the record that starts a change. `before` is the latest record, or the cluster's initial timing. */
export function changedRecord(
  before: TimingRecord | Timing,
  { leaseMs, heartbeatMs, electionMs }: Durations,
  reason: Pick<TimingRecord, 'isAdaptive' | 'cause' | 'changedMs'>,
): TimingRecord {
  const isRecord = 'timing' in before;
  return {
    timing: { leaseMs, clockDrift: (isRecord ? before.timing : before).clockDrift, heartbeatMs, electionMs },
    longestLeaseMs: Math.max(leaseMs, isRecord ? before.longestLeaseMs : before.leaseMs),
    longestElectionMs: Math.max(electionMs, isRecord ? before.longestElectionMs : before.electionMs),
    ...reason,
  };
}

/** Returns the record that completes a change to shorter values, or undefined if there is nothing to complete. */
export function completedRecord(record: TimingRecord): TimingRecord | undefined {
  const { timing, isAdaptive, cause, changedMs } = record;
  if (record.longestLeaseMs === timing.leaseMs && record.longestElectionMs === timing.electionMs) return undefined;
  return { timing, longestLeaseMs: timing.leaseMs, longestElectionMs: timing.electionMs, isAdaptive, cause, changedMs };
}

/** Returns why an operator cannot set these values, or undefined if they are valid. */
export function timingProblem({ leaseMs, heartbeatMs, electionMs }: Durations, hasVoters: boolean): string | undefined {
  const problem =
    rangeProblem('lease', leaseMs, 300, 60_000) ??
    // Garbage collection pauses of 57 ms have been measured, which would trigger elections with a shorter timeout.
    rangeProblem('election timeout', electionMs, 150, 10_000) ??
    rangeProblem('heartbeat interval', heartbeatMs, 20, 2_000);
  if (problem !== undefined || !hasVoters) return problem;
  const election = `the election timeout (${formatExactDuration(electionMs)})`;
  if (electionMs < 5 * heartbeatMs)
    return `${election} must be at least five times the heartbeat interval (${formatExactDuration(heartbeatMs)})`;
  return leaseMs < electionMs ? `${election} must not exceed the lease (${formatExactDuration(leaseMs)})` : undefined;
}

/**
 * Returns the width of the random delay that voters add to the election timeout. It only has to exceed the time that a
 * campaign takes to reach the other voters, which does not grow with the timeout (raft.md 4.1).
 */
export function electionSpreadMs(electionMs: number): number {
  return Math.max(Math.min(electionMs, 250), electionMs / 4);
}

/** Returns the longest wait before an election is repeated after a split vote. */
export function electionRetryMs(electionMs: number): number {
  return Math.min(electionMs, 2 * electionSpreadMs(electionMs));
}

/** Returns the longest time from a leader's last heartbeat to the start of the election that follows a split vote. */
export function worstElectionMs({ electionMs, clockDrift }: Pick<Timing, 'electionMs' | 'clockDrift'>): number {
  return (electionMs + electionSpreadMs(electionMs)) / (1 - clockDrift) + electionRetryMs(electionMs);
}

/**
 * Returns a warning if the lease time that remains when the leader dies does not cover a worst-case first election and
 * one retry. Such a timing is safe, but shards are not served throughout an election (ownership.md section 6).
 */
export function electionWarning(
  { leaseMs, electionMs, clockDrift: d }: Omit<Timing, 'heartbeatMs'>,
  renewalGapMs = 105,
): string | undefined {
  const needed = worstElectionMs({ electionMs, clockDrift: d }) + 10;
  if ((leaseMs - LEASE_MARGIN_MS) / (1 + d) - renewalGapMs >= needed) return undefined;
  const enough = Math.ceil((needed + renewalGapMs) * (1 + d) + LEASE_MARGIN_MS);
  return (
    `lease ${formatExactDuration(leaseMs)} is too short for an election timeout of ${formatExactDuration(electionMs)}: ` +
    `nodes stop serving shards during elections. Set --lease to ${enough}ms or more`
  );
}

function rangeProblem(name: string, ms: number, low: number, high: number): string | undefined {
  if (Number.isInteger(ms) && ms >= low && ms <= high) return undefined;
  const range = `${formatExactDuration(low)} to ${formatExactDuration(high)}`;
  return `the ${name} must be a whole number of milliseconds from ${range}, not ${ms}ms`;
}

/**
 * Returns how long a node may go without hearing from the leader before it considers itself leaderless.
 */
export function leaderSilentMs({ heartbeatMs, leaseMs }: Durations): number {
  return Math.max(1_000, 5 * heartbeatMs, leaseMs / 3);
}

export function describeTiming({ leaseMs, clockDrift, heartbeatMs, electionMs }: Timing): string {
  return (
    `lease ${formatExactDuration(leaseMs)}, clock drift ${clockDrift * 100} %, heartbeat ` +
    `${formatExactDuration(heartbeatMs)}, election timeout ${formatExactDuration(electionMs)}`
  );
}

export function isSameTiming(a: Timing, b: Timing): boolean {
  return (
    a.leaseMs === b.leaseMs &&
    a.clockDrift === b.clockDrift &&
    a.heartbeatMs === b.heartbeatMs &&
    a.electionMs === b.electionMs
  );
}
