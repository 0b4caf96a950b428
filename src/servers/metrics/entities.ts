/** Metrics for the application's entities. The values can be up to a second old. */
import type { EntityClassStats, EntityCounts } from '../../model/workloads/entity-counts.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { Families } from './families.ts';

const COUNTERS: readonly (readonly [name: string, field: keyof EntityCounts, help: string])[] = [
  ['calls', 'calls', 'Successful calls from this process to entities.'],
  ['failed_calls', 'failedCalls', 'Calls from this process that failed, including those whose method threw an error.'],
  ['retries', 'retries', 'Attempts that were repeated because an entity was moving or unreachable.'],
  ['duplicates', 'duplicates', 'Retries that were answered with the saved result of an earlier attempt.'],
  ['activations', 'activations', 'Entities that were loaded.'],
  ['evictions', 'evictions', 'Idle entities that were discarded because of a limit or because they moved.'],
  ['saves', 'saves', 'Changes to entities that were saved.'],
  ['fenced', 'fenced', 'Loads and saves that were rejected because the entity had moved.'],
  ['store_errors', 'storeErrors', 'Loads and saves that failed because of the store.'],
  ['alarms', 'alarms', 'Alarms that ran successfully.'],
];

const HISTOGRAMS = [
  [
    'call_duration',
    'callDurations',
    "Time from a call's arrival at its owner until the reply, including the save. Calls that waitFor has postponed are excluded.",
  ],
  ['alarm_lateness', 'alarmLateness', 'Time from when an alarm was due until the start of its successful run.'],
] as const;
const CLASS_LABELS = ['service', 'class'];

export function registerEntities(families: Families): void {
  const rows =
    (field: keyof EntityCounts) =>
    ({ stats }: { readonly stats: NodeStats }): [string, number][] =>
      (stats.entities ?? []).map(({ service, counts }) => [service, counts[field]]);
  families.gauges('funknode_entities_live', 'Entities in memory.', ['service'], rows('live'));
  for (const [name, field, help] of COUNTERS)
    families.counters(`funknode_entities_${name}_total`, help, ['service'], rows(field));
  families.gauges(
    'funknode_entities_mailbox_depth',
    "Calls that wait for the class's busiest entity, including those in waitFor.",
    CLASS_LABELS,
    ({ stats }) => listClasses(stats).map(([service, { name, mailboxDepth }]) => [service, name, mailboxDepth]),
  );
  for (const [name, field, help] of HISTOGRAMS)
    families.histograms(`funknode_entities_${name}_seconds`, help, ({ stats }) =>
      listClasses(stats).map(([service, figures]) => [{ service, class: figures.name }, figures[field]]),
    );
}

function listClasses({ entities = [] }: NodeStats): (readonly [service: string, EntityClassStats])[] {
  return entities.flatMap(({ service, classes }) => classes.map((one) => [service, one] as const));
}
