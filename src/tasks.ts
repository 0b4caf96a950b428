/**
 * Runs each piece of an application's work in exactly one process of the cluster. To use it, write
 * `import { runTasks } from 'funknode/tasks'`.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export { runTasks } from './tasks/run-tasks.ts';
export {
  type NamedTaskSet,
  type Task,
  type TaskContext,
  type TaskOptions,
  type TaskSet,
  TaskStoppedError,
  type TaskStopReason,
} from './tasks/task.ts';
