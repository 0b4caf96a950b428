/** Metrics for the node's event loop. */
import type { Families } from './families.ts';

export function registerLoop(families: Families): void {
  families.counter('funknode_loop_turns_total', 'Iterations of the node loop.', ({ stats }) => stats.loop.turns);
  families.counter('funknode_loop_inputs_total', 'Inputs received by the node loop.', ({ stats }) => stats.loop.inputs);
  families.counter(
    'funknode_loop_inbox_dropped_total',
    'Inputs dropped because the inbox was full.',
    ({ stats }) => stats.loop.inboxDropped,
  );
  families.gauge(
    'funknode_loop_delay_p99_seconds',
    'Event loop delay: 99th percentile over the last 10 s.',
    ({ stats }) => stats.loop.delayP99Ms / 1_000,
  );
  families.gauge(
    'funknode_loop_stall_max_seconds',
    "Longest time for which the node's thread was blocked or suspended, over the last 5 minutes.",
    ({ stats }) => stats.loop.stallMaxMs / 1_000,
  );
  families.counter(
    'funknode_loop_stalls_total',
    "Number of times the node's thread was blocked or suspended for 50 ms or longer.",
    ({ stats }) => stats.loop.stalls,
  );
}
