/** Metrics for the queues and schedules in the store. Every voter reports the same values. */
import type { ScheduleSummary } from '../../model/recipe-keys.ts';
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
  register('failed_runs', 'Runs whose last attempt failed or was aborted, up to 100.', ({ failedRuns }) => failedRuns);
}
