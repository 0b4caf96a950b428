/** Keeps the latest totals of the application's task sets and entities. */
import type { NodeStats } from '../model/node/node-stats.ts';
import type { EntityStats, TaskSetStats, WorkloadReport } from '../model/workloads/workload-report.ts';

/** Bounds the metrics of an application that keeps inventing names. */
const ROWS_MAX = 1_000;

export class WorkloadTally {
  readonly #tasks: Map<string, TaskSetStats> = new Map();
  readonly #entities: Map<string, EntityStats> = new Map();

  add({ kind, stats }: WorkloadReport): void {
    if (kind === 'tasks') setRow(this.#tasks, stats.set, stats);
    else setRow(this.#entities, stats.service, { ...stats, classes: stats.classes.slice(0, ROWS_MAX) });
  }

  stats(): Pick<NodeStats, 'tasks' | 'entities'> {
    return {
      ...(this.#tasks.size > 0 && { tasks: [...this.#tasks.values()] }),
      ...(this.#entities.size > 0 && { entities: [...this.#entities.values()] }),
    };
  }
}

function setRow<Row>(rows: Map<string, Row>, name: string, row: Row): void {
  if (rows.size < ROWS_MAX || rows.has(name)) rows.set(name, row);
}
