/** The current totals of a task set or of entities, which replace the previous ones in the node's statistics. */
import type { EntityClassStats, EntityCounts } from './entity-counts.ts';
import type { TaskCounts } from './task-sets.ts';

export interface TaskSetStats {
  readonly set: string;
  readonly counts: TaskCounts;
}

export interface EntityStats {
  readonly service: string;
  readonly counts: EntityCounts;
  readonly classes: readonly EntityClassStats[];
  /** The reason why the entities cannot use their store or are refused, if there is one. */
  readonly problem?: string | undefined;
}

export type WorkloadReport =
  { readonly kind: 'tasks'; readonly stats: TaskSetStats } | { readonly kind: 'entities'; readonly stats: EntityStats };
