/** Determines how often failed work is retried, and the delay between attempts. */
import { randomInt } from 'node:crypto';
import { backoffMs } from '../base/backoff.ts';
import { type ArgumentChecks, callback, optional, wholeNumber } from '../base/arguments.ts';

const RETRY_DELAY_MS = 1_000;
export const RETRY_DELAY_MS_MAX = 86_400_000;
/** The delay stops growing at this multiple of the initial delay. */
const GROWTH_MAX = 64;
const CONFLICT_BACKOFF_MS_MAX = 1_000;

export interface RetryOptions {
  /**
   * The number of failed attempts after which the work is abandoned. Default: 10 for a queue. For a schedule, it is 5
   * with `catchUp: true` and 1 otherwise.
   */
  readonly maxAttempts?: number;
  /**
   * The delay before the second retry, in milliseconds; the first retry starts immediately. The delay then doubles, up
   * to 64 times this value. Default: 1,000.
   */
  readonly retryDelayMs?: number;
}

export const RETRY_CHECKS: ArgumentChecks = {
  maxAttempts: optional(wholeNumber(1)),
  retryDelayMs: optional(wholeNumber(0, RETRY_DELAY_MS_MAX)),
  onError: optional(callback),
};

export function delayAfterFailuresMs(failures: number, { retryDelayMs = RETRY_DELAY_MS }: RetryOptions = {}): number {
  return failures < 2 ? 0 : backoffMs(failures - 2, retryDelayMs, retryDelayMs * GROWTH_MAX);
}

/**
 * Like {@link delayAfterFailuresMs}, but a `retryDelayMs` that the application has chosen also applies to the first
 * retry.
 */
export function itemDelayMs(failures: number, options: RetryOptions): number {
  return delayAfterFailuresMs(options.retryDelayMs === undefined ? failures : failures + 1, options);
}

/**
 * Returns a random delay after a write conflict. It is proportional to the time that the attempt took, which grows with
 * the number of competitors and with the distance to the store.
 */
export function conflictBackoffMs(doublings: number, attemptMs: number): number {
  return 1 + randomInt(Math.ceil(backoffMs(doublings, Math.max(1, attemptMs), CONFLICT_BACKOFF_MS_MAX)));
}
