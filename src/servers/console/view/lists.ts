/** The lists that the page reads from its node, one page at a time. */
import { FAILED_RUNS_MAX, type JobName, type QueueCounts } from '../../../model/workloads/recipe-keys.ts';
import { countText } from './times.ts';

/** The maximum number of rows on a page. */
export const PAGE_ROWS = 100;

export interface PagePosition {
  /** The number of items on this page. A row for a directory stands for all of its keys. */
  readonly shown: number;
  /** The number of items on earlier pages, if it is known. */
  readonly before?: number;
  /** The number of items in the whole list, or a lower bound if `isCountExact` is false. */
  readonly count: number;
  readonly isCountExact: boolean;
  /** The parameter `from` that selects the next page, or an empty string on the last page. */
  readonly next: string;
}

export interface ListPage<Row> extends PagePosition {
  readonly rows: readonly Row[];
}

/** Returns a text such as `101–150 of 150 locks`. `noun` is the singular, whose plural must end in `s`. */
export function positionText({ shown, before, count, isCountExact }: PagePosition, noun: string): string {
  const all = `${isCountExact ? '' : 'at least '}${countText(count)} ${noun}${count === 1 ? '' : 's'}`;
  if (shown === count) return all;
  const hasSpan = before !== undefined && shown > 0;
  return `${hasSpan ? `${countText(before + 1)}–${countText(before + shown)}` : countText(shown)} of ${all}`;
}

export interface KeyRow {
  readonly kind: 'key';
  /** The key for display, in which the bytes of a binary key are escaped. */
  readonly name: string;
  readonly keyBase64: string;
  readonly modRevision: number;
  readonly version: number;
  /** The lease ID in hexadecimal, or an empty string. */
  readonly lease: string;
}

export interface DirectoryRow {
  readonly kind: 'directory';
  readonly name: string;
  readonly count: number;
}

export interface QueueRow extends JobName {
  readonly counts: QueueCounts;
  readonly lastError: string;
}

export interface DeadLetterRow extends Pick<KeyRow, 'keyBase64' | 'modRevision'> {
  /** The ID for display, in which control characters are escaped. */
  readonly id: string;
  readonly exactId: string;
  readonly attempts: number;
  readonly error: string;
}

/** The times are in Unix milliseconds. */
export interface ScheduleRow extends JobName {
  readonly isRunning: boolean;
  readonly lastRunAt: number | undefined;
  /** It is undefined if no process has recorded a next run, or if the schedule has ended. */
  readonly nextRunAt: number | undefined;
  readonly isOverdue: boolean;
  readonly failedRuns: number;
  /** The prefix of the keys that record the failed runs. */
  readonly failedPrefix: string;
  readonly lastError: string;
}

/** The store forgets the oldest failed runs, so their number is only a lower bound once it has reached the limit. */
export function failedRunsText(count: number): string {
  return count < FAILED_RUNS_MAX ? countText(count) : `${FAILED_RUNS_MAX} or more`;
}
