/** Recognizes and retries the calls that a full or overloaded node has refused without processing them. */
import { sleep } from '../api/abortable.ts';
import { FUNK_CODE_KEY } from '../api/management/status.ts';
import { backoffMs, withJitter } from '../base/backoff.ts';
import { statusOf } from '../io/grpc-status.ts';
import { SystemRandom } from '../io/system-random.ts';
import { CallRefusedError } from './client-errors.ts';

const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 2_000;

/** Returns true if the node has too large a backlog, or too many streams. */
export function isNodeFull(error: unknown): boolean {
  return ['FUNK_BUSY', 'FUNK_STREAM_LIMIT'].includes(reasonOf(error));
}

/** Repeats a call for as long as the node's backlog is full, and `timeoutMs` leaves time for the back-off. */
export async function retryWhileBusy<T>(
  call: () => Promise<T>,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<T> {
  const endAt = performance.now() + timeoutMs;
  for (let retries = 0; ; retries++) {
    try {
      return await call();
    } catch (error) {
      if (reasonOf(error) !== 'FUNK_BUSY') throw error;
      const delayMs = withJitter(backoffMs(retries, BACKOFF_MS_MIN, BACKOFF_MS_MAX), new SystemRandom().next());
      if (performance.now() + delayMs >= endAt) throw error;
      await sleep(delayMs, signal);
    }
  }
}

function reasonOf(error: unknown): string {
  return error instanceof CallRefusedError ? error.reason : String(statusOf(error).metadata.get(FUNK_CODE_KEY)[0]);
}
