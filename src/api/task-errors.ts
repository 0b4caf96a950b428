/** The errors of calls that change a task. None quotes a key, because the event history shows them to every reader. */
import { FunkError } from '../base/errors.ts';

/** The task has been deleted, or has never existed. Nothing was changed. */
export class TaskNotFoundError extends FunkError {
  readonly code = 'FUNK_TASK_NOT_FOUND';

  constructor(set: string) {
    super(`there is no task with this key in ${set}: it may have been deleted`);
  }
}

/** Another change to the task has come first. Read the task again, and repeat the call if it still applies. */
export class TaskConflictError extends FunkError {
  readonly code = 'FUNK_TASK_CONFLICT';
}

/** The task is paused and stays so, but its last run is not known to have returned. Call `pause` again to wait longer. */
export class TaskStillStoppingError extends FunkError {
  readonly code = 'FUNK_TASK_STILL_STOPPING';

  constructor() {
    super(
      'the task is paused, but its run is still stopping, or no process that declares the set has confirmed its end. ' +
        'Pause it again to wait longer',
    );
  }
}
