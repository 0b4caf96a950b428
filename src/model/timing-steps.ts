/** The timings that an adaptive cluster moves between (docs/reference/timing.md). */
import type { Durations } from './timing.ts';

export interface TimingStep extends Durations {
  /** A cluster with at least this many nodes does not use a faster step. */
  readonly fromNodes: number;
}

/** The steps, fastest first. In each of them, shards are served throughout an election (ownership.md section 6). */
export const TIMING_STEPS: readonly TimingStep[] = [
  { leaseMs: 900, heartbeatMs: 50, electionMs: 250, fromNodes: 0 },
  { leaseMs: 1_500, heartbeatMs: 50, electionMs: 250, fromNodes: 24 },
  { leaseMs: 3_000, heartbeatMs: 100, electionMs: 500, fromNodes: 80 },
  { leaseMs: 6_000, heartbeatMs: 150, electionMs: 1_500, fromNodes: Number.POSITIVE_INFINITY },
  { leaseMs: 12_000, heartbeatMs: 300, electionMs: 3_000, fromNodes: Number.POSITIVE_INFINITY },
];

/** Returns the fastest step for a cluster of this size. */
export function stepForSize(nodes: number): TimingStep {
  return TIMING_STEPS.findLast(({ fromNodes }) => nodes >= fromNodes) as TimingStep;
}

/**
 * Returns the next step that tolerates longer stalls, or undefined if there is none. The leader lease depends on the
 * election timeout, so a step that only has a longer lease is skipped.
 */
export function slowerStep({ leaseMs, electionMs }: Durations): TimingStep | undefined {
  const longer = TIMING_STEPS.filter((step) => step.leaseMs > leaseMs);
  return longer.find((step) => step.electionMs > electionMs) ?? longer.at(-1);
}

/** Returns the next step towards the fastest timing, or undefined if there is none. */
export function fasterStep({ leaseMs, electionMs }: Durations): TimingStep | undefined {
  return TIMING_STEPS.findLast(
    (step) => step.leaseMs < leaseMs || (step.leaseMs === leaseMs && step.electionMs < electionMs),
  );
}
