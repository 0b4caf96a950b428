/**
 * The saved history of an alarm that has not succeeded yet. An owner saves its name before it runs the alarm, so the
 * next owner notices if the alarm may have killed that process.
 */
import { backoffMs } from '../../base/backoff.ts';
import { nodeIdOf } from '../../model/ids.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { BaseContext } from '../base-context.ts';

export interface AlarmAttempts {
  readonly failures: number;
  readonly error: string;
  /** See `Request.round`. */
  readonly round: number;
  /** The process that has started an attempt without saving its outcome. */
  readonly runner?: string | undefined;
  /** The node of the last attempt. */
  readonly node?: string;
  /** How many attempts have ended with their owner, and when the last of them was noticed. */
  readonly interrupted?: readonly [count: number, at: number];
}

export const NO_ATTEMPTS: AlarmAttempts = { failures: 0, error: '', round: 0 };

const ERROR_LENGTH_MAX = 300;
const RETRY_MS_MIN = 10_000;
const RETRY_MS_MAX = 3_600_000;
/** One interruption is usually not the alarm's fault, so the alarm waits only this long for a voter to return. */
const VOTER_WAIT_MS = 15_000;
const VOTER_POLL_MS = 500;

export function afterFailure(before: AlarmAttempts | undefined, error: unknown, round?: number): AlarmAttempts {
  const { failures, round: sameRound } = before ?? NO_ATTEMPTS;
  return { failures: failures + 1, error: errorMessage(error, ERROR_LENGTH_MAX), round: round ?? sameRound };
}

export function afterInterruption(before: AlarmAttempts | undefined, now: number): AlarmAttempts {
  const count = (before?.interrupted?.[0] ?? 0) + 1;
  const repeated = count === 1 ? '' : `; this has happened ${count} times in a row, so the alarm is backed off`;
  const error = `node ${before?.node} died or lost the entity while onAlarm was running${repeated}`;
  return { ...before, ...afterFailure(before, error), runner: undefined, interrupted: [count, now] };
}

/** Returns when to consider the alarm again, or undefined if it may run now. */
export function nextAttemptAt({ node, wall }: BaseContext, attempts: AlarmAttempts | undefined): number | undefined {
  if (attempts?.interrupted === undefined) return undefined;
  const [count, at] = attempts.interrupted;
  const now = wall();
  const retryAt = count === 1 ? 0 : at + backoffMs(count - 2, RETRY_MS_MIN, RETRY_MS_MAX);
  if (now < retryAt) return retryAt;
  const hasWaited = count === 1 && now >= at + VOTER_WAIT_MS;
  return hasWaited || !endangersQuorum(node.view(), attempts.node) ? undefined : now + VOTER_POLL_MS;
}

/** Returns true if a voter is down, and the quorum would not survive the loss of this node as well. */
function endangersQuorum({ id, configuration, members, shardMap }: NodeView, victim: string | undefined): boolean {
  const voters: string[] = configuration.voters.map(nodeIdOf);
  // Gossip can take longer to notice a death than the shard map does.
  const hasReturned = shardMap?.owners.some(({ node }) => node === victim) === true;
  const up = members.filter(
    ({ name, status }) => status === 'alive' && voters.includes(name) && (name !== victim || hasReturned),
  ).length;
  return voters.includes(id) && up < voters.length && 2 * (up - 1) <= voters.length;
}
