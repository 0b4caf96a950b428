/** The path of an operator's request from the management server to the application's entities or task sets. */
import type { EntityOutcome, EntityRequest } from '../model/workloads/entity-requests.ts';
import type { TaskPage, TaskRequest } from '../model/workloads/task-requests.ts';

/** `name` is the name of the entities or of the task set. */
export type WorkloadRequest =
  | { readonly kind: 'entities'; readonly name: string; readonly request: EntityRequest }
  | { readonly kind: 'tasks'; readonly name: string; readonly request: TaskRequest };

/** It is empty if the request was canceled, or if the task set has not started in this process. */
export interface WorkloadResponse {
  readonly entities?: EntityOutcome;
  readonly tasks?: TaskPage | undefined;
}

export type ManageWorkload = (request: WorkloadRequest, signal: AbortSignal) => Promise<WorkloadResponse>;
