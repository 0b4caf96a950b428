/**
 * Process metrics from prom-client, which cover memory, handles, garbage collection, event loop lag and CPU time.
 * Collection starts with the first scrape, but CPU time is counted from the start of the process.
 */
import { collectDefaultMetrics, type Registry } from 'prom-client';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import type { Families } from './families.ts';

/**
 * These gauges are omitted because they are named like counters, which `promtool check metrics` and OpenMetrics parsers
 * reject.
 */
const MISNAMED: readonly string[] = [
  'nodejs_active_handles_total',
  'nodejs_active_requests_total',
  'nodejs_active_resources_total',
];

/**
 * These metrics are omitted because they need a timer that wakes the process every 50 ms, which would double an idle
 * node's CPU time. `funknode_loop_delay_p99_seconds` provides similar data using the node's own timers.
 */
const SAMPLED: readonly string[] = ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99'].map(
  (which) => `nodejs_eventloop_lag_${which}_seconds`,
);
/** prom-client has no way to disable its event loop sampling timer, so the interval is set to 24 days. */
const NEVER_MS: number = TIMER_MS_MAX;

const CPU: readonly (readonly [string, string, (usage: NodeJS.CpuUsage) => number])[] = [
  ['process_cpu_user_seconds_total', 'Total user CPU time spent in seconds.', ({ user }) => user],
  ['process_cpu_system_seconds_total', 'Total system CPU time spent in seconds.', ({ system }) => system],
  [
    'process_cpu_seconds_total',
    'Total user and system CPU time spent in seconds.',
    ({ user, system }) => user + system,
  ],
];

export function registerProcess(registry: Registry, families: Families): void {
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: NEVER_MS });
  for (const name of [...MISNAMED, ...SAMPLED]) registry.removeSingleMetric(name);
  for (const [name, help, microseconds] of CPU) {
    registry.removeSingleMetric(name);
    families.counter(name, help, () => microseconds(process.cpuUsage()) / 1e6);
  }
}
