/**
 * Runs each piece of an application's work in exactly one process of the cluster. To use it, write
 * `import { runTasks } from 'funknode/tasks'`.
 */
export type { TaskPauseOptions } from './api/task-editor.ts';
export { TaskConflictError, TaskNotFoundError, TaskStillStoppingError } from './api/task-errors.ts';
export type { TaskRecord } from './api/task-store.ts';
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export { runTasks, taskStore } from './tasks/run-tasks.ts';
export {
  type NamedTaskSet,
  type StoredTaskSet,
  type Task,
  type TaskContext,
  type TaskOptions,
  type TaskSet,
  TaskStalledError,
  type TaskState,
  TaskStoppedError,
  type TaskStopReason,
} from './tasks/task.ts';
export type { TaskControl, TaskStore } from './tasks/task-control.ts';
