/** `funkctl restart-permit`: lets scripts restart one node at a time, and only while the cluster is healthy. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { EXIT_TIMED_OUT, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const RETRY_INTERVAL_MS = 1_000;

export interface PermitFlags {
  readonly holder?: string;
  readonly node?: string;
  readonly leaseMs?: number;
  /** How long to wait for the permit. If undefined, the command does not wait. */
  readonly waitMs?: number;
}

/**
 * Acquires the permit. If `waitMs` is set, it retries every second until that time has elapsed, and prints the reason
 * for the wait to stderr.
 */
export async function takePermit(flags: PermitFlags, options: GlobalOptions): Promise<void> {
  const { waitMs, ...permit } = flags;
  const until = performance.now() + (waitMs ?? 0);
  let printed = '';
  for (;;) {
    try {
      const taken = await withNode(options, (client) => client.takeRestartPermit(permit));
      if (options.json) return printJson({ ...taken, taken: true });
      return printLine(`${printable(taken.holder)} may restart node ${printable(taken.nodeId)}`);
    } catch (error) {
      // Keep retrying across a leader change.
      if (waitMs === undefined || !isRetryable(error)) throw error;
      const { message } = error;
      if (performance.now() + RETRY_INTERVAL_MS > until)
        throw new ExitError(
          EXIT_TIMED_OUT,
          `the restart permit was not granted within ${formatDuration(waitMs)}: ${message}`,
          {
            cause: error,
          },
        );
      if (message !== printed) printNotice(`waiting: ${printable(message)}`);
      printed = message;
      await sleep(RETRY_INTERVAL_MS);
    }
  }
}

export async function releasePermit(holder: string | undefined, options: GlobalOptions): Promise<void> {
  const leaderId = await withNode(options, (client) => client.releaseRestartPermit(holder));
  if (options.json) return printJson({ leaderId, given: true });
  printLine('Permit released');
}

const RETRYABLE: ReadonlySet<string> = new Set([
  'FUNK_REFUSED',
  'FUNK_NOT_LEADER',
  'FUNK_LEADER_UNREACHABLE',
  'FUNK_OUTCOME_UNKNOWN',
]);

function isRetryable(error: unknown): error is CallRefusedError {
  return error instanceof CallRefusedError && RETRYABLE.has(error.reason);
}
