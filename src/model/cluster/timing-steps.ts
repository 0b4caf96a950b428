/** The timings that an adaptive cluster moves between (docs/reference/timing.md). */
import type { Durations } from './timing.ts';

/**
 * The timing that an adaptive cluster starts with. ownership.md section 6 derives the lease. Heartbeats come just often
 * enough to make liveness pings unnecessary.
 */
export const DEFAULT_TIMING: Durations = { leaseMs: 2_700, heartbeatMs: 140, electionMs: 1_000 };

/** The steps, fastest first. In each of them, shards are served throughout an election. */
export const TIMING_STEPS: readonly Durations[] = [
  DEFAULT_TIMING,
  { leaseMs: 6_000, heartbeatMs: 150, electionMs: 1_500 },
  { leaseMs: 12_000, heartbeatMs: 300, electionMs: 3_000 },
];

/**
 * Returns the next step that tolerates longer stalls, or undefined if there is none. The leader lease depends on the
 * election timeout, so a step that only has a longer lease is skipped.
 */
export function slowerStep({ leaseMs, electionMs }: Durations): Durations | undefined {
  const longer = TIMING_STEPS.filter((step) => step.leaseMs > leaseMs);
  return longer.find((step) => step.electionMs > electionMs) ?? longer.at(-1);
}

/** Returns the next step towards the default timing, or undefined if there is none. */
export function fasterStep({ leaseMs, electionMs }: Durations): Durations | undefined {
  return TIMING_STEPS.findLast(
    (step) => step.leaseMs < leaseMs || (step.leaseMs === leaseMs && step.electionMs < electionMs),
  );
}
