/** The coordinator interface that the node-cron package uses to decide which process runs a task. */
import { InvalidArgumentError } from '../../base/arguments.ts';
import type { Context } from '../context.ts';
import { errorReporter } from '../failure-reports.ts';
import { RunArbiter } from './run-arbiter.ts';
import { type Attempt, ScheduleKeys } from './schedule-keys.ts';

export interface RunCoordinator {
  /**
   * Resolves with true if this process should run the task. `key` consists of the task's name and the scheduled time.
   */
  shouldRun(key: string): Promise<boolean>;
  onComplete(key: string): Promise<void>;
}

/** Matches a key such as `name:2026-01-31T03:00:00.000Z`. */
const KEY = /^(.*):(\d{4}-[^:]+:\d\d:[^:]+)$/s;

/**
 * A node-cron task. node-cron does not provide the task's expression, so the period is inferred from the scheduled
 * times that it passes in.
 */
class CronTask {
  readonly keys: ScheduleKeys;
  readonly #context: Context;
  readonly #arbiter: RunArbiter;
  #previous = Number.POSITIVE_INFINITY;

  constructor(context: Context, name: string) {
    this.keys = new ScheduleKeys(context, name);
    this.#context = context;
    this.#arbiter = new RunArbiter(context, errorReporter(`node-cron task ${name}`));
  }

  async claim(at: number): Promise<Attempt | undefined> {
    const previous = this.#arbiter.detectClockJump() ? Number.POSITIVE_INFINITY : this.#previous;
    this.#previous = at;
    const periodMs = previous < at ? at - previous : Number.POSITIVE_INFINITY;
    for (;;) {
      const state = await this.keys.read();
      const { record } = state;
      const now = Math.max(at, this.#context.clocks.wall());
      this.#arbiter.observe(record, state.recordRevision, now);
      const isSuccessor = previous < at && record?.at === previous;
      if (state.runningToken !== 0 || !(await this.#arbiter.mayStart(record, { at, now, isSuccessor, periodMs })))
        return undefined;
      // node-cron does not reveal its next time, so its tasks are never reported as overdue.
      const attempt = await this.keys.claim(state, at, previous);
      if (attempt !== undefined) return attempt;
    }
  }
}

export function nodeCron(context: Context): RunCoordinator {
  const tasks = new Map<string, CronTask>();
  const runs = new Map<string, { readonly task: CronTask; readonly attempt: Attempt; readonly end: () => void }>();
  return {
    async shouldRun(key): Promise<boolean> {
      const [, name = '', time = ''] = KEY.exec(key) ?? [];
      const at = Date.parse(time);
      if (Number.isNaN(at))
        throw new InvalidArgumentError(`"${key}" does not end with a time: node-cron 4.3 or newer is required`);
      const task = tasks.get(name) ?? new CronTask(context, name);
      tasks.set(name, task);
      // After `close`, the claim rejects.
      if (context.work.stopping.aborted && !context.closed.aborted) return false;
      const report = errorReporter(`node-cron task ${name}`);
      const end = context.work.add((errorFor) => report(errorFor(`the run of ${name} at ${time}`)));
      let attempt: Attempt | undefined;
      try {
        attempt = await task.claim(at);
      } finally {
        if (attempt === undefined) end();
        else runs.set(key, { task, attempt, end });
      }
      return attempt !== undefined;
    },
    async onComplete(key): Promise<void> {
      const run = runs.get(key);
      runs.delete(key);
      try {
        // node-cron handles the task's errors itself, and does not report the outcome.
        await run?.task.keys.finish(run.attempt, { state: 'done' });
      } finally {
        run?.end();
        await run?.attempt.hold.release();
      }
    },
  };
}
