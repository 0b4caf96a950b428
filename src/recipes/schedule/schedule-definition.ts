/** What an application passes to `schedule`, and what its job receives. */
import type { Term } from '../hold.ts';
import type { CronTimes } from './cron.ts';

export interface Run extends Term {
  /** The scheduled time. The run may start later. */
  readonly at: Date;
  /**
   * The scheduled times since the last completed run that were skipped, failed or were aborted. At most the first 1,000
   * are listed.
   */
  readonly missed: readonly Date[];
  /** Whether more times were missed than `missed` lists. */
  readonly hasMoreMissed: boolean;
  /** The attempt number, which is 1 for the first attempt at this scheduled time. */
  readonly attempt: number;
}

export type ScheduledJob = (run: Run) => Promise<void> | void;

export interface ScheduleDefinition {
  readonly name: string;
  readonly times: string | CronTimes;
  readonly job: ScheduledJob;
}
