/**
 * The settings that must be identical on all nodes, because otherwise a shard could have two owners. The cluster uses
 * the values from the node that created it (docs/ownership.md section 1).
 */
import { formatExactDuration } from './text/durations.ts';
export interface Timing {
  /** The duration `L` of a shard lease, in milliseconds. */
  readonly leaseMs: number;
  /** The assumed bound `d` on the rate error of any clock. It is a fraction, with a precision of one millionth. */
  readonly clockDrift: number;
  /** Raft's heartbeat interval `H` and election timeout `E`, in milliseconds. */
  readonly heartbeatMs: number;
  readonly electionMs: number;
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
