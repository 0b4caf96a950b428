/** Settings that must be equal on all nodes, or a shard could have two owners: those of its creator apply (docs/ownership.md section 1). */
import { formatExactDuration } from './text/durations.ts';
export interface Timing {
  /** `L`: duration of a lease to serve shards, milliseconds. */
  readonly leaseMs: number;
  /** `d`: assumed bound on the rate error of any clock, a fraction in whole millionths. */
  readonly clockDrift: number;
  /** `H` and `E` of Raft, milliseconds. */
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
