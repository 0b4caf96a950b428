/** Metrics for the application's task sets. */
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { TaskCounts } from '../../model/workloads/task-sets.ts';
import type { Families } from './families.ts';

export function registerTasks(families: Families): void {
  const rows =
    (field: keyof TaskCounts) =>
    ({ stats }: { readonly stats: NodeStats }): [string, number][] =>
      (stats.tasks ?? []).map(({ set, counts }) => [set, counts[field]]);
  families.gauges('funknode_tasks_keys', 'Keys in the set, including those of other nodes.', ['set'], rows('keys'));
  families.gauges('funknode_tasks_running', 'Tasks that are running in this process.', ['set'], rows('running'));
  families.counters('funknode_tasks_failures_total', 'Errors that tasks have thrown.', ['set'], rows('failures'));
}
