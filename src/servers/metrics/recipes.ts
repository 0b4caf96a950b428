/** Metrics for the queues and schedules in the store. Every voter that knows a leader reports them. */
import type { ScheduleSummary } from '../../model/workloads/recipe-keys.ts';
import type { Families } from './families.ts';

const STATES = ['waiting', 'active', 'delayed', 'failed'] as const;

export function registerRecipes(families: Families): void {
  // Prometheus commonly uses the label `namespace` for the target's Kubernetes namespace.
  families.gauges(
    'funknode_recipes_queue_items',
    'Items in a queue that are waiting, active, delayed or failed. An empty queue may have no samples.',
    ['recipe_namespace', 'queue', 'state'],
    ({ jobs }) =>
      (jobs?.queues ?? []).flatMap(({ namespace, name, counts }) =>
        STATES.map((state) => [namespace, name, state, counts[state]] as const),
      ),
  );
  families.gauges(
    'funknode_recipes_queue_oldest_due_age_seconds',
    "How long a queue's oldest waiting item has been due, or 0. It is at most the node's uptime, except for a delayed item. Only on the leader.",
    ['recipe_namespace', 'queue'],
    ({ jobs }) =>
      (jobs?.queues ?? []).map(({ namespace, name, oldestDueMs = Number.NaN }) => [
        namespace,
        name,
        oldestDueMs / 1_000,
      ]),
  );
  const register = (metric: string, help: string, pick: (schedule: ScheduleSummary) => number | undefined): void =>
    families.gauges(`funknode_recipes_schedule_${metric}`, help, ['recipe_namespace', 'schedule'], ({ jobs }) =>
      (jobs?.schedules ?? []).flatMap((schedule) => {
        const value = pick(schedule);
        return value === undefined ? [] : [[schedule.namespace, schedule.name, value] as const];
      }),
    );
  register('running', 'Whether a run of a schedule is in progress.', ({ isRunning }) => Number(isRunning));
  register(
    'last_run_timestamp_seconds',
    'The scheduled time of the latest run that was started.',
    ({ lastRunAt }) => lastRunAt && lastRunAt / 1_000,
  );
  register(
    'last_success_timestamp_seconds',
    'The time at which a run last succeeded.',
    ({ succeededAt }) => succeededAt && succeededAt / 1_000,
  );
  register(
    'next_run_timestamp_seconds',
    'The scheduled time of the next run. It is in the past while that run is overdue.',
    ({ dueAt }) => dueAt && dueAt / 1_000,
  );
  register('failing', 'Whether an attempt has failed since the last success: 1 or 0.', ({ isFailing }) =>
    Number(isFailing),
  );
  register(
    'failed_runs',
    'Runs whose last attempt failed or was aborted, up to 100. They stay until they are retried or removed.',
    ({ failedRuns }) => failedRuns,
  );
}
