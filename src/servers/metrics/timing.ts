/** Metrics for the cluster's timing. They are 0 until the node knows its cluster's timing. */
import type { Families } from './families.ts';

export function registerTiming(families: Families): void {
  families.gauge(
    'funknode_timing_lease_seconds',
    'Current duration of a shard lease.',
    ({ view }) => (view.timing?.leaseMs ?? 0) / 1_000,
  );
  families.gauge(
    'funknode_timing_heartbeat_interval_seconds',
    'Current Raft heartbeat interval.',
    ({ view }) => (view.timing?.heartbeatMs ?? 0) / 1_000,
  );
  families.gauge(
    'funknode_timing_election_timeout_seconds',
    'Current Raft election timeout.',
    ({ view }) => (view.timing?.electionMs ?? 0) / 1_000,
  );
  families.gauge(
    'funknode_timing_adaptive',
    'Whether the cluster adapts its timing automatically (1) or not (0).',
    ({ view }) => (view.timing?.isAdaptive === true ? 1 : 0),
  );
}
