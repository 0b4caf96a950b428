/** The parts of the recipes' stored data that a node also reads, for its metrics and its console, as does `funkctl`. */
import { utf8 } from '../../base/bytes.ts';
import type { Revision } from '../kv/kv.ts';

/** The value of a queue item's key in `taken/` while the item waits for its next attempt. */
export const BACK_OFF = 'back-off';

/**
 * An item that is larger than this gets a log with its size when it is added. The store lists keys without their sizes,
 * but a claim fails on a log that it does not expect. A consumer therefore learns the size before it gets the value.
 */
export const LARGE_ITEM_BYTES: number = 32 * 1024;

/** Returns the value to store in `attempts/` when an item joins its queue, if it needs one. */
export function initialAttemptLog({ length }: Uint8Array): Uint8Array | undefined {
  return length > LARGE_ITEM_BYTES ? utf8(JSON.stringify({ attempts: 0, error: '', bytes: length })) : undefined;
}

export interface QueueCounts {
  /** The items that are ready for a consumer. */
  readonly waiting: number;
  /** The items that a consumer is working on. */
  readonly active: number;
  /** The items that are waiting for their `delayMs` to pass, or for their next attempt. */
  readonly delayed: number;
  /** The items that have exhausted their attempts. */
  readonly failed: number;
}

/** Queues are found by their keys, and an empty queue has none. */
export const NO_QUEUES_TEXT = 'No queue with items was found. An empty queue is not stored, so it is not listed.';

/** Formats a due time, so that the keys of delayed items sort by it. */
export function formatDue(due: number): string {
  return `${due}`.padStart(16, '0');
}

/**
 * Follows the ID in the name of a dead letter that is set aside. A dead letter's name is its key in `failed/` and
 * `errors/`. That is its ID, unless another dead letter has the same one.
 */
export const ASIDE_MARK = '\0#';
const REVISION_DIGITS = 16;
const ASIDE_NAME = new RegExp(`^(.*)${ASIDE_MARK}(\\d{${REVISION_DIGITS}})$`, 's');

/** Identifies a dead letter, even after it has been set aside. */
export interface DeadLetterIdentity {
  readonly id: string;
  /** The revision that orders it among the other dead letters. */
  readonly failedAt: Revision;
}

export function asideName({ id, failedAt }: DeadLetterIdentity): string {
  return `${id}${ASIDE_MARK}${`${failedAt}`.padStart(REVISION_DIGITS, '0')}`;
}

export function identifyDeadLetter(name: string, modRevision: Revision): DeadLetterIdentity {
  const [, id = name, failedAt = modRevision] = ASIDE_NAME.exec(name) ?? [];
  return { id, failedAt: Number(failedAt) };
}

/** The value of a schedule's `next` key once it has no more scheduled times. */
export const NEVER = 'never';

export interface JobName {
  readonly namespace: string;
  readonly name: string;
}

const JOB_KEY = /^(.+?)\/\.(queue|schedule)\/([^/]*)\//s;

/** Returns the prefix of a recipe's keys. Slashes in the name are escaped, or `a/b` would fall under `a`. */
export function recipePrefix(namespace: string, recipe: string, name: string): string {
  return `${namespace}/.${recipe}/${name.replace(/[%/]/g, encodeURIComponent)}/`;
}

/** Returns the queue or schedule that a key belongs to, if any. */
export function parseJobKey(key: string): (JobName & { readonly kind: string; readonly prefix: string }) | undefined {
  const [prefix, namespace = '', kind = '', escaped = ''] = JOB_KEY.exec(key) ?? [];
  return prefix === undefined ? undefined : { kind, namespace, name: unescapeRecipeName(escaped), prefix };
}

export function unescapeRecipeName(escaped: string): string {
  return escaped.replace(/%2[5F]/g, decodeURIComponent);
}

export interface QueueSummary extends JobName {
  readonly counts: QueueCounts;
  /** The revision of the newest claim or back-off, or 0 if there is none. */
  readonly claimRevision: number;
  /** How long the oldest waiting item has been due. Only the leader measures it. */
  readonly oldestDueMs?: number | undefined;
  /** The most recent error of an item that has failed or is waiting for a retry, or an empty string. */
  readonly lastError: string;
}

export interface ScheduleSummary extends JobName {
  readonly isRunning: boolean;
  /** The scheduled time of the latest run that was started, in Unix milliseconds. */
  readonly lastRunAt: number | undefined;
  /** The time at which a run last succeeded. */
  readonly succeededAt: number | undefined;
  /** The scheduled time of the next run that has not started, or Infinity if none is known. */
  readonly dueAt: number | undefined;
  /** Whether an attempt has failed since the last success. */
  readonly isFailing: boolean;
  readonly failedRuns: number;
  readonly lastError: string;
}

/** The store keeps this many failed runs of a schedule. */
export const FAILED_RUNS_MAX = 100;
const OVERDUE_MS = 60_000;

/** Returns true if a run should have started long ago, either because no process is running or because one hangs. */
export function isOverdue({ dueAt }: Pick<ScheduleSummary, 'dueAt'>, now: number): boolean {
  return dueAt !== undefined && now - dueAt >= OVERDUE_MS;
}

export interface JobSummaries {
  readonly queues: readonly QueueSummary[];
  readonly schedules: readonly ScheduleSummary[];
}
