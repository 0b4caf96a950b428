/** Helpers for operations that must survive a store outage. */
import { sleep } from '../../api/abortable.ts';
import type { Context } from '../context.ts';
import { isOutage } from '../errors.ts';

const RETRY_MS = 500;

/**
 * Retries `work` until the store responds. Resolves with undefined if the `Coordination` is closed. Rejections by the
 * store and other errors are rethrown. `onOutage` receives the error of each attempt that is retried.
 */
export async function retryDuringOutage<T>(
  context: Context,
  work: () => Promise<T>,
  signal?: AbortSignal,
  onOutage?: (error: unknown) => void,
): Promise<T | undefined> {
  while (!context.closed.aborted) {
    signal?.throwIfAborted();
    try {
      return await work();
    } catch (error) {
      if (context.closed.aborted) return undefined;
      if (!isOutage(error) || error === signal?.reason) throw error;
      onOutage?.(error);
      await pause(context, RETRY_MS, signal);
    }
  }
  await context.paceAfterStop();
  return undefined;
}

/** Resolves after `ms`, or earlier if the `Coordination` is closed. */
export function pause(
  { closed, timers }: Pick<Context, 'closed' | 'timers'>,
  ms: number,
  signal?: AbortSignal,
): Promise<void> {
  return sleep(closed.aborted ? 0 : ms, signal, timers, closed);
}

/**
 * Returns true if an error should be ignored because the embedded node has not started yet. A schedule or worker may be
 * created before its node starts, so the error is reported only if it persists for several seconds.
 */
export function isNodeStarting(error: unknown, errors: number): boolean {
  return errors < 8 && error instanceof Error && 'code' in error && error.code === 'FUNK_NOT_RUNNING';
}
