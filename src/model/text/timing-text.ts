/** Describes the cluster's timing, for logs, events and `funkctl`. */
import type { Durations, TimingCause, TimingView } from '../cluster/timing.ts';
import { formatExactDuration } from './durations.ts';

export const TIMING_CAUSE_TEXTS: Readonly<Record<TimingCause, string>> = {
  operator: 'set by an operator',
  instability: 'slowed down because the cluster was unstable (the leader at that time logged the cause)',
  size: 'slowed down to the fastest timing that this adaptive cluster may use',
  recovery: 'sped up because the cluster has been stable',
};

export function formatDurations({ leaseMs, heartbeatMs, electionMs }: Durations): string {
  return (
    `lease ${formatExactDuration(leaseMs)}, heartbeat ${formatExactDuration(heartbeatMs)}, ` +
    `election timeout ${formatExactDuration(electionMs)}`
  );
}

export function formatTimingChange(timing: TimingView): string {
  const cause = TIMING_CAUSE_TEXTS[timing.cause ?? 'operator'];
  return `the cluster's timing was ${cause}: ${formatDurations(timing)} (${timing.isAdaptive ? 'adaptive' : 'fixed'})`;
}
