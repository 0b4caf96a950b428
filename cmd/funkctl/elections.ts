/** Lets a command wait for an election, and explains why there is no leader if that does not help. */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../src/base/backoff.ts';
import { CallRefusedError, type ManagementClient, type NodeStatus } from '../../src/client.ts';
import { EXIT_TIMED_OUT, ExitError, exitCodeOf } from './exit-codes.ts';
import { printable } from './output.ts';

const STATUS_TIMEOUT_MS = 1_000;
const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 1_000;
/** A retry needs this much more time than a refusal took, or the command would end with a timeout instead of the reason. */
const RESPONSE_MS = 500;
/** The reasons for a request that has not reached a leader, and so has changed nothing. */
const NOT_DELIVERED: readonly string[] = ['FUNK_NO_LEADER', 'FUNK_NOT_LEADER', 'FUNK_LEADER_UNREACHABLE', 'NO_LEADER'];

export interface Retries {
  readonly timeoutMs: number;
  /** Whether a second request is harmless, so that one with an unknown outcome can be retried too. */
  readonly isIdempotent?: boolean;
}

/** Makes a request, and retries it while the leader is changing. It does not wait for a cluster without a quorum. */
export async function despiteElections<T>(
  client: ManagementClient,
  { timeoutMs, isIdempotent = false }: Retries,
  request: () => Promise<T>,
): Promise<T> {
  const endAt = performance.now() + timeoutMs;
  let unknown: unknown;
  for (let retries = 0; ; retries++) {
    const delayMs = backoffMs(retries, RETRY_MIN_MS, RETRY_MAX_MS);
    const startedAt = performance.now();
    try {
      return await (retries === 0 ? request() : byDeadline(request(), endAt));
    } catch (error) {
      const isUnknown = isIdempotent && isOutcomeUnknown(error);
      if (!isUnknown && !wasNotDelivered(error)) throw error;
      // A later refusal must not suggest that nothing has changed.
      if (isUnknown) unknown = error;
      const neededMs = delayMs + RESPONSE_MS + (isUnknown ? 0 : performance.now() - startedAt);
      if (performance.now() + neededMs >= endAt || !mayRecover(await readStatus(client))) throw unknown ?? error;
    }
    await sleep(delayMs);
  }
}

/** A retry gets only the rest of the command's timeout. */
async function byDeadline<T>(response: Promise<T>, endAt: number): Promise<T> {
  const done = new AbortController();
  const timeout = sleep(Math.max(0, endAt - performance.now()), undefined, { signal: done.signal }).then(() => {
    throw new ExitError(EXIT_TIMED_OUT, 'the request was sent again, and the leader did not respond in time');
  });
  return await Promise.race([response, timeout]).finally(() => done.abort());
}

function wasNotDelivered(error: unknown): boolean {
  return error instanceof CallRefusedError && NOT_DELIVERED.includes(error.reason);
}

export function isOutcomeUnknown(error: unknown): boolean {
  if (!(error instanceof CallRefusedError)) return exitCodeOf(error) === EXIT_TIMED_OUT;
  // clusterfunk's API has no code for this.
  return (
    error.reason === 'FUNK_OUTCOME_UNKNOWN' || (error.reason === 'GENERIC' && error.message.includes('did not respond'))
  );
}

/** Returns false if the node waits for something other than an election, which usually takes an operator. */
function mayRecover(status: NodeStatus | undefined): boolean {
  return status !== undefined && (status.waiting?.reason ?? 'leader') === 'leader';
}

async function readStatus(client: ManagementClient): Promise<NodeStatus | undefined> {
  return (await client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch(() => undefined))?.status;
}

/** Returns an error with the node's advice, if the request may have failed because the node has no leader. */
export async function explainNoLeader(client: ManagementClient, error: unknown): Promise<ExitError | undefined> {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  const isUnknown = code !== undefined && isOutcomeUnknown(error);
  if (code !== 'FUNK_NO_LEADER' && !isUnknown && !wasNotDelivered(error)) return undefined;
  const status = await readStatus(client);
  if (status === undefined || status.leaderId !== '') return undefined;
  const { nodeId, waiting } = status;
  if (waiting === null && status.kind === 'non-member') return undefined;
  const advice = waiting === null ? 'an election may be under way; try again' : printable(waiting.advice);
  const outcome =
    isUnknown && error instanceof Error && error.message.includes('take effect') ? `${error.message}; ` : '';
  const what = `${outcome}the cluster that ${printable(nodeId)} belongs to has no leader: ${advice}`;
  return new ExitError(exitCodeOf(error), what, { cause: error });
}
